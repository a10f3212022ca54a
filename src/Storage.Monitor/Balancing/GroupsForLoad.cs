using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;
using Storage.Monitor.Status;

namespace Storage.Monitor.Balancing;

/// <summary>What decides how many PGs a pool needs to use all its OSDs.</summary>
/// <param name="Parts">For each OSD that the rule may choose, its part of the pool's copies; 1 together.</param>
/// <param name="MostByDisks">The PGs for which its disks are large enough.</param>
/// <param name="MostByUse">The PGs for which it has objects.</param>
/// <param name="Grows">Whether the monitors raise its pg_num.</param>
internal sealed record LoadDemand(IReadOnlyDictionary<int, double> Parts, long MostByDisks, long MostByUse, bool Grows)
{
    private const string VolumeApplication = "block";

    public static LoadDemand Of(
        ClusterMap map,
        PoolInfo pool,
        ClusterStatistics statistics,
        PoolUsage usage,
        MonitorPolicy policy
    )
    {
        (int Osd, double Share)[] shares = PoolDomains.PartsOf(map, pool) is [_, ..] parts
            ? [.. parts.SelectMany(part => part.Shares())]
            :
            [
                .. from osd in PoolPromise.OsdsOf(map.Crush, pool)
                where map.FindOsd(new OsdId(osd)) is { IsIn: true }
                select (osd, 1.0),
            ];
        double all = shares.Sum(one => one.Share);
        long capacity = shares.Sum(one => statistics.Of(new OsdId(one.Osd))?.TotalBytes ?? 0);

        // Guests write all over a volume from its first second, so the first pool for volumes does not wait for them.
        bool isExpected =
            pool.OwnerId == map.VisiblePools.FirstOrDefault(one => one.Application == VolumeApplication)?.Id;
        return new LoadDemand(
            shares.AggregateBy(one => one.Osd, 0.0, (sum, one) => sum + (one.Share / all)).ToDictionary(),
            capacity / pool.Size / policy.SmallestGroupBytes,
            isExpected ? long.MaxValue : usage.Objects,
            pool.Autoscale == PgAutoscale.On
        );
    }
}

/// <summary>Finds how many PGs pools need, however little they hold, so that the balancer can give each of their OSDs
/// the same part of their load. A function of its arguments.</summary>
internal static class GroupsForLoad
{
    // With so many copies of a pool, one more or less on an OSD makes a difference of 3 %.
    private const int CopiesPerOsd = 32;

    // The most primaries that an OSD should have, over the mean.
    private const double MostPrimaries = 1.1;

    /// <summary>Advises on the pools that have a <see cref="PoolDemand.Load"/>.</summary>
    /// <param name="demands">The pools.</param>
    /// <param name="target">See <see cref="KnownSettings.GroupsPerOsd"/>.</param>
    /// <returns>By pool: a power of two, and why it is not more if its OSDs could use more.</returns>
    public static Dictionary<long, (int Groups, string Note)> Advise(IReadOnlyList<PoolDemand> demands, int target)
    {
        PoolDemand[] pools = [.. demands.Where(demand => demand.Load is { Parts.Count: > 0 })];
        var copies = new Dictionary<int, double>();
        Array.ForEach(pools, pool => Book(pool, pool.Groups));
        var advices = new Dictionary<long, (int, string)>();
        foreach (PoolDemand pool in pools.OrderByDescending(pool => pool.StoredBytes))
        {
            LoadDemand load = pool.Load!;
            int groups = Enough(pool.Size, load.Parts.Count, target);
            string note = "";
            Limit(() => groups > load.MostByDisks, "");
            Limit(() => groups > load.MostByUse, $"it needs {groups} once it has that many objects");
            Limit(() => groups > pool.Groups && !HasRoom(pool, groups), "other pools leave no room for more: add OSDs");
            advices[pool.Pool] = (groups, note);
            Book(pool, load.Grows && groups >= 2L * pool.Groups ? groups - pool.Groups : 0);

            void Limit(Func<bool> isTooMany, string why)
            {
                for (; groups > 1 && isTooMany(); groups /= 2)
                {
                    note = groups >= 2L * pool.Groups ? why : note;
                }
            }
        }

        return advices;

        void Book(PoolDemand pool, int groups)
        {
            foreach ((int osd, double part) in pool.Load!.Parts)
            {
                copies[osd] = copies.GetValueOrDefault(osd) + (part * groups * pool.Size);
            }
        }

        // PGs are never merged. So on each OSD a pool takes at most half of the room that the other pools leave, and
        // there is always some for the next pool. What lies above that room is kept for pools that fill their disks.
        bool HasRoom(PoolDemand pool, int groups) =>
            pool.Load!.Parts.All(one =>
                2 * one.Value * groups * pool.Size
                <= Math.Min(2 * target, KnownSettings.MostGroupsPerOsd)
                    - copies[one.Key]
                    + (one.Value * pool.Groups * pool.Size)
            );
    }

    // A wide code has few primaries for its shards, so that one more or less would count. It gets more PGs, as long as
    // they stay within the target.
    private static int Enough(int size, int osds, int target)
    {
        int groups = 1;
        while (
            (long)groups * size < (long)osds * Math.Min(CopiesPerOsd, target / 3)
            || (
                Tally.RoundUp((double)groups / osds) > MostPrimaries * groups / osds
                && 2L * groups * size <= (long)osds * target
            )
        )
        {
            groups *= 2;
        }

        return groups;
    }
}
