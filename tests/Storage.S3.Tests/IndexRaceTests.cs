using Storage.Cluster;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Writers of two gateways beside counts, splits and merges of the index, in seeded orders.</summary>
public sealed class IndexRaceTests
{
    private const string Bucket = "bucket";

    private static readonly S3Options s_options = new()
    {
        IndexShards = 1,
        MostShardEntries = 4,
        MostRangeShards = 2,
    };

    [Theory]
    [Sweep]
    [InlineData(0)]
    [InlineData(5)]
    public void NoObjectIsLostAndTheCountersSayWhatTheIndexHolds(int latePercent)
    {
        int split = 0;
        int[] seeds = Effort.Seeds(8, 40, first: 0);
        foreach (int seed in seeds)
        {
            try
            {
                split += Run(seed, latePercent) > 1 ? 1 : 0;
            }
            catch (Exception error)
            {
                throw new InvalidOperationException($"seed {seed}, {latePercent} % late", error);
            }
        }

        Assert.InRange(split, seeds.Length / 8, seeds.Length);
    }

    // Every other bucket begins without counters. Returns how many ranges the index has in the end.
    private static int Run(int seed, int latePercent)
    {
        var random = new Random(seed);
        var cluster = new MemoryObjectClient("s3.index", "s3.data");
        var order = new Interleaving(seed, cluster) { LatePercent = latePercent };
        var calm = new Interleaving(0, cluster, order);
        Pool index = calm.Index;

        // Each writer has keys of its own. A size of -1 stands for a key whose last change was given up.
        var sizes = new Dictionary<string, long>();
        cluster.SetLevel(seed % 2 == 0 ? FormatLevel.Receipts : FormatLevel.Newest);
        calm.Run(async () =>
        {
            await new UserStore(calm.Client, s_options, order.Time).CreateAsync("tester", "", "", "", default);
            await new BucketStore(index, s_options, order.Time).CreateAsync(Bucket, "tester", default);
            await WriteAsync(index, 0, 15);
        });
        cluster.SetLevel(FormatLevel.Newest);
        order.Run(() =>
            Task.WhenAll(
                WriteAsync(order.Index, 0, 60),
                WriteAsync(order.Index, 1, 60),
                KeepAsync(order.Index),
                KeepAsync(order.Index)
            )
        );

        int ranges = 0;
        order.Pass(TimeSpan.FromDays(1));
        calm.Run(async () =>
        {
            await new Resharder(index, s_options, order.Time).CheckAsync(Bucket, default); // ends what was given up
            await new PendingCounts(
                index,
                order.Time,
                IndexSteps.Chores,
                Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance
            ).RunOnceAsync(default);
            BucketRecord bucket = await index.RecordAsync(Bucket);
            Assert.True(bucket.Settings.IsCounted);
            ranges = bucket.Layout.Ranges.Length;
            ListingPage all = await new BucketListing(index, bucket).ListAsync("", "", "", 1000, default);
            Assert.Equal(
                sizes
                    .Where(one => one.Value >= 0)
                    .Select(one => (one.Key, one.Value))
                    .OrderBy(one => one.Key, StringComparer.Ordinal),
                all.Objects.Where(one => sizes.GetValueOrDefault(one.Key) >= 0).Select(one => (one.Key, one.Entry.Size))
            );
            Assert.Equal(
                new QuotaAmount(all.Objects.Count, all.Objects.Sum(one => one.Entry.Size)),
                await index.UsageAsync(Bucket)
            );
        });
        return ranges;

        async Task WriteAsync(Pool pool, int writer, int count)
        {
            var store = new BucketStore(pool, s_options, order.Time);
            var changes = new ObjectChanges(new BucketIndex(pool), s_options, order.Time);
            var access = new BucketAccess(new Caller("tester"), S3Action.PutObject, Bucket);
            for (int i = 0; i < count; i++)
            {
                string key = $"k{random.Next(20):d2}/{writer}";
                long size = random.Next(4) == 0 ? 0 : random.Next(1, 1000);
                if (sizes.GetValueOrDefault(key) < 0)
                {
                    continue;
                }

                try
                {
                    sizes[key] = -1;
                    await store.UseAsync(
                        access,
                        bucket => size == 0 ? changes.RemoveAsync(bucket, key) : changes.EnterAsync(bucket, key, size),
                        () => true,
                        default
                    );
                    sizes.Remove(key);
                    if (size > 0)
                    {
                        sizes[key] = size;
                    }
                }
                catch (S3Exception error) when (error.Error.Status == 503)
                {
                    // It may have happened, or happen yet.
                }
            }
        }

        async Task KeepAsync(Pool pool)
        {
            for (int i = 0; i < 8; i++)
            {
                try
                {
                    BucketRecord bucket = await pool.RecordAsync(Bucket);
                    if (!WorkLists.NeedsCount(bucket) && random.Next(4) > 0)
                    {
                        await new Resharder(pool, s_options, order.Time).CheckAsync(Bucket, default);
                    }
                    else if (await new BucketRecount(pool, order.Time).RunAsync(bucket, null, default) is { } added)
                    {
                        Assert.True(
                            added == default || !bucket.Settings.IsCounted,
                            $"the counters were off by {added}"
                        );
                    }
                }
                catch (S3Exception error) when (error.Error.Status is 503 or 500)
                {
                    // Given up, or another copy has taken the place of this one.
                }
            }
        }
    }
}
