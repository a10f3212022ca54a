using Grpc.Core;
using Storage.Cluster;
using Storage.Rpc.Admin;
using MonitorClient = Storage.Rpc.Admin.Monitor.MonitorClient;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Services;

/// <summary>Asks the monitors for what a rehearsal starts from.</summary>
public static class ClusterFigureReader
{
    /// <summary>Reads the map, with the sizes of PGs and OSDs. This needs the capability <c>cluster r</c>.</summary>
    /// <exception cref="RpcException">The monitors do not answer, or refuse.</exception>
    public static async Task<ClusterFiguresReply> ReadAsync(MonitorClient admin, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(admin);
        try
        {
            var request = new ClusterFiguresRequest { Level = FormatLevel.Newest };
            return await admin.ClusterFiguresAsync(request, cancellationToken: cancellation);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.Unimplemented)
        {
            // An upgrade is rehearsed while the monitors still run the older release.
            return Assemble(
                await admin.MapGetAsync(
                    new MapGetRequest { Level = FormatLevel.Newest },
                    cancellationToken: cancellation
                ),
                await admin.PgListAsync(new PgListRequest(), cancellationToken: cancellation),
                await admin.OsdDumpAsync(new OsdDumpRequest(), cancellationToken: cancellation)
            );
        }
    }

    private static ClusterFiguresReply Assemble(MapGetReply map, PgListReply groups, OsdDumpReply osds)
    {
        var figures = new ClusterFiguresReply
        {
            Map = map.Map,
            Osds =
            {
                osds.Osds.Select(osd => new OsdFigures
                {
                    Id = osd.Id,
                    TotalBytes = (long)osd.TotalBytes,
                    UsedBytes = (long)osd.UsedBytes,
                }),
            },
        };
        Dictionary<string, PgInfo> known = groups.Pgs.ToDictionary(group => group.Pgid);
        foreach (PoolInfo pool in ClusterMap.Decode(map.Map.Span).Pools)
        {
            var sizes = new PoolFigures { Id = pool.Id, StoredShare = 1 };
            for (uint seed = 0; seed < pool.PgCount; seed++)
            {
                PgInfo group = known.GetValueOrDefault(new PgId(pool.Id, seed).ToString())
                    ?? new() { State = "unknown" };
                sizes.Bytes.Add((long)group.Bytes);
                sizes.Objects.Add((long)group.Objects);
                if (!group.State.StartsWith("active+clean", StringComparison.Ordinal))
                {
                    sizes.Unclean[seed] = new UncleanPg { State = group.State, MissingCopies = (long)group.Degraded };
                }
            }

            figures.Pools.Add(sizes);
        }

        return figures;
    }
}
