using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>The space map by itself: its pages, its cache, and how it finds room.</summary>
public sealed class SpaceMapTests : IDisposable
{
    private const long CacheBytes = 1 << 20;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("space-");
    private readonly VirtualLoop _loop = new();
    private readonly MetadataDatabase _database;
    private readonly RecordCache _records = new(new SlabSupply(16 << 10, inline: true));
    private SpaceParts _parts = null!;

    public SpaceMapTests() => _database = new MetadataDatabase(_folder.FullName, create: true, 1 << 20);

    private SpaceMap Map => _parts.Map;

    public void Dispose()
    {
        _records.Dispose();
        _database.Dispose();
        _folder.Delete(recursive: true);
    }

    [Fact]
    public void APageIsTheseBytes()
    {
        var page = SpacePage.Empty(0);
        page.Add(0, 0b1110);
        page.Add(1, ulong.MaxValue);
        page.Add(0, 0b0100);
        var writer = new WireWriter();
        SpacePageFormat.Write(writer, page);
        Assert.Equal(
            "01" + "02" + "04" + "0100" + "0400" + "4000" + "8000" + "02" + "0200" + "0300",
            Convert.ToHexStringLower(writer.WrittenSpan)
        );
    }

    [Theory]
    [InlineData(1, 8)]
    [InlineData(2, 2000)]
    public void APageCountsAsPlainNumbersDoAndIsReadAsItWasWritten(int seed, int longestRun)
    {
        var random = new Random(seed);
        var page = SpacePage.Empty(0);
        long[] counts = new long[SpacePage.Units];
        var writer = new WireWriter();
        for (int step = 0; step < 3000; step++)
        {
            int start = random.Next(SpacePage.Units);
            int length = random.Next(1, Math.Min(longestRun, SpacePage.Units - start) + 1);
            int change = random.Next(step < 1500 ? 3 : -6, 10) > 3 ? 1 : -1;
            for (var walk = new StretchWalk(start, length); walk.MoveNext(); )
            {
                ulong shared = walk.Mask & page.Shared(walk.Stretch);
                if (change > 0)
                {
                    page.Add(walk.Stretch, walk.Mask);
                    continue;
                }

                page.Free(walk.Stretch, walk.Mask & page.Used(walk.Stretch) & ~shared);
                page.Drop(walk.Stretch, shared);
            }

            foreach (ref long count in counts.AsSpan(start, length))
            {
                count = Math.Max(0, count + change);
            }

            if (step % 20 == 0)
            {
                var read = new SpacePage();
                SpacePageFormat.Write(writer, page);
                SpacePageFormat.Read(read, 0, SpaceSummary.Of(page), writer.WrittenSpan);
                Assert.True(counts.SequenceEqual(Enumerable.Range(0, SpacePage.Units).Select(i => read.CountOf(i))));
                Assert.Equal(
                    (counts.Count(one => one == 0), counts.Count(one => one > 1), read.FreeStretches),
                    (page.FreeUnits, page.SharedUnits, page.FreeStretches)
                );
            }
        }
    }

    [Fact]
    public void ADamagedPageIsRefusedOrIsAPageOfItsSummary()
    {
        var random = new Random(3);
        var page = SpacePage.Empty(0);
        for (int i = 0; i < 40; i++)
        {
            page.Add(random.Next(SpacePage.Stretches), (ulong)random.NextInt64() >> random.Next(64));
        }

        var writer = new WireWriter();
        SpacePageFormat.Write(writer, page);
        int refused = 0;
        for (int i = 0; i < 5000; i++)
        {
            byte[] value = writer.WrittenSpan[..(i % 5 == 0 ? random.Next(1, writer.Length) : writer.Length)].ToArray();
            value[random.Next(value.Length)] = (byte)random.Next(256);
            var read = new SpacePage();
            Exception? error = Record.Exception(() => SpacePageFormat.Read(read, 0, SpaceSummary.Of(page), value));
            Assert.True(error is MalformedDataException || (error is null && read.SharedUnits > 0), $"{error}");
            refused += error is null ? 0 : 1;
        }

        Assert.InRange(refused, 1000, 4999);
    }

    [Fact]
    public void WholeStretchesAreTakenFirstAndEveryUnitInTheEnd()
    {
        Open((64 * 500) - 1);
        for (long unit = (64 * 400) - 1; unit > 0; unit -= 5)
        {
            Map.AddReferences(unit, 1); // holes of four units everywhere but at the end
        }

        Map.AllocateRoomy(4, out _); // it begins where it is
        long before = Map.Allocated;
        for (int i = 0; i < 99; i++)
        {
            Assert.Equal(64u, Map.AllocateRoomy(64, out long start));
            Assert.InRange(start, 64 * 400, 64 * 500);
        }

        long taken = 0;
        while (Map.AllocateRoomy(64, out long start) is > 0 and uint length)
        {
            Assert.InRange(start, 1, Map.Units - length + 1);
            taken += length;
        }

        Assert.Equal(Map.Units - before - (99 * 64), taken);
        Assert.Equal(Map.Units, Map.Allocated);
    }

    [Theory]
    [InlineData(256)]
    [InlineData(100)]
    public void OverwritesOfASmallVolumeStayAtTheBeginningOfTheDisk(uint writeUnits)
    {
        const int LiveUnits = 4 * SpacePage.Units;
        Open(100 * SpacePage.Units);
        var live = new Queue<UnitRun>();
        long highest = 0;
        int runs = 0;
        for (long written = 0; written < 20 * LiveUnits; runs++)
        {
            uint length = Map.Allocate(writeUnits, out long start);
            live.Enqueue(new UnitRun(start, length));
            (written, highest) = (written + length, Math.Max(highest, start + length));
            while (Map.Allocated > LiveUnits)
            {
                UnitRun old = live.Dequeue();
                Map.Free(old.Start, old.Count);
            }
        }

        Assert.InRange(highest, LiveUnits, LiveUnits + (3 * SpacePage.Units));
        Assert.InRange(runs, 1, (20 * LiveUnits / (int)writeUnits) + 80); // a write is cut at most once in each page
    }

    [Fact]
    public void HalfATebibyteThatSnapshotsShareStaysWithinTheCacheAndKeepsItsCounts()
    {
        const long Shared = 1 << 27;
        Open(30_000_000_000_000 / StoreLimits.BlockSize);
        long most = 0;
        for (long start = 1; start < Shared; start += 1024)
        {
            Map.AddReferences(start, 1024);
            Map.AddReferences(start, 1023); // one block of each object was written over
            most = Math.Max(most, _parts.Pages.Bytes);
            if (_parts.NeedsCheckpoint)
            {
                Checkpoint();
            }
        }

        Assert.InRange(most, CacheBytes / 2, 3 * CacheBytes);
        Assert.Equal(0, _parts.Pages.BlockingReads);
        Assert.True(Map.NeedsPage(1023, adds: false));
        Assert.Equal((false, true), (Map.IsExclusive(1023), Map.IsExclusive(1024)));
        Assert.Equal((false, true), (Map.DropReference(5000), Map.DropReference(5000)));
    }

    [Fact]
    public void OnAnOldFullDiskThePagesWithRoomAreReadBeforeTheyAreNeeded()
    {
        var random = new Random(4);
        Open(6000 * SpacePage.Units);
        Map.AddReferences(1, Map.Units);
        for (long unit = 1; unit <= Map.Units; unit += random.Next(1, 13))
        {
            Map.Free(unit);
            if (_parts.NeedsCheckpoint)
            {
                Checkpoint();
            }
        }

        Checkpoint();
        long blocked = _parts.Pages.BlockingReads;
        for (long left = 1_000_000; left > 0; _loop.Step())
        {
            left -= Map.AllocateRoomy(64, out _);
            if (_parts.NeedsCheckpoint)
            {
                Checkpoint();
            }
        }

        Assert.InRange(_parts.Pages.BlockingReads - blocked, 0, 30); // of 3000 pages
    }

    [Fact]
    public void APageThatChangedWhileItWasFetchedKeepsTheChange()
    {
        Open(8000 * SpacePage.Units);
        Map.AddReferences(10, 1);
        TouchOtherPages();
        Assert.False(_parts.Pages.IsAtHand(0));
        bool hasCome = false;
        _parts.Fetcher.Fetch(0, new FetchRounds(() => hasCome = true));
        Map.AddReferences(11, 1);
        TouchOtherPages();
        Assert.False(hasCome || _parts.Pages.IsAtHand(0));
        Assert.True(_loop.RunUntil(() => hasCome, TimeSpan.FromSeconds(1)));
        Assert.True(Map.IsUsed(10) && Map.IsUsed(11));

        void TouchOtherPages()
        {
            for (int page = 1; page < 8000; page++)
            {
                Map.AddReferences((long)page * SpacePage.Units, 1);
                if (page % 1000 == 1)
                {
                    Checkpoint();
                }
            }
        }
    }

    [Theory]
    [InlineData(4 << 20, 0, 200)]
    [InlineData(128 << 10, 2000, 40_000)]
    public void PagesThatLeftTheHeapComeBackWithTheirLastCounts(long recordBytes, int leastReads, int mostReads)
    {
        var random = new Random(5);
        int[] counts = new int[8000];
        _records.SetBudget(recordBytes);
        Open((counts.Length + 1) * SpacePage.Units);
        for (int step = 1; step < 40_000; step++)
        {
            int page = random.Next(counts.Length);
            long unit = ((long)page * SpacePage.Units) + 7;
            Assert.Equal(counts[page], _parts.Pages.Get(page).CountOf(unit));
            int change = counts[page] == 0 || random.Next(3) > 0 ? 1 : -1;
            counts[page] += change;
            if (change > 0)
            {
                Map.AddReferences(unit, 1);
            }
            else if (Map.DropReference(unit))
            {
                Map.Free(unit);
            }

            if (step % 2000 == 0)
            {
                Checkpoint();
            }
        }

        Assert.InRange(_parts.Pages.BlockingReads, leastReads, mostReads);
    }

    private void Open(long units)
    {
        var options = new DiskStoreOptions { InlineCheckpoints = true, SpaceCacheBytes = CacheBytes };
        var threads = new FetchThreads(_loop, inline: true);
        _parts = new SpaceParts(
            threads,
            _database,
            _records,
            units,
            options,
            () => 0,
            new StoreHealth(error => throw error)
        );
        Map.AddUnusable();
    }

    private void Checkpoint()
    {
        using var changes = new MetadataChanges(BufferPool.Shared);
        var state = new SpaceState([], Map.Units, Map.Allocated, 0, 0, new Dictionary<long, CompressionFigures>());
        _parts.Changes.Take(changes, state);
        Assert.True(_parts.Changes.Continue(int.MaxValue) > 0);
        _parts.Changes.End();
        using var batch = new MetadataBatch();
        changes.CopyTo(batch);
        _database.WriteAndFlush(batch);
        _parts.Changes.OnDurable();
    }
}
