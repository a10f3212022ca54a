using System.Globalization;
using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Hosting.Folders;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Osds;

/// <summary><c>osd mkfs</c>: creates a store in a folder, and its OSD in the map. Either both exist afterwards, or
/// neither.</summary>
/// <param name="Cluster">The cluster that gets the OSD.</param>
/// <param name="Folder">The OSD's data folder. A link named <c>block</c> in it leads to a raw device.</param>
/// <param name="Listen">Where the OSD will listen.</param>
/// <param name="Host">Its CRUSH bucket.</param>
/// <param name="DeviceClass">Its CRUSH device class.</param>
public sealed record OsdCreation(
    ClusterFile Cluster,
    string Folder,
    NodeAddress Listen,
    string Host,
    string DeviceClass
)
{
    /// <summary>The store's size; null for the whole device, or the default size of a file.</summary>
    public long? Bytes { get; init; }

    /// <summary>The CRUSH weight; null for the size in TiB.</summary>
    public double? Weight { get; init; }

    /// <summary>The OSD's number; null for the lowest free one.</summary>
    public int? WantedId { get; init; }

    /// <summary>Whether what the device holds may be lost.</summary>
    public bool Overwrite { get; init; }

    /// <summary>Creates the OSD; it does not start it.</summary>
    /// <param name="report">Is told if a failed attempt leaves the OSD in the map.</param>
    /// <param name="cancellation">Ends the wait for the monitors.</param>
    /// <returns>The OSD's number, and the size of its store.</returns>
    /// <exception cref="OperatorException">The folder or the device is in use, or the size does not fit.</exception>
    public async Task<(int Osd, long Bytes)> RunAsync(Action<string> report, CancellationToken cancellation)
    {
        if (DaemonFile.Exists(Folder))
        {
            throw new OperatorException(
                $"{Folder} holds a daemon already. Name another folder, or remove this one if that daemon is gone for "
                    + "good."
            );
        }

        long bytes = SizeOf(Folder, Bytes);
        OsdFolder.RequireSize(bytes);
        var uuid = Guid.NewGuid();
        var request = new OsdCreateRequest
        {
            Uuid = uuid.ToString(),
            CrushWeight = Weight ?? OsdFolder.WeightOf(bytes),
            DeviceClass = DeviceClass,
            Location = { ["root"] = "default", ["host"] = Host },
        };
        if (WantedId is { } wanted)
        {
            request.Osd = wanted;
        }

        // Nothing is formatted unless a monitor answers.
        using AdminClient admin = Cluster.ConnectAdmin();
        await admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation);
        Format(Folder, bytes, uuid, Overwrite);
        var file = new DaemonFile
        {
            Role = "osd",
            Fsid = Cluster.Fsid,
            Listen = Listen.ToString(),
            Monitors = [.. Cluster.Monitors.Select(monitor => monitor.Address)],
        };
        return (await RegisterAsync(admin, request, Folder, file, report, cancellation), bytes);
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
        Action<string> report,
        CancellationToken cancellation
    )
    {
        int? created = null;
        try
        {
            OsdCreateReply reply = await admin.OsdCreateAsync(request, cancellationToken: cancellation);
            created = reply.Osd;
            await OsdFolder.GiveAsync(
                folder,
                Guid.Parse(request.Uuid, CultureInfo.InvariantCulture),
                file with
                {
                    Id = reply.Osd,
                }
            );
            return reply.Osd;
        }
        catch
        {
            DiskObjectStore.Unformat(folder);
            if (created is { } osd)
            {
                await TakeBackAsync(admin, osd, report);
            }

            throw;
        }
    }

    private static async Task TakeBackAsync(AdminClient admin, int osd, Action<string> report)
    {
        try
        {
            await admin.OsdPurgeAsync(
                new OsdPurgeRequest { Osd = osd, Confirmed = true },
                cancellationToken: CancellationToken.None
            );
        }
        catch (RpcException e)
        {
            report(
                $"osd.{osd} stays in the map without a disk ({e.Status.Detail}); take it out with: "
                    + $"storage osd purge {osd}"
            );
        }
    }
}
