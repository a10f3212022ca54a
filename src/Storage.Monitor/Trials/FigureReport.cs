using Google.Protobuf;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using OsdInfo = Storage.Cluster.OsdInfo;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Trials;

/// <summary>Packs what the leader knows of sizes and rates, and makes statistics of it again in another process. So
/// the leader only copies numbers, and the process that rehearses does the placing.</summary>
internal static class FigureReport
{
    public static ClusterFiguresReply Make(ClusterMap map, ClusterStatistics statistics, PgView[] views, uint level)
    {
        var reply = new ClusterFiguresReply
        {
            Map = ByteString.CopyFrom(map.Encode((byte)Math.Clamp(level, FormatLevel.First, FormatLevel.Newest))),
            Osds =
            {
                map
                    .Osds.Select(osd => statistics.Of(osd.Id))
                    .OfType<OsdStatistics>()
                    .Select(report => Describe(report, statistics.Pace)),
            },
        };
        Dictionary<long, double> stored = PoolSpace.StoredShares(map, statistics);
        foreach (PgView view in views)
        {
            PoolInfo pool = map.FindPool(view.Group.Pool)!;
            if (view.Group.Seed == 0)
            {
                reply.Pools.Add(new PoolFigures { Id = pool.Id, StoredShare = stored.GetValueOrDefault(pool.Id, 1) });
            }

            PoolFigures figures = reply.Pools[^1];
            figures.Bytes.Add(view.Report?.Bytes ?? 0);
            figures.Objects.Add(view.Report?.Objects ?? 0);
            if (pool.Layout is not null)
            {
                figures.ShardBytes.Add(PoolSpace.MemberBytes(pool, view, statistics));
            }

            if (!view.Is("active") || !view.Is("clean") || view.Is("stale"))
            {
                figures.Unclean[view.Group.Seed] = new UncleanPg
                {
                    State = view.State,
                    MissingCopies = view.Report?.MissingCopies ?? 0,
                };
            }
        }

        return reply;
    }

    /// <summary>Records the figures as if the OSDs had reported them at the time zero.</summary>
    public static void Restore(ClusterFiguresReply figures, ClusterMap map, ClusterStatistics statistics)
    {
        var led = new List<PgStatistics>?[map.MaxOsd];
        var shards = new Dictionary<PgId, ShardStatistics>?[map.MaxOsd];
        foreach (PoolFigures pool in figures.Pools)
        {
            StripeLayout? layout = map.FindPool(pool.Id)!.Layout;
            for (int seed = 0; seed < pool.Bytes.Count; seed++)
            {
                var group = new PgId(pool.Id, (uint)seed);
                PgMapping mapping = map.Locate(group);
                pool.Unclean.TryGetValue(group.Seed, out UncleanPg? unclean);
                if (!mapping.Primary.IsSome || unclean?.State == "unknown")
                {
                    continue;
                }

                (led[mapping.Primary.Value] ??= []).Add(
                    new PgStatistics(
                        group,
                        unclean?.State ?? "active+clean",
                        mapping.Up,
                        mapping.Acting,
                        PgVersion.Zero,
                        pool.Objects[seed],
                        pool.Bytes[seed],
                        unclean?.MissingCopies ?? 0,
                        0,
                        0,
                        0
                    )
                );

                // The statistics take the size of an erasure-coded PG from the sum of its data shards.
                for (int shard = 0; shard < Math.Min(layout?.DataShards ?? 0, mapping.Acting.Length); shard++)
                {
                    (shards[mapping.Acting[shard].Value] ??= [])[group] = new ShardStatistics(
                        shard,
                        pool.Bytes[seed] / layout!.DataShards
                    );
                }
            }
        }

        foreach (OsdFigures osd in figures.Osds)
        {
            if (map.FindOsd(new OsdId(osd.Id)) is OsdInfo { Id: var id })
            {
                IReadOnlyList<PgStatistics> groups = led[osd.Id] ?? [];
                statistics.Record(
                    new OsdStatistics(id, map.Epoch, osd.TotalBytes, osd.UsedBytes, 0, 0, 0, 0, 0, 0, 0, groups)
                    {
                        RoomBytes = osd.HasRoomBytes ? osd.RoomBytes : null,
                        Pools = [.. osd.Pools.Select(pool => (pool.Key, pool.Value))],
                        Shards = shards[osd.Id] ?? [],
                    },
                    map,
                    TimeSpan.Zero
                );
            }
        }
    }

    private static OsdFigures Describe(OsdStatistics report, RecoveryPace pace)
    {
        var figures = new OsdFigures
        {
            Id = report.Osd.Value,
            TotalBytes = report.TotalBytes,
            UsedBytes = report.UsedBytes,
        };
        (figures.RecoverySeconds, figures.MeanRecoveryRate, figures.FastestRecoveryRate) = pace.Of(report.Osd);
        foreach ((long pool, long bytes) in report.Pools)
        {
            figures.Pools[pool] = bytes;
        }

        if (report.RoomBytes is { } room)
        {
            figures.RoomBytes = room;
        }

        return figures;
    }
}
