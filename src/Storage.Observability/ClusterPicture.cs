using Grpc.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using static Storage.Rpc.Admin.Monitor;
using HealthCode = Storage.Cluster.HealthCode;

namespace Storage.Observability;

/// <summary>What the leading monitor has said of the cluster at one time.</summary>
public sealed record ClusterPicture(StatusReply Status, IReadOnlyList<OsdInfo> Osds, IReadOnlyList<PoolInfo> Pools)
{
    /// <summary>When the monitor had answered.</summary>
    public DateTimeOffset Time { get; init; }

    /// <summary>The share of an OSD's space from which health warns.</summary>
    public double NearfullRatio { get; init; }

    /// <exception cref="RpcException">There is no leader, or one of a release that tells less.</exception>
    public static async Task<ClusterPicture> TakeAsync(MonitorClient admin, CancellationToken cancellation)
    {
        StatusReply status = await admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation);
        if (status.Proof is null)
        {
            throw new RpcException(
                new Status(StatusCode.Unimplemented, $"mon.{status.Quorum.Leader} leads, and is of an older release")
            );
        }

        OsdDumpReply osds = await admin.OsdDumpAsync(new OsdDumpRequest(), cancellationToken: cancellation);
        PoolListReply pools = await admin.PoolListAsync(new PoolListRequest(), cancellationToken: cancellation);
        return new ClusterPicture(status, osds.Osds, pools.Pools)
        {
            Time = DateTimeOffset.UtcNow,
            NearfullRatio = osds.NearfullRatio,
        };
    }

    /// <summary>The CRUSH host of an OSD; empty if it has none.</summary>
    public static string HostOf(OsdInfo osd) => osd.Location.GetValueOrDefault("host", "");

    /// <summary>With its data centre; empty if it has neither.</summary>
    public static string RackOf(OsdInfo osd) =>
        $"{osd.Location.GetValueOrDefault("datacenter")} {osd.Location.GetValueOrDefault("rack")}".Trim();

    /// <summary>How many members of a PG hold its data once: k shards, or one copy.</summary>
    internal static uint MembersToRead(PoolInfo pool) => Math.Max(1, pool.DataChunks);

    /// <summary>PGs of a pool that have a word in their state.</summary>
    internal static long Count(PoolInfo pool, string word) =>
        pool.PgStates.Where(some => some.State.Split('+').Contains(word)).Sum(some => (long)some.Count);

    /// <summary>A health check that is raised and not muted.</summary>
    internal HealthCheck? Check(HealthCode code) =>
        Status.Checks.FirstOrDefault(check => check.Is(code) && !check.Muted);
}
