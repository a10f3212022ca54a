using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Osd;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>The OSDs' counters of what volumes take, against listings of what is stored.</summary>
public sealed class VolumeUsageTests
{
    private const int Block = 4096;
    private const int Size = 16 << VolumeInfo.SmallestObjectOrder;
    private static readonly VolumeName[] s_names = [new("pool", "a"), new("pool", "b")];

    private readonly OsdCluster _cluster = new(4, pgCount: 2);
    private readonly CountingClient _client;
    private readonly VolumeStore _store;
    private Random _random = new(1);
    private int _snapshots;

    public VolumeUsageTests()
    {
        _cluster.WaitClean();
        _client = new CountingClient(_cluster.Client);
        _store = new VolumeStore(_client, _cluster.Loop.TimeProvider, _random, new ClusterAuthority(_cluster));
        Run(async () =>
        {
            foreach (VolumeName name in s_names)
            {
                await _store.CreateAsync(name, Size, VolumeInfo.SmallestObjectOrder);
            }
        });
    }

    private IEnumerable<PlacementGroup> Copies =>
        Enumerable
            .Range(0, 4)
            .Where(_cluster.IsAlive)
            .SelectMany(osd =>
                Enumerable
                    .Range(0, _cluster.Monitor.Map.FindPool(OsdCluster.Pool)!.PgCount)
                    .Select(seed => _cluster.Daemon(osd).FindGroup(new PgId(OsdCluster.Pool, (uint)seed)))
            )
            .OfType<PlacementGroup>();

    [Fact]
    public void ASnapshotTakesWhatWasOverwrittenAfterIt() =>
        Run(async () =>
        {
            Volume volume = await _store.OpenAsync(s_names[0]);
            await WriteAsync(volume, 0, 10 * Block);
            await _store.CreateSnapshotAsync(s_names[0] with { Snapshot = "s" });
            await WriteAsync(volume, 0, Block);
            await WriteAsync(volume, 0, 2 * Block);
            await WriteAsync(volume, (10 * Block) - 1, 2);
            Assert.Equal(ResultCode.Ok, await volume.DiscardAsync(4 * Block, Block));
            VolumeUsage usage = Assert.Single(await _store.Usage.MeasureAsync("pool", [s_names[0]]));
            Assert.Equal((1, 10 * Block, 4 * Block), (usage.Objects, usage.Bytes, usage.Snapshots[0].Bytes));
            Assert.Equal((2, 0), (_client.Sums, _client.Listings));
        });

    [Theory]
    [Trait("Length", "long")]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void CountersStayRightThroughRecoveryBackfillSplitsAndTrimming(int seed)
    {
        _random = new Random(seed);
        Action[] events =
        [
            () => _cluster.Crash(1),
            () => _cluster.Start(1),
            () => _cluster.Split(5),
            _cluster.Spread,
            () =>
            {
                _cluster.Crash(2);
                _cluster.ReplaceDisk(2);
                _cluster.Start(2);
            },
        ];
        Run(() => ChangeAsync(60));
        foreach (Action happen in events)
        {
            happen();
            Run(() => ChangeAsync(40));
        }

        _cluster.WaitClean();
        ExpectCountersAlone();
    }

    [Fact]
    public void FiguresAreRightOrSaidToBeIncompleteWhileAKilledPrimaryRecovers()
    {
        int primary = _cluster.Primary(_cluster.Group);
        _cluster.Crash(primary);
        Run(async () => await WriteAsync(await _store.OpenAsync(s_names[0]), 0, Size));
        _cluster.Start(primary);
        int incomplete = 0;
        Run(async () =>
        {
            for (int i = 0; i < 2000 && incomplete < 20; i++)
            {
                IReadOnlyList<VolumeUsage> usages = await _store.Usage.MeasureAsync("pool", s_names);
                Assert.True(usages[0].IsIncomplete || usages[0].Bytes == Size, $"{usages[0].Bytes} bytes");
                Assert.False(usages[1].IsIncomplete);
                incomplete += usages[0].IsIncomplete ? 1 : 0;
            }
        });
        Assert.NotEqual(0, incomplete);
        _cluster.WaitClean();
        Run(async () => Assert.DoesNotContain(await _store.Usage.MeasureAsync("pool"), usage => usage.IsIncomplete));
    }

    [Fact]
    public void CopiesWithoutCountersAreListedAndThenCountedWhileClientsWrite()
    {
        Run(() => ChangeAsync(80));
        for (int osd = 0; osd < 4; osd++)
        {
            // As release 1.3 leaves a copy.
            var forget = new Transaction();
            foreach (CollectionId copy in _cluster.Store(osd).ListCollections().Where(id => id != CollectionId.Meta))
            {
                forget.RemoveAttribute(copy, GroupStore.MetaObject, "usage");
                forget.Remove(copy, UsageTable.Current);
            }

            _cluster.Store(osd).Submit(forget, null, 0);
        }

        foreach (PlacementGroup copy in Copies)
        {
            copy.Usage.Load();
        }

        Run(ExpectAsListedAsync);
        Assert.True(_client.Listings > 0);
        _cluster.RunUntil(() => Copies.Any(copy => copy.Usage.State != default), "a count");
        Run(() => ChangeAsync(80));
        ExpectCountersAlone();
    }

    [Fact]
    public void PagesAddUpAlsoWhenThePgIsSplitBetweenThem()
    {
        Run(() => ChangeAsync(80));
        _client.PageLimit = 1;
        int pages = 0;
        _client.AfterPage = async () =>
        {
            // Both PGs answer first. One that was asked just after the split would have no counters, and be listed.
            if (++pages == 2)
            {
                _cluster.Split(8);
                await Task.Delay(TimeSpan.FromSeconds(10), _cluster.Loop.TimeProvider);
            }
        };
        Run(ExpectAsListedAsync);
        Assert.InRange(_client.Sums, 9, 30);
    }

    [Fact]
    public void ADeepScrubCorrectsCountersThatAreWrong()
    {
        Run(() => ChangeAsync(40));
        PlacementGroup primary = _cluster.Daemon(_cluster.Primary(_cluster.Group)).FindGroup(_cluster.Group)!;
        var wrong = new Transaction();
        primary.Usage.Current.Add(wrong, new VolumeSum(7, ObjectId.NoSnapshot, 1, Block));
        _cluster.Store(_cluster.Primary(_cluster.Group)).Submit(wrong, null, 0);
        Assert.NotNull(primary.Usage.FindWrongCount());
        Assert.True(_cluster.Daemon(_cluster.Primary(_cluster.Group)).RequestScrub(_cluster.Group, deep: true));
        _cluster.RunUntil(() => primary.Usage.FindWrongCount() is null, "a new count");
    }

    [Fact]
    public void CountersAreNotTrustedAfterAReplayThatHasUnsharedClonesAlsoAfterASecondKill()
    {
        Run(() => ChangeAsync(40));
        int osd = _cluster.Primary(_cluster.Group);
        UsageTable table = _cluster.Daemon(osd).FindGroup(_cluster.Group)!.Usage.Current;
        var tooLow = new Transaction();
        table.Add(tooLow, table.List(VolumeRange.All, 1).Sums.First(sum => sum.Bytes > 0) with { Objects = -1 });
        _cluster.Store(osd).Submit(tooLow, null, 0);
        foreach (bool isUnshared in (bool[])[true, false])
        {
            _cluster.RunFor(0.1);
            _cluster.Crash(osd);
            _cluster.StoreOptions = _ => new MemoryStoreOptions { HasUnsharedClones = isUnshared };
            _cluster.Start(osd);
            Assert.All(Copies, copy => Assert.Null(copy.Usage.FindWrongCount()));
        }

        _cluster.WaitClean();
        ExpectCountersAlone();
    }

    private void ExpectCountersAlone()
    {
        _cluster.RunFor(10);
        _client.Listings = 0;
        Run(ExpectAsListedAsync);
        Assert.Equal(0, _client.Listings);
    }

    private async Task ExpectAsListedAsync()
    {
        IReadOnlyList<VolumeUsage> usages = await _store.Usage.MeasureAsync("pool");
        var stored = new List<StoredObject>();
        await foreach (StoredStretch stretch in _cluster.Client.EnumerateStoredAsync(1, VolumeInfo.DataPrefix, true))
        {
            stored.AddRange(stretch.Objects);
        }

        Assert.Equal(s_names, usages.Select(usage => usage.Volume!.Name));
        foreach (VolumeUsage usage in usages)
        {
            StoredObject[] own = [.. stored.Where(one => one.Id.Name.Contains(usage.Id, StringComparison.Ordinal))];
            StoredObject[] live = Array.FindAll(own, one => one.Id.Snapshot == ObjectId.NoSnapshot);
            Assert.NotEmpty(own);
            Assert.Equal(
                (live.Length, live.Sum(one => one.Bytes), own.Sum(one => one.OwnBytes)),
                (usage.Objects, usage.Bytes, usage.TotalBytes)
            );
        }
    }

    // Ends with a pause, in which removed snapshots are trimmed.
    private async Task ChangeAsync(int steps)
    {
        for (int step = 0; step < steps; step++)
        {
            VolumeName name = s_names[_random.Next(2)];
            Volume volume = await _store.OpenAsync(name);
            IReadOnlyList<VolumeSnapshot> snapshots = volume.Info.Snapshots.All;
            VolumeName some = name with
            {
                Snapshot = snapshots is [] ? null : snapshots[_random.Next(snapshots.Count)].Name,
            };
            int length = _random.Next(1, _random.Next(4) == 0 ? Size / 6 : 3 * Block);
            int offset = _random.Next(Size - length);
            switch (_random.Next(20))
            {
                case 0 or 1:
                    await _store.CreateSnapshotAsync(name with { Snapshot = $"s{++_snapshots}" });
                    break;
                case 2 when some.Snapshot is not null:
                    await _store.RemoveSnapshotAsync(some);
                    break;
                case 3 when some.Snapshot is not null:
                    await _store.RollBackAsync(some);
                    break;
                case 4 or 5 or 6:
                    Assert.Equal(ResultCode.Ok, await volume.DiscardAsync(offset, length));
                    break;
                default:
                    await WriteAsync(volume, offset, length);
                    break;
            }

            Assert.All(Copies, copy => Assert.Null(copy.Usage.FindWrongCount()));
        }

        await Task.Delay(TimeSpan.FromSeconds(3), _cluster.Loop.TimeProvider);
    }

    private async Task WriteAsync(Volume volume, long offset, int length)
    {
        PageBuffer buffer = new BufferPool().Rent(length);
        _random.NextBytes(buffer.Span);
        Assert.Equal(ResultCode.Ok, await volume.WriteAsync(offset, buffer.Slice(0, length)));
        buffer.Release();
    }

    private void Run(Func<Task> test) => _cluster.Loop.Run(test, TimeSpan.FromHours(1));

    private sealed class CountingClient(IObjectClient client) : PassingClient(client), IObjectClient
    {
        public int Sums { get; private set; }

        public int Listings { get; set; }

        public int PageLimit { get; set; } = int.MaxValue;

        public Func<Task>? AfterPage { get; set; }

        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        ) => Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);

        async ValueTask<StoredPage> IObjectClient.ListStoredAsync(
            long pool,
            StoredQuery query,
            CancellationToken cancellation
        )
        {
            Sums += query.Sums is null ? 0 : 1;
            Listings += query is { Sums: null, Measure: true } ? 1 : 0;
            query = query with { LookAt = Math.Min(query.LookAt, PageLimit) };
            StoredPage page = await Inner.ListStoredAsync(pool, query, cancellation);
            await (AfterPage?.Invoke() ?? Task.CompletedTask);
            return page;
        }
    }
}
