using System.Text.Json.Nodes;
using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Machine.Disks;
using Storage.Monitor.Core;
using Storage.Nodes.Administration;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;
using OsdInfo = Storage.Rpc.Admin.OsdInfo;

namespace Storage.Nodes.Osds;

/// <summary>A node, and what the monitors know of its OSDs: what all commands about its disks work with.</summary>
public sealed class NodeOsds(
    ClusterFile cluster,
    AdminClient admin,
    Action<string> report,
    CancellationToken cancellation
)
{
    /// <summary>How long a wait for data to move may see no progress.</summary>
    internal static readonly TimeSpan Standstill = TimeSpan.FromMinutes(30);

    internal ClusterFile Cluster => cluster;

    internal AdminClient Admin => admin;

    internal Action<string> Report => report;

    /// <summary>Ends the command that changes this node.</summary>
    public CancellationToken Cancellation => cancellation;

    internal NodeDaemons Daemons { get; } = new(cluster.Folder, report);

    internal NodeFile Node { get; } =
        NodeFile.TryRead(cluster.Folder)
        ?? throw new OperatorException(
            $"{cluster.Folder} is no node's folder: run this where 'storage join' ran. Elsewhere OSDs are made "
                + "by 'storage osd mkfs'."
        );

    /// <summary>Waits until no other command works on this node, and finishes or undoes what an interrupted command
    /// has left. Every change of the node's OSDs begins with this.</summary>
    /// <returns>The lock, to be disposed of after the change.</returns>
    public async Task<IDisposable> HoldAsync()
    {
        IDisposable alone = await Daemons.HoldAsync(cancellation);
        try
        {
            await new OsdStaging(this).SettleAsync();
            return alone;
        }
        catch
        {
            alone.Dispose();
            throw;
        }
    }

    /// <summary>CRUSH buckets of the node's OSDs, by type.</summary>
    internal Dictionary<string, string> Location => LocationOf(Node);

    /// <inheritdoc cref="Location"/>
    internal static Dictionary<string, string> LocationOf(NodeFile node) =>
        new(node.Location) { ["host"] = node.Name, ["root"] = node.Location.GetValueOrDefault("root", CrushPlan.Root) };

    /// <summary>The path of an OSD's folder on this node, whether it exists or not.</summary>
    public string FolderOf(int osd) => Path.Combine(cluster.Folder, $"osd.{osd}");

    internal DaemonProcess? ProcessOf(int osd) => Daemons.Find($"osd.{osd}");

    /// <summary>Whether the map has an OSD under this node's host.</summary>
    internal bool IsPlacedHere(OsdInfo osd) => osd.Location.GetValueOrDefault("host") == Node.Name;

    /// <summary>The cluster's OSDs; also after an interrupt, since they decide what is taken back.</summary>
    internal async Task<OsdInfo[]> ListAsync() =>
        [.. (await admin.OsdDumpAsync(new OsdDumpRequest(), cancellationToken: CancellationToken.None)).Osds];

    internal async Task<DiskAdmission> AdmissionAsync() => new(cluster.Fsid, cluster.Folder, await ListAsync());

    /// <summary>An OSD that the map places here, or whose folder or disk is here.</summary>
    internal async Task<OsdInfo> FindOwnAsync(int id)
    {
        OsdInfo osd = (await ListAsync()).FirstOrDefault(one => one.Id == id)
            ?? throw new OperatorException($"osd.{id} does not exist.");
        return
            IsPlacedHere(osd)
            || OsdDisk.IdOf(FolderOf(id))?.ToString() == osd.Uuid
            || (!osd.Up && DiskSurvey.Take().Stores.Contains(Guid.Parse(osd.Uuid)))
            ? osd
            : throw new OperatorException(
                $"osd.{id} is on {osd.Location.GetValueOrDefault("host", "another machine")}: run this there."
            );
    }

    /// <summary>Whether no release that would leave a database partition unmounted can come back.</summary>
    internal async Task<bool> MayPartitionAsync()
    {
        MapGetReply map = await admin.MapGetAsync(
            new MapGetRequest { Json = true },
            cancellationToken: CancellationToken.None
        );
        return (int?)JsonNode.Parse(map.Json)!["format_level"] >= FormatLevel.WholeDisks;
    }

    /// <summary>Refuses what release 1.3 could not start again, while it may come back.</summary>
    internal async Task RequirePartitionsAsync(string what)
    {
        if (!await MayPartitionAsync())
        {
            throw new OperatorException(
                $"{what} makes disks that the old release cannot use: run 'storage upgrade finish' first."
            );
        }
    }

    /// <summary>Has the monitors make the key for encrypted disks, unless they have one.</summary>
    internal async Task RequireDiskKeyAsync()
    {
        if (await admin.DiskKeyCreateAsync(new(), cancellationToken: cancellation) is { Changed: true })
        {
            report(
                "the monitors have made the key for encrypted disks. Run 'storage cluster export FILE' on a node with "
                    + "a monitor: without that file, the disks are lost with the monitors"
            );
        }
    }

    /// <summary>The configuration of an OSD on this node. It keeps its port if it has one.</summary>
    internal DaemonFile DaemonFileOf(int osd) =>
        new()
        {
            Role = "osd",
            Fsid = cluster.Fsid,
            Id = osd,
            Listen = ProcessOf(osd)?.Daemon.Address ?? FreeAddress().ToString(),
            Monitors = [.. cluster.Monitors.Select(monitor => monitor.Address)],
        };

    /// <summary>Refuses to stop an OSD that PGs cannot do without.</summary>
    internal async Task RequireOkToStopAsync(OsdInfo osd)
    {
        if (
            osd.Up
            && await admin.OsdOkToStopAsync(new OsdIdsRequest { Osds = { osd.Id } }, cancellationToken: cancellation)
                is { Safe: false } verdict
        )
        {
            throw new OperatorException($"{verdict.Summary} ({verdict.Reasons[0]}).");
        }
    }

    /// <summary>Waits until the map shows an OSD up that was just started.</summary>
    internal Task AwaitUpAsync(int id) =>
        Polling.UntilAsync(
            async () =>
                (await ListAsync()).Any(osd => osd.Id == id && osd.Up) ? null
                : ProcessOf(id) is { Pid: null } ended
                    ? throw new OperatorException($"osd.{id} has ended: {ended.LastWords()}")
                : $"osd.{id} is not up yet",
            TimeSpan.FromMinutes(5),
            report,
            cancellation
        );

    /// <summary>Waits until all data has all its copies.</summary>
    internal Task AwaitCleanAsync() =>
        Polling.UntilAsync(
            () => RecoveryProgress.FindUncleanAsync(admin, cancellation),
            Standstill,
            report,
            cancellation
        );

    /// <summary>Marks an OSD out, and waits until no PG needs it.</summary>
    internal Task DrainAsync(int id) =>
        OsdDrain.RunAsync(admin, new OsdIdsRequest { Osds = { id } }, $"osd.{id}", report, cancellation);

    /// <summary>Repeats a change while the monitors refuse it for now.</summary>
    internal Task WhenAllowedAsync<T>(Func<AsyncUnaryCall<T>> change) => Polling.WhenAllowedAsync(change, cancellation);

    /// <summary>Puts OSDs under this node's host in the CRUSH map.</summary>
    /// <param name="osds">Those of them that are there already stay.</param>
    /// <param name="confirmed">Also if pools cannot place all their copies then.</param>
    /// <param name="checkOnly">Only refuse what would be refused.</param>
    internal async Task PlaceHereAsync(IEnumerable<OsdInfo> osds, bool confirmed, bool checkOnly = false)
    {
        var request = new OsdMoveRequest
        {
            Osds = { osds.Where(osd => !IsPlacedHere(osd)).Select(osd => osd.Id) },
            Location = { Location },
            Confirmed = confirmed,
            CheckOnly = checkOnly,
        };
        if (request.Osds.Count == 0)
        {
            return;
        }

        if (!await MayPartitionAsync())
        {
            throw new OperatorException("an OSD can move to another host only after 'storage upgrade finish'.");
        }

        OsdMoveReply moved = await admin.OsdMoveAsync(request, cancellationToken: CancellationToken.None);
        if (!checkOnly)
        {
            report(
                $"{string.Join(", ", request.Osds.Select(osd => $"osd.{osd}"))} moved to host {Node.Name} with "
                    + $"{moved.PgsHeld} pgs; {moved.PgsCopied} are copied elsewhere to keep their copies apart"
            );
        }
    }

    /// <summary>Tells the monitors which device an OSD shares with others, as its partitions show.</summary>
    internal async Task TellSharedDeviceAsync(OsdInfo osd, OsdParts parts)
    {
        SharedDeviceInfo? shared = null;
        if (parts is { Data: { } data, Database: { On.Table: { } table } database })
        {
            bool isFast = data.On != database.On;
            if (isFast || 2 * (data.Partition!.Bytes + database.Partition!.Bytes) <= table.UsableBytes)
            {
                // The name is kept, and after a reboot a path may lead to another disk.
                string label = database.Disk.Label;
                shared = new SharedDeviceInfo
                {
                    Id = table.Id.ToString(),
                    Fast = isFast,
                    Name = label == database.Disk.Path ? $"added as {label}" : label,
                };
            }
        }

        if (shared?.Id != osd.SharedDevice?.Id)
        {
            await admin.OsdSetDeviceAsync(
                new OsdSetDeviceRequest { Osd = osd.Id, Device = shared },
                cancellationToken: CancellationToken.None
            );
        }
    }

    /// <summary>An address for an OSD that no daemon of this node has, and on which nothing listens.</summary>
    internal NodeAddress FreeAddress()
    {
        HashSet<string> taken = [.. Daemons.All.Select(process => process.Daemon.Address)];
        NodeAddress free = Enumerable
            .Range(PortLayout.OsdOffset, 100 - PortLayout.OsdOffset)
            .Select(Node.At)
            .FirstOrDefault(address =>
                !taken.Contains(address.ToString()) && NodeNetwork.IsFree(address with { Host = Node.Bind })
            );
        return free.IsNone ? throw new OperatorException($"{Node.Bind} has no free port for one more OSD.") : free;
    }
}
