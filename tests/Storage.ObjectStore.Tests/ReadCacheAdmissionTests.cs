using Storage.ObjectStore.Disk;
using Storage.Reactor.Virtual;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>The read cache's policy alone, at a hundred reads a second, without devices.</summary>
public sealed class ReadCacheAdmissionTests
{
    private const int Slots = 1000;
    private readonly VirtualLoop _loop = new();
    private readonly ReadCacheIndex _index = new(Slots);
    private readonly Random _random = new(1);

    [Theory]
    [InlineData(2)]
    [InlineData(5)]
    [InlineData(20)]
    [InlineData(1000)]
    public void UniformLoadReplacesFewLines(int timesTheCache)
    {
        ReadCacheAdmission admission = Create(writesPerDay: 1e6);
        Run(admission, 60_000, () => _random.Next(timesTheCache * Slots));
        (_, int fills) = Run(admission, 100_000, () => _random.Next(timesTheCache * Slots));
        Assert.InRange(fills, 0, 1500);
    }

    [Fact]
    public void AZipfLoadGetsMostOfTheBestHitRateAlsoAfterTheHotSetHasChanged()
    {
        double sum = 0;
        double[] sums = [.. Enumerable.Range(1, 5 * Slots).Select(rank => sum += Math.Pow(rank, -0.9))];
        int Rank() => ~Array.BinarySearch(sums, _random.NextDouble() * sum);
        ReadCacheAdmission admission = Create(writesPerDay: 1e6);
        foreach (int first in (int[])[0, 100_000])
        {
            (_, int fills) = Run(admission, 40_000, () => first + Rank());
            (int hits, _) = Run(admission, 20_000, () => first + Rank());
            Assert.InRange(hits / 20_000.0 / (sums[Slots - 1] / sum), 0.85, 1.02);
            Assert.InRange(fills, Slots / 2, 2 * Slots);
        }
    }

    [Fact]
    public void TheFlashIsWrittenOnceOverAndThenOnceADay()
    {
        ReadCacheAdmission admission = Create(writesPerDay: 1);
        int Spend() => Enumerable.Range(0, 5 * Slots).Count(_ => admission.TrySpend(CacheLine.Bytes));
        Assert.Equal(Slots, Spend());
        Assert.Equal(0, Run(admission, 100, () => 7).Fills);
        _loop.RunFor(TimeSpan.FromHours(6));
        Assert.Equal(Slots / 4, Spend());
        _loop.RunFor(TimeSpan.FromDays(30));
        Assert.Equal(Slots, Spend());
    }

    [Fact]
    public void TheIndexOfATerabyteFitsInAnEighthOfAGibibyte()
    {
        const int Terabyte = (int)(1_000_000_000_000 / CacheLine.Bytes);
        const int Filled = 100_000;
        var index = new ReadCacheIndex(Terabyte);
        var admission = new ReadCacheAdmission(_loop, index, 1);
        long before = GC.GetAllocatedBytesForCurrentThread();
        admission.SetCapacity(Terabyte);
        for (int slot = 0; slot < Filled; slot++)
        {
            index.Assign(slot, (uint)slot * 700);
        }

        long rest = (long)(Terabyte - Filled) * ReadCacheIndex.Slot.Bytes;
        long counted = index.MemoryBytes + admission.MemoryBytes;
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, counted);
        Assert.InRange(counted + rest, 0, (long)Terabyte * ReadCacheSpace.MemoryPerSlot);
        Assert.InRange(counted + rest, 0, 128 << 20);
        Assert.Equal((77_777, -1), (index.Find(77_777 * 700), index.Find(701)));
    }

    private ReadCacheAdmission Create(double writesPerDay)
    {
        var admission = new ReadCacheAdmission(_loop, _index, writesPerDay);
        admission.SetCapacity(Slots);
        return admission;
    }

    private (int Hits, int Fills) Run(ReadCacheAdmission admission, int reads, Func<int> nextLine)
    {
        (int hits, int fills) = (0, 0);
        for (int i = 0; i < reads; i++)
        {
            _loop.RunFor(TimeSpan.FromMilliseconds(10));
            var part = new LinePart((uint)nextLine(), _random.Next(CacheLine.Blocks) * 4096, 4096);
            admission.OnRead(part);
            int slot = _index.Find(part.Line);
            if (slot >= 0)
            {
                hits++;
                continue;
            }

            admission.OnMiss();
            if (admission.TryAdmit(part.Line, ref slot))
            {
                _index.SetValid(slot, ulong.MaxValue);
                fills++;
            }
        }

        return (hits, fills);
    }
}
