using System.Text;
using Storage.Client;
using Storage.Messaging;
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

/// <summary>Versions of a few keys, made and removed by several gateways at once while versioning is turned on and off:
/// what was acknowledged is there, in order, and nothing else is.</summary>
public sealed class VersionRaceTests
{
    private static readonly string[] s_keys = ["a", "a/b"];

    [Theory]
    [Sweep]
    [InlineData(0)]
    [InlineData(10)]
    public void ChangesOfAKeyHappenOneAfterTheOther(int latePercent)
    {
        foreach (int seed in Effort.Seeds(30, 150, first: 0))
        {
            try
            {
                new Race(seed, latePercent).Run();
            }
            catch (Exception error)
            {
                throw new InvalidOperationException($"seed {seed}, {latePercent} % late", error);
            }
        }
    }

    private sealed class Race
    {
        private const string Bucket = "bucket";
        private readonly S3Options _options = new() { IndexShards = 1 };
        private readonly MemoryObjectClient _cluster = new("s3.index", "s3.data");
        private readonly Random _random;
        private readonly Interleaving _order;

        /// <summary>Versions with ids that must be there, with their keys; their data is their id's name.</summary>
        private readonly Dictionary<string, string> _kept = [];

        /// <summary>Versions that must be gone.</summary>
        private readonly HashSet<string> _removed = [];

        internal Race(int seed, int latePercent)
        {
            _random = new Random(seed);
            _order = new Interleaving(seed, _cluster) { LatePercent = latePercent };
        }

        internal void Run()
        {
            var calm = new Interleaving(0, _cluster, _order);
            calm.Run(async () =>
            {
                await new UserStore(calm.Client, _options, _order.Time).CreateAsync("tester", "", "", "", default);
                await new Gateway(calm.Client, _options, _order.Time).Buckets.CreateAsync(Bucket, "tester", default);
            });
            Gateway[] gateways = [Machine(), Machine()];
            Gateway Machine() => new(_order.Client, _options, _order.Time) { CleansUp = _order.LatePercent == 0 };
            _order.Run(() => Task.WhenAll(Enumerable.Range(0, 4).Select(client => ServeAsync(gateways[client % 2]))));
            calm.Run(() => CheckAsync(new Gateway(calm.Client, _options, _order.Time)));
            for (int round = 0; round < 3; round++)
            {
                _order.Pass(TimeSpan.FromDays(4));
                var gateway = new Gateway(calm.Client, _options, _order.Time);
                calm.Run(() => gateway.Collector.CollectAsync(default).AsTask());
            }

            calm.Run(() => CheckAsync(new Gateway(calm.Client, _options, _order.Time)));
            LeakCheck.Run(_cluster);
        }

        private async Task ServeAsync(Gateway gateway)
        {
            for (int request = 0; request < 8; request++)
            {
                string key = s_keys[_random.Next(s_keys.Length)];
                try
                {
                    switch (_random.Next(10))
                    {
                        case 9:
                            await gateway.Resharder.CheckAsync(Bucket, default);
                            break;
                        case 0:
                            await gateway.UseAsync(S3Action.PutBucketVersioning, bucket =>
                                gateway.Buckets.ChangeAsync(bucket, Turn, default).AsTask()
                            );
                            break;
                        case 1:
                            await gateway.UseAsync(S3Action.DeleteObject, bucket =>
                                gateway.DeleteAsync(bucket, key, null)
                            );
                            break;
                        case 2 or 3 when _kept.FirstOrDefault(pair => pair.Value == key).Key is { } version:
                            _kept.Remove(version); // as soon as somebody tries, it may be gone
                            await gateway.UseAsync(S3Action.DeleteObject, bucket =>
                                gateway.DeleteAsync(bucket, key, version)
                            );
                            _removed.Add(version);
                            break;
                        case 4:
                            await gateway.UseAsync(S3Action.DeleteObject, bucket =>
                                gateway.DeleteAsync(bucket, key, VersionId.Null)
                            );
                            break;
                        default:
                            await gateway.UseAsync(S3Action.PutObject, async bucket =>
                            {
                                if ((await gateway.PutAsync(bucket, key, _random.Next(2) == 0)).VersionId is { } made)
                                {
                                    _kept.Add(made, key);
                                }
                            });
                            break;
                    }
                }
                catch (S3Exception error) when (error.Error.Status == 503)
                {
                    // Given up: it may have happened, or happen yet.
                }
            }
        }

        private BucketSettings Turn(BucketSettings settings) =>
            settings.With(
                "versioning",
                S3Xml
                    .Element(
                        "VersioningConfiguration",
                        S3Xml.Element("Status", _random.Next(3) == 0 ? "Suspended" : "Enabled")
                    )
                    .ToString()
            );

        private Task CheckAsync(Gateway gateway) => gateway.UseAsync(S3Action.ListObjectVersions, async bucket =>
            {
                var listing = new BucketListing(new Pool(gateway.Client, _options.IndexPool), bucket);
                ListingPage versions = await listing.ListVersionsAsync("", "", "", "", 1000, default);
                ListingPage objects = await listing.ListAsync("", "", "", 1000, default);
                foreach (string key in s_keys)
                {
                    ObjectEntry[] entries =
                    [
                        .. versions.Objects.Where(version => version.Key == key).Select(version => version.Entry),
                    ];
                    Assert.Equal(
                        entries.Select(VersionId.OrderOf).Distinct().OrderDescending(),
                        entries.Select(VersionId.OrderOf)
                    );
                    Assert.Equal(entries.Length > 0 ? [entries[0]] : [], entries.Where(entry => entry.IsLatest));
                    Assert.InRange(entries.Count(entry => entry.VersionId is null), 0, 1);
                    Assert.Equal(
                        entries.Length > 0 && !entries[0].IsMarker,
                        objects.Objects.Exists(item => item.Key == key)
                    );
                    foreach (ObjectEntry entry in entries)
                    {
                        ObjectEntry? found = await gateway.Index.FindWholeAsync(
                            bucket,
                            key,
                            entry.VersionId ?? VersionId.Null,
                            default
                        );
                        Assert.Equal(entry.Order, found!.Order);
                        await gateway.ReadAsync(bucket, found);
                    }
                }

                string[] ids = [.. versions.Objects.Select(version => version.Entry.VersionId ?? "")];
                Assert.Empty(_kept.Keys.Except(ids));
                Assert.Empty(_removed.Intersect(ids));
            });
    }

    private sealed class Gateway(IObjectClient client, S3Options options, TimeProvider time)
    {
        private readonly Pool _data = new(client, options.DataPool);
        private readonly ObjectChanges _changes = new(
            new BucketIndex(Pool.OfIndex(client, options, time)),
            options,
            time
        );

        internal IObjectClient Client => client;

        /// <summary>Removes data of requests that fail; not where it may come after its request.</summary>
        internal bool CleansUp { get; init; }

        internal BucketIndex Index => _changes.Index;

        internal Resharder Resharder { get; } =
            new(Pool.OfIndex(client, options, time), options with { MostShardEntries = 1, MostRangeShards = 2 }, time);

        internal BucketStore Buckets { get; } = new(Pool.OfIndex(client, options, time), options, time);

        internal GarbageCollector Collector { get; } =
            new(
                Pool.OfIndex(client, options, time),
                new Pool(client, options.DataPool),
                options,
                time,
                IndexSteps.Chores,
                Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance
            );

        internal Task UseAsync(S3Action action, Func<BucketRecord, Task> serve) =>
            Buckets.UseAsync(new BucketAccess(new Caller("tester"), action, "bucket"), serve, () => true, default);

        internal Task DeleteAsync(BucketRecord bucket, string key, string? version) =>
            _changes.DeleteAsync(bucket, key, version, "tester", RemovalCondition.None, default).AsTask();

        internal async Task<ObjectEntry> PutAsync(BucketRecord bucket, string key, bool isSmall)
        {
            if (isSmall)
            {
                string id = Guid.NewGuid().ToString("N")[..24];
                Segment small = new() { Id = id, IsSmall = true };
                return await _changes.PutAsync(
                    bucket,
                    key,
                    new ObjectEntry
                    {
                        Size = id.Length,
                        ETag = "",
                        Owner = "tester",
                        Segments = [ObjectData.WithContent(small, null, Encoding.UTF8.GetBytes(id))],
                    },
                    null,
                    Protocol.WriteCondition.None,
                    default
                );
            }

            var segment = new Segment
            {
                Id = Guid.NewGuid().ToString("N")[..24],
                Size = -1,
                Chunk = 1024,
            };
            DataNote intent = await Index.AddIntentAsync(
                bucket,
                key,
                [segment],
                time.GetUtcNow() + options.AbandonedUploadDelay,
                default
            );
            await using UnfinishedData? unfinished = CleansUp
                ? Index.Watch(bucket, key, [segment], intent, _data)
                : null;
            using (var write = new PooledOperation())
            {
                write.Value.AddData(OperationCode.WriteFull, 0, Encoding.UTF8.GetBytes(segment.Id));
                (await _data.ExecuteAsync(Chunks.Name(bucket.Id, segment.Id, 0), write.Value, default)).ThrowUnlessOk(
                    key
                );
            }

            var entry = new ObjectEntry
            {
                Size = segment.Id.Length,
                ETag = "",
                Owner = "tester",
                Segments = [segment with { Size = segment.Id.Length }],
            };
            entry = await _changes.PutAsync(bucket, key, entry, intent, Protocol.WriteCondition.None, default);
            unfinished?.Keep();
            return entry;
        }

        internal async Task ReadAsync(BucketRecord bucket, ObjectEntry entry)
        {
            if (entry.IsSmall)
            {
                Assert.Equal(entry.Segments[0].Id, Encoding.UTF8.GetString(entry.Segments[0].Content.Span));
                return;
            }

            foreach (Segment segment in entry.Segments)
            {
                string name = Chunks.Name(bucket.Id, segment.Id, 0);
                (await Chunks.ReadAsync(_data, name, default, (0, (int)segment.Size))).Dispose();
            }
        }
    }
}
