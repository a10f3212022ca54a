using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>What pools take on the disks, and what can still be written to them.</summary>
public static class PoolSpace
{
    /// <summary>Data that can be written to a pool, once, until the first write is refused: because one of its OSDs is
    /// full, or its quota reached. Objects spread evenly over hashes; so each OSD gets what its PGs' shares of them
    /// are. A shard counts as 1/k of its object, which holds for large objects.</summary>
    /// <param name="pool">The pool.</param>
    /// <param name="views">Its PGs.</param>
    /// <param name="held">What it holds.</param>
    /// <param name="roomOf">What an OSD still takes, in bytes; null if that is not known: then it is left out.</param>
    /// <returns>Bytes, as they are written; compressed they may be more.</returns>
    public static long Available(PoolInfo pool, IEnumerable<PgView> views, PoolUsage held, Func<OsdId, long?> roomOf)
    {
        ArgumentNullException.ThrowIfNull(pool);
        ArgumentNullException.ThrowIfNull(views);
        ArgumentNullException.ThrowIfNull(roomOf);
        var shares = new Dictionary<OsdId, double>();
        foreach (PgView view in views)
        {
            double share = 1.0 / (1L << PgSplit.BitsOf(view.Group.Seed, pool.PgCount)) / (pool.Layout?.DataShards ?? 1);
            foreach (OsdId osd in view.Mapping.Acting)
            {
                shares[osd] = shares.GetValueOrDefault(osd) + share;
            }
        }

        double least = double.PositiveInfinity;
        foreach ((OsdId osd, double share) in shares)
        {
            least = roomOf(osd) is { } room ? Math.Min(least, room / share) : least;
        }

        long available = double.IsPositiveInfinity(least) ? 0 : (long)Math.Min(least, long.MaxValue / 2);
        return pool.IsFull ? 0
            : pool.QuotaBytes > 0 ? Math.Min(available, Math.Max(0, pool.QuotaBytes - held.Bytes))
            : available;
    }

    /// <summary>What each pool's data takes on all disks together: its copies, compressed where they are.</summary>
    /// <param name="map">The newest map.</param>
    /// <param name="statistics">What OSDs reported.</param>
    /// <returns>Bytes by pool, on the OSDs that are up.</returns>
    public static Dictionary<long, long> Used(ClusterMap map, ClusterStatistics statistics)
    {
        ArgumentNullException.ThrowIfNull(map);
        ArgumentNullException.ThrowIfNull(statistics);
        var used = new Dictionary<long, long>();
        foreach (OsdInfo osd in map.Osds)
        {
            foreach ((long pool, long bytes) in osd.IsUp ? statistics.Of(osd.Id)?.Pools ?? [] : [])
            {
                used[pool] = used.GetValueOrDefault(pool) + bytes;
            }
        }

        return used;
    }
}
