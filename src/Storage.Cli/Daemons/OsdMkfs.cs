using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Nodes.Osds;

namespace Storage.Cli.Daemons;

/// <summary><c>osd mkfs</c>.</summary>
internal static class OsdMkfs
{
    public static Verb Build()
    {
        var cluster = new Option<string?>("--cluster")
        {
            Description = "The cluster's data folder, where its monitors stand; default $STORAGE_CLUSTER.",
        };
        var size = new Option<string?>("--size")
        {
            Description =
                "Size of the block file, all of which is allocated; default 8GiB. Of a device: how much of it is "
                + "used; default all.",
        };
        var listen = new Option<string>("--listen")
        {
            Description = "Where it will listen, HOST:PORT.",
            Required = true,
        };
        var id = new Option<int?>("--osd-id") { Description = "The number wanted; default the lowest free one." };
        var host = new Option<string>("--host")
        {
            Description = "The CRUSH bucket for this machine.",
            DefaultValueFactory = _ => Environment.MachineName,
        };
        var deviceClass = new Option<string>("--device-class")
        {
            Description = "hdd, ssd or nvme.",
            DefaultValueFactory = _ => "ssd",
        };
        var weight = new Option<string?>("--weight") { Description = "CRUSH weight; default the size in TiB." };
        var overwrite = new Option<bool>("--overwrite")
        {
            Description =
                "Make the store although the device holds a file system, a partition table, another OSD's store or "
                + "the like: that is lost.",
        };
        return new Verb(
            "mkfs",
            "Allocates an OSD's number and makes its store. A link named 'block' to a raw device in the folder is "
                + "used in place of a file.",
            "storage osd mkfs --data /var/lib/storage/osd.3 --size 100GiB --listen 127.0.0.1:10823",
            "ln -s /dev/disk/by-id/nvme-X /var/lib/storage/osd.4/block; storage osd mkfs --data "
                + "/var/lib/storage/osd.4 --listen 127.0.0.1:10824"
        )
        {
            cluster,
            size,
            listen,
            id,
            host,
            deviceClass,
            weight,
            overwrite,
            DaemonOptions.InsecureNetworkOption,
        }.Does(
            async (run, cancellation) =>
            {
                string folder = DaemonOptions.Folder(run);
                ClusterFile file = ClusterFile.Find(run.Get(cluster));
                NodeAddress address = AddressRules.ParseListen(
                    run.Get(listen)!,
                    DaemonOptions.InsecureNetwork(run) || file.HasIdentity
                );
                var creation = new OsdCreation(file, folder, address, run.Get(host)!, run.Get(deviceClass)!)
                {
                    Bytes = run.Get(size) is { } text ? Amount.ParseBytes(text, ServiceCalls.Warn) : null,
                    Weight = run.Get(weight) is { } given ? Amount.ParseNumber(given) : null,
                    WantedId = run.Get(id),
                    Overwrite = run.Get(overwrite),
                };
                (int osd, long bytes) = await creation.RunAsync(
                    line => Console.Error.WriteLine($"storage: {line}"),
                    cancellation
                );
                await Console.Error.WriteLineAsync(
                    $"osd.{osd} made in {folder}, {Amount.Bytes(bytes)}; start it with: storage osd run --data "
                        + $"{folder}"
                );
            }
        );
    }
}
