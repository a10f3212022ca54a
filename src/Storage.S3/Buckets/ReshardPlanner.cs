using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Users;

namespace Storage.S3.Buckets;

/// <summary>Neighbouring ranges of an index, and those that are to take their place.</summary>
/// <param name="Old">The ranges that go.</param>
/// <param name="New">The first key and the number of shards of each range that comes.</param>
/// <param name="CutBehind">Null if the old ranges are copied. Else the one old range stays, the one new range begins
/// behind its keys, and this is the largest of them so far.</param>
internal sealed record ReshardPlan(IndexRange[] Old, (byte[] From, int Shards)[] New, byte[]? CutBehind = null);

/// <summary>
/// Decides how an index changes. A range whose shards are too full gets twice as many, up to
/// <see cref="S3Options.UsualRangeShards"/> or, in a very large bucket, <see cref="S3Options.MostRangeShards"/>; beyond
/// that it is split into ranges that are half full. If its keys ascend, it is cut instead: it stays as it is, and an
/// empty range begins behind it. Neighbours that are almost empty are merged, so that a listing does not have to pass
/// through many empty ranges.
/// </summary>
internal sealed class ReshardPlanner(Pool pool, S3Options options)
{
    // An index without counters is one that gateways of release 1.3 serve too, and they know no ranges.
    private const int MostShardsWithoutRanges = 1024;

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
            long enough = options.MostShardEntries * 8L;
            int sampled = (await KeySample.ReadAsync(pool, layout.FirstShard, enough, cancellation)).Count;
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
                entries.Sum() > LimitOf(bucket, layout.Ranges[at])
                    ? await PlanGrowthAsync(bucket, at, entries, cancellation)
                    : await PlanMergeAsync(bucket, at, entries.Sum(), cancellation);
            if (plan is not null)
            {
                return plan;
            }
        }

        return null;
    }

    private async ValueTask<ReshardPlan?> PlanGrowthAsync(
        BucketRecord bucket,
        int at,
        long[] entries,
        CancellationToken cancellation
    )
    {
        IndexLayout layout = bucket.Layout;
        IndexRange range = layout.Ranges[at];
        int widest =
            layout.Ranges.Length < ManyRanges
                ? Math.Min(options.UsualRangeShards, options.MostRangeShards)
                : options.MostRangeShards;
        int shards = Widen(range.Shards, entries.Sum(), widest);
        var starts = new List<byte[]> { range.From };
        bool mustSplit = entries.Sum() > CapacityOf(shards);
        bool mayCut = MayCut(bucket, range);
        if (mustSplit || mayCut)
        {
            // A shard of middle size tells how the keys lie. The fullest may just have a key with many versions.
            string[] all = layout.ShardsOf(range);
            string middle = all.Zip(entries).OrderBy(one => one.Second).ElementAt(entries.Length / 2).First;
            List<WrittenKey> keys = await KeySample.ReadAsync(pool, middle, long.MaxValue, cancellation);
            byte[] last = KeySample.LargestOf(range.From, keys);
            var sample = new KeySample([.. keys, .. await KeySample.ReadAboveAsync(pool, all, last, cancellation)]);
            if (
                mayCut
                && sample.AscendingEnd is { } largest
                && layout.CutBehind(largest) is { } boundary
                && HasRoomFor(layout, [boundary])
            )
            {
                return new ReshardPlan([range], [(boundary, Math.Max(range.Shards, widest))], largest);
            }

            if (mustSplit)
            {
                shards = Math.Min(shards, options.MostRangeShards);
                long parts = Math.Min(MostNewRanges, 2L * keys.Count * range.Shards / CapacityOf(shards));
                starts.AddRange(sample.BoundariesOf((int)parts, marksPlaces: mayCut || WasCut(bucket, range)));
            }
        }

        if (!HasRoomFor(layout, starts))
        {
            starts = [range.From]; // its shards grow beyond their limit from now on
        }

        return starts.Count > 1 || shards > range.Shards
            ? new ReshardPlan([range], [.. starts.Select(from => (from, shards))])
            : null;
    }

    // The shards of a range can say only once that it was cut. One that has grown since is copied.
    private bool MayCut(BucketRecord bucket, IndexRange range) =>
        pool.Client.Map?.Level >= FormatLevel.S3CutRanges
        && range.Shards >= Math.Min(options.UsualRangeShards, options.MostRangeShards)
        && !WasCut(bucket, range);

    private static bool WasCut(BucketRecord bucket, IndexRange range) =>
        bucket.Settings.CutRanges?.ContainsKey(range.Generation) == true;

    // A cut range is full, and has room for late keys and new versions beyond that.
    private long LimitOf(BucketRecord bucket, IndexRange range) =>
        bucket.Settings.CutRanges?.TryGetValue(range.Generation, out long entries) == true
            ? Math.Max(entries, CapacityOf(range.Shards)) + (CapacityOf(range.Shards) / 4)
            : CapacityOf(range.Shards);

    private static bool HasRoomFor(IndexLayout layout, List<byte[]> starts) =>
        layout.Ranges.Select(one => one.From).Concat(starts).Sum(key => RangeBytes + (key.Length * 4L / 3))
        <= BucketNames.LargestLayout;

    private async ValueTask<ReshardPlan?> PlanMergeAsync(
        BucketRecord bucket,
        int at,
        long entries,
        CancellationToken cancellation
    )
    {
        IndexLayout layout = bucket.Layout;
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

        // The range behind a cut is small only because it is young. With the keys of later folders it could not be cut.
        first += first > 0 && WasCut(bucket, layout.Ranges[first - 1]) ? 1 : 0;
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
