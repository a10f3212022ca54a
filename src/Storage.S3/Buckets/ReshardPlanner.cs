using Storage.S3.Backend;
using Storage.S3.Users;

namespace Storage.S3.Buckets;

/// <summary>Neighbouring ranges of an index, and those that are to take their place.</summary>
/// <param name="Old">The ranges that go.</param>
/// <param name="New">The first key and the number of shards of each range that comes.</param>
internal sealed record ReshardPlan(IndexRange[] Old, (byte[] From, int Shards)[] New);

/// <summary>
/// Decides how an index changes. A range whose shards are too full gets twice as many, up to
/// <see cref="S3Options.UsualRangeShards"/> or, in a very large bucket, <see cref="S3Options.MostRangeShards"/>; beyond
/// that it is split into ranges that are half full. Neighbours that are almost empty are merged, so that a listing does
/// not have to pass through many empty ranges.
/// </summary>
internal sealed class ReshardPlanner(Pool pool, S3Options options)
{
    // An index without counters is one that gateways of release 1.3 serve too, and they know no ranges.
    private const int MostShardsWithoutRanges = 1024;

    private const int PageSize = 1000;
    private const int MostNewRanges = 64;
    private const int ManyRanges = 64;
    private const int MostMerged = 16;

    // In a bucket's record a range takes this beside its first key, which is written in base64.
    private const int RangeBytes = 64;

    private readonly UsageCounter _counter = new(pool);

    /// <summary>Finds the next change; null if the index needs none.</summary>
    /// <param name="bucket">A bucket whose index is neither being copied nor counted.</param>
    /// <param name="changed">The generations of the ranges that may have changed; null for all.</param>
    /// <param name="cancellation">Gives up.</param>
    internal async ValueTask<ReshardPlan?> PlanAsync(
        BucketRecord bucket,
        IReadOnlySet<int>? changed,
        CancellationToken cancellation
    )
    {
        IndexLayout layout = bucket.Layout;
        if (!bucket.Settings.IsCounted)
        {
            // Keys are spread by chance, so one shard tells of all.
            int sampled = (await SampleAsync(layout.FirstShard, options.MostShardEntries * 8L, cancellation)).Count;
            int shards = Widen(bucket.Shards, (long)sampled * bucket.Shards, MostShardsWithoutRanges);
            return shards > bucket.Shards ? new ReshardPlan(layout.Ranges, [([], shards)]) : null;
        }

        for (int at = 0; at < layout.Ranges.Length; at++)
        {
            if (changed?.Contains(layout.Ranges[at].Generation) == false)
            {
                continue;
            }

            long[] entries = await EntriesOfAsync(layout, at, cancellation);
            ReshardPlan? plan =
                entries.Sum() > CapacityOf(entries.Length)
                    ? await PlanGrowthAsync(layout, at, entries, cancellation)
                    : await PlanMergeAsync(layout, at, entries.Sum(), cancellation);
            if (plan is not null)
            {
                return plan;
            }
        }

        return null;
    }

    private async ValueTask<ReshardPlan?> PlanGrowthAsync(
        IndexLayout layout,
        int at,
        long[] entries,
        CancellationToken cancellation
    )
    {
        IndexRange range = layout.Ranges[at];
        int widest =
            layout.Ranges.Length < ManyRanges
                ? Math.Min(options.UsualRangeShards, options.MostRangeShards)
                : options.MostRangeShards;
        int shards = Widen(range.Shards, entries.Sum(), widest);
        var starts = new List<byte[]> { range.From };
        if (entries.Sum() > CapacityOf(shards))
        {
            // A shard of middle size tells how the keys lie. The fullest may just have a key with many versions.
            string sample = layout
                .ShardsOf(range)
                .Zip(entries)
                .OrderBy(one => one.Second)
                .ElementAt(entries.Length / 2)
                .First;
            List<byte[]> keys = await SampleAsync(sample, long.MaxValue, cancellation);
            shards = Math.Min(shards, options.MostRangeShards);
            long parts = Math.Min(MostNewRanges, 2L * keys.Count * range.Shards / CapacityOf(shards));
            starts.AddRange(BoundariesOf(keys, (int)parts));
        }

        long bytes = layout
            .Ranges.Select(one => one.From)
            .Concat(starts)
            .Sum(key => RangeBytes + (key.Length * 4L / 3));
        if (bytes > BucketNames.LargestLayout)
        {
            starts = [range.From]; // its shards grow beyond their limit from now on
        }

        return starts.Count > 1 || shards > range.Shards
            ? new ReshardPlan([range], [.. starts.Select(from => (from, shards))])
            : null;
    }

    private async ValueTask<ReshardPlan?> PlanMergeAsync(
        IndexLayout layout,
        int at,
        long entries,
        CancellationToken cancellation
    )
    {
        int shards = layout.Ranges[at].Shards;
        long most = CapacityOf(shards) / 8;
        int first = at;
        int last = at;
        while (first > 0 && await TryAddAsync(first - 1))
        {
            first--;
        }

        while (last + 1 < layout.Ranges.Length && await TryAddAsync(last + 1))
        {
            last++;
        }

        return first < last
            ? new ReshardPlan(layout.Ranges[first..(last + 1)], [(layout.Ranges[first].From, shards)])
            : null;

        async ValueTask<bool> TryAddAsync(int neighbour)
        {
            if (entries > most || last - first + 1 == MostMerged)
            {
                return false;
            }

            long together = entries + (await EntriesOfAsync(layout, neighbour, cancellation)).Sum();
            entries = together <= most ? together : entries;
            return together <= most;
        }
    }

    // Each boundary is the shortest beginning of a key that is above the key before it.
    private static List<byte[]> BoundariesOf(List<byte[]> keys, int parts)
    {
        keys.Sort(static (one, other) => one.AsSpan().SequenceCompareTo(other));
        var boundaries = new List<byte[]>();
        int last = 0;
        for (int part = 1; part < parts; part++)
        {
            // All versions of a key stay together.
            int at = Math.Max(last + 1, (int)((long)keys.Count * part / parts));
            while (at < keys.Count && keys[at].AsSpan().SequenceEqual(keys[at - 1]))
            {
                at++;
            }

            if (at >= keys.Count)
            {
                break;
            }

            boundaries.Add(keys[at][..(keys[at].AsSpan().CommonPrefixLength(keys[at - 1]) + 1)]);
            last = at;
        }

        return boundaries;
    }

    // The key of each object and version of a shard.
    private async ValueTask<List<byte[]>> SampleAsync(string shard, long most, CancellationToken cancellation)
    {
        var keys = new List<byte[]>();
        foreach (string kind in ShardCounters.Kinds)
        {
            await foreach ((byte[] name, _) in pool.EnumerateOmapAsync(shard, kind, PageSize, cancellation))
            {
                keys.Add(IndexNames.KeyOf(name).ToArray());
                if (keys.Count >= most && keys.Count % PageSize == 0)
                {
                    return keys;
                }
            }
        }

        return keys;
    }

    private async ValueTask<long[]> EntriesOfAsync(IndexLayout layout, int at, CancellationToken cancellation) =>
        [
            .. (await _counter.ReadCountersAsync(layout.ShardsOf(layout.Ranges[at]), cancellation)).Select(one =>
                one.Objects
            ),
        ];

    private int Widen(int shards, long entries, int most)
    {
        while (entries > CapacityOf(shards) && shards * 2 <= most)
        {
            shards *= 2;
        }

        return shards;
    }

    private long CapacityOf(int shards) => (long)options.MostShardEntries * shards;
}
