using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Hosting.Folders;
using Storage.Machine.Disks;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Osds;

/// <summary><c>osd unlock</c>: opens the containers of encrypted OSDs. For root only.</summary>
public static class OsdUnlocking
{
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(2);

    /// <summary>Opens one OSD's containers with the monitors' key. After a power cut the other nodes may take any time,
    /// so it waits for their quorum without a limit.</summary>
    public static async Task AwaitMonitorsAsync(string folder, Action<string> report, CancellationToken cancellation)
    {
        string? told = null;
        while (true)
        {
            try
            {
                Unlock(folder);
                return;
            }
            catch (OperatorException e) when (e.InnerException is RpcException { Status: var status })
            {
                // Also after a refusal: the node's certificate may have expired, and the next call renews it.
                if (told != (told = status.Detail))
                {
                    report($"{Path.GetFileName(folder)} is encrypted, and waits for the monitors' key: {told}");
                }
            }

            await Task.Delay(s_pause, cancellation);
        }
    }

    /// <summary>Opens the containers of a node's OSDs with the keys of an export, and starts those OSDs.
    /// Monitors that lack those keys get them, if this node may give them.</summary>
    /// <returns>The names of the OSDs.</returns>
    public static async Task<string[]> WithExportAsync(
        ClusterFile cluster,
        StateExport export,
        Action<string> report,
        CancellationToken cancellation
    )
    {
        if (export.Map.Fsid != cluster.Fsid || export.DiskKeys.Length == 0)
        {
            throw new OperatorException(
                export.Map.Fsid != cluster.Fsid
                    ? $"the export is of cluster {export.Map.Fsid}, and this machine of {cluster.Fsid}."
                    : "the export is from before the first encrypted disk, and holds no key for it."
            );
        }

        var daemons = new NodeDaemons(cluster.Folder, report);
        using IDisposable alone = await daemons.HoldAsync(cancellation);
        await OfferKeysAsync(cluster, export, report, cancellation);
        Processes.DaemonProcess[] locked = [.. daemons.All.Where(process => OsdKeys.IsMarked(process.Folder))];
        await Processes.DaemonProcess.ForEachAsync(
            locked,
            async (process, ending) =>
            {
                Guid store = OsdDisk.IdOf(process.Folder)!.Value;
                OsdDisk.Unlock(store, () =>
                    [.. export.DiskKeys.Select(key => DiskEncryption.PassphraseOf(key, store))]
                );
                await daemons.StartAsync([process], ending);
            },
            cancellation
        );
        return [.. locked.Select(process => process.Name)];
    }

    /// <summary>Opens an OSD's containers, if it has any that are closed.</summary>
    /// <returns>False if the monitors have no quorum.</returns>
    internal static bool TryWithMonitors(string folder)
    {
        try
        {
            Unlock(folder);
            return true;
        }
        catch (OperatorException e) when (OsdKeys.IsWaitingForMonitors(e))
        {
            return false;
        }
    }

    private static void Unlock(string folder)
    {
        if (OsdKeys.IsMarked(folder) && OsdDisk.IdOf(folder) is { } store)
        {
            OsdDisk.Unlock(store, OsdKeys.Of(folder, store));
        }
    }

    private static async Task OfferKeysAsync(
        ClusterFile cluster,
        StateExport export,
        Action<string> report,
        CancellationToken cancellation
    )
    {
        try
        {
            using AdminClient admin = cluster.ConnectAdmin(new() { Timeout = TimeSpan.FromSeconds(10) }, onlyTls: true);
            await export.ConfirmDiskKeysAsync(admin, cancellation);
            report("the monitors have the export's key");
        }
        catch (RpcException e)
        {
            report($"the monitors have not taken the export's key: {e.Status.Detail}");
        }
    }
}
