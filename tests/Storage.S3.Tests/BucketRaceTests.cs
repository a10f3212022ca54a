using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Client;
using Storage.Messaging;
using Storage.S3;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Settings;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Gateways that remember buckets create, remove, fill and clean the same two at once, in many orders. Ids
/// are random, so a seed repeats the requests and roughly their order.</summary>
public sealed class BucketRaceTests
{
    private static readonly string[] s_names = ["one", "two"];

    [Theory]
    [Sweep]
    [InlineData(0)]
    [InlineData(15)]
    public void NoAcknowledgedObjectIsLostWhateverTheOrder(int latePercent)
    {
        foreach (int seed in Effort.Seeds(20, 400))
        {
            try
            {
                new Race(seed, latePercent).Run();
            }
            catch (Exception error) when (error is not OutOfMemoryException)
            {
                throw new InvalidOperationException($"seed {seed}, {latePercent}% late: {error.Message}", error);
            }
        }
    }

    private sealed class Race
    {
        private const string Owner = "tester";
        private readonly S3Options _options = new() { IndexShards = 2 };
        private readonly MemoryObjectClient _cluster = new("s3.index", "s3.data");
        private readonly Random _random;
        private readonly Interleaving _order;

        /// <summary>Objects that must be there in the end (true) or must not (false); others may be either.</summary>
        private readonly Dictionary<(string Bucket, string Key), bool> _expected = [];

        /// <summary>How often the settings of a bucket were changed with a good answer, by its id.</summary>
        private readonly Dictionary<string, int> _changes = [];

        internal Race(int seed, int latePercent)
        {
            _random = new Random(seed);
            _order = new Interleaving(seed, _cluster) { LatePercent = latePercent };
        }

        internal void Run()
        {
            var calm = new Interleaving(0, _cluster, _order);
            calm.Run(() =>
                new UserStore(calm.Client, _options, _order.Time).CreateAsync(Owner, "", "", "", default).AsTask()
            );
            Machine[] gateways = [new(_order.Client, _options, _order.Time), new(_order.Client, _options, _order.Time)];
            _order.Run(() =>
                Task.WhenAll(Enumerable.Range(0, 5).Select(client => ServeAsync(gateways[client % 2], client)))
            );
            calm.Run(() => CheckAsync(new Machine(calm.Client, _options, _order.Time)));
            Collect();
            calm.Run(() => CheckAsync(new Machine(calm.Client, _options, _order.Time)));
            Collect();
            LeakCheck.Run(_cluster);

            void Collect()
            {
                for (int round = 0; round < 3; round++)
                {
                    _order.Pass(TimeSpan.FromDays(4));
                    var machine = new Machine(calm.Client, _options, _order.Time);
                    calm.Run(() => machine.Collector.CollectAsync(default).AsTask());
                }
            }
        }

        private async Task ServeAsync(Machine gateway, int client)
        {
            for (int request = 0; request < 8; request++)
            {
                string bucket = s_names[_random.Next(s_names.Length)];
                string key = $"{client}.{request}";
                try
                {
                    switch (_random.Next(10))
                    {
                        case 0 or 1 or 2:
                            await gateway.Buckets.CreateAsync(bucket, Owner, default);
                            break;
                        case 3 or 4:
                            await gateway.Buckets.RemoveAsync(
                                await gateway.Buckets.OpenAsync(
                                    new BucketAccess(new Caller(Owner), S3Action.DeleteBucket, bucket),
                                    default
                                ),
                                default
                            );
                            break;
                        case 5:
                            await gateway.Collector.CollectAsync(default);
                            break;
                        case 6:
                            await ChangeAsync(gateway, bucket);
                            break;
                        case 7:
                            // Whichever gateway served the change: from its answer on, all know it.
                            var before = new Dictionary<string, int>(_changes);
                            BucketRecord seen = await gateway.ReadAsync(bucket, Owner, key);
                            Assert.InRange(CountOf(seen.Settings), before.GetValueOrDefault(seen.Id), int.MaxValue);
                            break;
                        default:
                            await gateway.PutAsync(bucket, Owner, key);
                            _expected[(bucket, key)] = true;
                            if (_random.Next(2) == 0)
                            {
                                _expected.Remove((bucket, key));
                                await gateway.DeleteAsync(bucket, Owner, key);
                                _expected[(bucket, key)] = false;
                            }

                            break;
                    }
                }
                catch (S3Exception error) when (error.Error.Status is 404 or 409 or 503)
                {
                    // No such bucket, not empty, in use, given up: answers that a client must expect.
                }
            }
        }

        private async Task ChangeAsync(Machine gateway, string bucket)
        {
            BucketRecord? changed = null;
            int count = 0;
            await gateway.Buckets.UseAsync(
                new BucketAccess(new Caller(Owner), S3Action.PutBucketTagging, bucket),
                async record =>
                {
                    changed = record;
                    await gateway.Buckets.ChangeAsync(
                        record,
                        settings => settings.With("count", $"{count = CountOf(settings) + 1}"),
                        default
                    );
                },
                () => true,
                default
            );
            _changes[changed!.Id] = Math.Max(count, _changes.GetValueOrDefault(changed.Id));
        }

        private static int CountOf(BucketSettings settings) =>
            int.Parse(settings.Documents.GetValueOrDefault("count", "0"));

        private async Task CheckAsync(Machine gateway)
        {
            foreach (((string bucket, string key), bool exists) in _expected)
            {
                bool found = await gateway.ExistsAsync(bucket, Owner, key);
                Assert.True(found == exists, $"{bucket}/{key} is {(found ? "there" : "lost")}");
            }

            // Each bucket that exists takes objects and is listed; so does one that is made now.
            foreach (string bucket in s_names)
            {
                await gateway.Buckets.CreateAsync(bucket, Owner, default);
                await gateway.PutAsync(bucket, Owner, "last");
                Assert.True(await gateway.ExistsAsync(bucket, Owner, "last"));
            }

            Assert.Equal(s_names, (await gateway.Buckets.ListAsync(Owner, default)).Select(bucket => bucket.Name));
        }
    }

    /// <summary>What a gateway is made of, without HTTP.</summary>
    private sealed class Machine(IObjectClient client, S3Options options, TimeProvider time)
    {
        private readonly Pool _data = new(client, options.DataPool);
        private readonly BucketIndex _index = new(Pool.OfIndex(client, options, time));
        private readonly ObjectChanges _changes = new(
            new BucketIndex(Pool.OfIndex(client, options, time)),
            options,
            time
        );

        internal BucketStore Buckets { get; } = new(Pool.OfIndex(client, options, time), options, time);

        internal GarbageCollector Collector { get; } =
            new(
                Pool.OfIndex(client, options, time),
                new Pool(client, options.DataPool),
                options,
                time,
                IndexSteps.Chores,
                NullLogger.Instance
            );

        internal Task PutAsync(string bucket, string owner, string key) =>
            Buckets.UseAsync(
                new BucketAccess(new Caller(owner), S3Action.PutObject, bucket, key),
                async record =>
                {
                    var segment = new Segment
                    {
                        Id = Guid.NewGuid().ToString("N")[..24],
                        Size = -1,
                        Chunk = 1024,
                    };
                    DataNote intent = await _index.AddIntentAsync(
                        record,
                        key,
                        [segment],
                        time.GetUtcNow() + options.AbandonedUploadDelay,
                        default
                    );
                    using (var write = new PooledOperation())
                    {
                        write.Value.AddData(OperationCode.WriteFull, 0, Encoding.UTF8.GetBytes(key));
                        (
                            await _data.ExecuteAsync(Chunks.Name(record.Id, segment.Id, 0), write.Value, default)
                        ).ThrowUnlessOk(key);
                    }

                    var entry = new ObjectEntry
                    {
                        Size = key.Length,
                        ETag = "",
                        Owner = owner,
                        Segments = [segment with { Size = key.Length }],
                    };
                    await _changes.PutAsync(record, key, entry, intent, Protocol.WriteCondition.None, default);
                },
                () => true,
                default
            );

        internal Task DeleteAsync(string bucket, string owner, string key) =>
            Buckets.UseAsync(
                new BucketAccess(new Caller(owner), S3Action.DeleteObject, bucket, key),
                record => _changes.DeleteAsync(record, key, null, owner, RemovalCondition.None, default).AsTask(),
                () => true,
                default
            );

        /// <summary>The bucket as a request knows it that has read an object's entry.</summary>
        internal async Task<BucketRecord> ReadAsync(string bucket, string owner, string key)
        {
            BucketRecord? seen = null;
            await Buckets.UseAsync(
                new BucketAccess(new Caller(owner), S3Action.GetObject, bucket, key),
                async record =>
                {
                    await _index.FindAsync(record, key, default);
                    seen = record;
                },
                () => true,
                default
            );
            return seen!;
        }

        internal async Task<bool> ExistsAsync(string bucket, string owner, string key)
        {
            bool found = false;
            try
            {
                await Buckets.UseAsync(
                    new BucketAccess(new Caller(owner), S3Action.GetObject, bucket, key),
                    async record =>
                    {
                        ObjectEntry? entry = await _index.FindWholeAsync(record, key, null, default);
                        ListingPage page = await new BucketListing(
                            Pool.OfIndex(client, options, time),
                            record
                        ).ListAsync("", "", "", 1000, default);
                        Assert.Equal(entry is not null, page.Objects.Exists(item => item.Key == key));
                        found = entry is not null;
                        if (entry is not null)
                        {
                            (
                                await Chunks.ReadAsync(
                                    _data,
                                    Chunks.Name(record.Id, entry.Segments[0].Id, 0),
                                    default,
                                    (0, key.Length)
                                )
                            ).Dispose();
                        }
                    },
                    () => true,
                    default
                );
            }
            catch (S3Exception error) when (error.Error == S3Error.NoSuchBucket)
            {
                found = false;
            }

            return found;
        }
    }
}
