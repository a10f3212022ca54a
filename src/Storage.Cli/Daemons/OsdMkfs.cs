using System.CommandLine;
using System.Globalization;
using Grpc.Core;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Hosting.Folders;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Rpc.Admin;

namespace Storage.Cli.Daemons;

/// <summary><c>osd mkfs</c>: a store on a disk or in a file, and its OSD in the map. Either both are there afterwards,
/// or neither.</summary>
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
                if (DaemonFile.Exists(folder))
                {
                    throw new OperatorException(
                        $"{folder} holds a daemon already. Name another folder, or remove this one if that daemon is "
                            + "gone for good."
                    );
                }

                long bytes = SizeOf(folder, run.Get(size) is { } text ? Amount.ParseBytes(text) : null);
                OsdFolder.RequireSize(bytes);
                var uuid = Guid.NewGuid();
                var request = new OsdCreateRequest
                {
                    Uuid = uuid.ToString(),
                    CrushWeight = run.Get(weight) is { } given ? Amount.ParseNumber(given) : OsdFolder.WeightOf(bytes),
                    DeviceClass = run.Get(deviceClass),
                };
                request.Location.Add("root", "default");
                request.Location.Add("host", run.Get(host));
                if (run.Get(id) is { } wanted)
                {
                    request.Osd = wanted;
                }

                using var admin = file.ConnectAdmin();
                // Nothing is made where no monitor answers.
                await admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation).ConfigureAwait(false);
                Format(folder, bytes, uuid, run.Get(overwrite));
                int osd = await RegisterAsync(
                        admin,
                        request,
                        folder,
                        new DaemonFile
                        {
                            Role = "osd",
                            Fsid = file.Fsid,
                            Listen = address.ToString(),
                            Monitors = [.. file.Monitors.Select(monitor => monitor.Address)],
                        },
                        cancellation
                    )
                    .ConfigureAwait(false);
                await Console
                    .Error.WriteLineAsync(
                        $"osd.{osd} made in {folder}, {Amount.Bytes(bytes)}; start it with: storage osd run --data "
                            + $"{folder}"
                    )
                    .ConfigureAwait(false);
            }
        );
    }

    private static long SizeOf(string folder, long? wanted)
    {
        string block = Path.Combine(folder, DiskObjectStore.BlockFileName);
        if (!File.Exists(block) || BlockDevices.SizeOfRawDevice(block) is not { } device)
        {
            return wanted ?? OsdFolder.DefaultSize;
        }

        return wanted is null || wanted <= device
            ? wanted ?? device
            : throw new OperatorException(
                $"{block} has {Amount.Bytes(device)}; --size asks for {Amount.Bytes(wanted.Value)}."
            );
    }

    private static void Format(string folder, long bytes, Guid uuid, bool overwrite)
    {
        try
        {
            OsdFolder.FormatStore(folder, bytes, uuid, overwrite);
        }
        catch (DiskNotEmptyException e)
        {
            throw new OperatorException($"{e.Message}. If that is as it should be, repeat this with --overwrite.", e);
        }
    }

    private static async Task<int> RegisterAsync(
        AdminClient admin,
        OsdCreateRequest request,
        string folder,
        DaemonFile file,
        CancellationToken cancellation
    )
    {
        int? created = null;
        try
        {
            OsdCreateReply reply = await admin
                .OsdCreateAsync(request, cancellationToken: cancellation)
                .ConfigureAwait(false);
            created = reply.Osd;
            await OsdFolder
                .GiveAsync(folder, Guid.Parse(request.Uuid, CultureInfo.InvariantCulture), file with { Id = reply.Osd })
                .ConfigureAwait(false);
            return reply.Osd;
        }
        catch
        {
            DiskObjectStore.Unformat(folder);
            if (created is { } osd)
            {
                await TakeBackAsync(admin, osd).ConfigureAwait(false);
            }

            throw;
        }
    }

    private static async Task TakeBackAsync(AdminClient admin, int osd)
    {
        try
        {
            await admin
                .OsdPurgeAsync(
                    new OsdPurgeRequest { Osd = osd, Confirmed = true },
                    cancellationToken: CancellationToken.None
                )
                .ConfigureAwait(false);
        }
        catch (RpcException e)
        {
            await Console
                .Error.WriteLineAsync(
                    $"storage: osd.{osd} stays in the map without a disk ({e.Status.Detail}); take it out with: "
                        + $"storage osd purge {osd}"
                )
                .ConfigureAwait(false);
        }
    }
}
