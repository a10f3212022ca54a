using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>What pools take on the disks, and what can still be written to them.</summary>
public static class PoolSpace
{
    /// <summary>What each OSD gets of a byte that is written to a pool. Objects spread evenly over hashes; so each OSD
    /// gets what its PGs' shares of them are. A shard counts as 1/k of its object, which holds for large
    /// objects.</summary>
    /// <param name="pool">The pool.</param>
    /// <param name="membersOf">The OSDs of one of its PGs.</param>
    public static Dictionary<OsdId, double> SharesOf(PoolInfo pool, Func<PgId, OsdId[]> membersOf)
    {
        ArgumentNullException.ThrowIfNull(pool);
        ArgumentNullException.ThrowIfNull(membersOf);
        var shares = new Dictionary<OsdId, double>();
        for (uint seed = 0; seed < (uint)pool.PgCount; seed++)
        {
            double share = 1.0 / (1L << PgSplit.BitsOf(seed, pool.PgCount)) / (pool.Layout?.DataShards ?? 1);
            foreach (OsdId osd in membersOf(new PgId(pool.Id, seed)))
            {
                shares[osd] = shares.GetValueOrDefault(osd) + share;
            }
        }

        return shares;
    }

    /// <summary>Data that can be written to a pool, once, until one of its OSDs is full.</summary>
    /// <param name="shares">From <see cref="SharesOf"/>.</param>
    /// <param name="roomOf">What an OSD still takes, in bytes; null if that is not known: then it is left out.</param>
    /// <returns>Bytes, as they are written; compressed they may be more.</returns>
    public static long Available(Dictionary<OsdId, double> shares, Func<OsdId, long?> roomOf)
    {
        ArgumentNullException.ThrowIfNull(shares);
        ArgumentNullException.ThrowIfNull(roomOf);
        double least = double.PositiveInfinity;
        foreach ((OsdId osd, double share) in shares)
        {
            least = roomOf(osd) is { } room ? Math.Min(least, room / share) : least;
        }

        return double.IsPositiveInfinity(least) ? 0 : (long)Math.Min(least, long.MaxValue / 8);
    }

    /// <summary>How much of some room a pool's quota lets clients use.</summary>
    /// <param name="pool">The pool.</param>
    /// <param name="held">What it holds.</param>
    /// <param name="available">Bytes that its OSDs take.</param>
    public static long WithinQuota(PoolInfo pool, PoolUsage held, long available)
    {
        ArgumentNullException.ThrowIfNull(pool);
        return pool.IsFull ? 0
            : pool.QuotaBytes > 0 ? Math.Min(available, Math.Max(0, pool.QuotaBytes - held.Bytes))
            : available;
    }

    /// <summary>The bytes that one member of a PG holds before compression: a copy, or a mean shard.</summary>
    internal static long MemberBytes(PoolInfo pool, PgView view, ClusterStatistics statistics)
    {
        long bytes = view.Report?.Bytes ?? 0;
        if (pool.Layout is not { } layout)
        {
            return bytes;
        }

        // Small objects fill only the first data shard and the parity, so shards may be much more than 1/k.
        (long sum, int known) = (0, 0);
        foreach (OsdId osd in view.Mapping.Acting)
        {
            if (statistics.ShardOn(osd, view.Group) is { } shard)
            {
                (sum, known) = (sum + shard.DataBytes, known + 1);
            }
        }

        return known > 0 ? sum / known : bytes / layout.DataShards;
    }

    /// <summary>The share of their data that compression leaves, above 0 to 1, of the pools that have such
    /// data.</summary>
    internal static Dictionary<long, double> StoredShares(ClusterMap map, ClusterStatistics statistics)
    {
        var saved = new Dictionary<long, long>();
        foreach (OsdInfo osd in map.Osds.Where(osd => osd.IsUp))
        {
            foreach ((long pool, long original, long stored) in statistics.Of(osd.Id)?.Compression ?? [])
            {
                saved[pool] = saved.GetValueOrDefault(pool) + original - stored;
            }
        }

        return Used(map, statistics)
            .Where(used => used.Value > 0 && saved.GetValueOrDefault(used.Key) > 0)
            .ToDictionary(used => used.Key, used => used.Value / ((double)used.Value + saved[used.Key]));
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
