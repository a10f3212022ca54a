using Storage.Block;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>Huge volumes with little in them, on a cluster in memory that counts what it is asked.</summary>
public sealed class ThinVolumeTests
{
    private const long Huge = 16L << 40;
    private static readonly VolumeName s_disk = VolumeName.Parse("disk");

    private readonly VirtualLoop _loop = new();
    private readonly MemoryObjectClient _client = new();
    private readonly VolumeStore _store;

    public ThinVolumeTests() =>
        _store = new VolumeStore(_client, _loop.TimeProvider, new Random(1), new MemoryAuthority(_client));

    [Fact]
    public void RemovalTakesTimeByWhatIsStored() =>
        Run(async () =>
        {
            Volume volume = await CreateAsync(Huge);
            await WriteAsync(volume, 5, 1, Huge / 2, Huge - 1);
            long before = _client.Operations;
            await _store.RemoveAsync(s_disk);
            Assert.InRange(_client.Operations - before, 1, 40);
            Assert.Equal(VolumeWorld.DirectoryObjects, _client.Names(1));
        });

    [Fact]
    public void ShrinkingAlsoRemovesWhatAnInterruptedChangeLeftBeyondTheEnd() =>
        Run(async () =>
        {
            Volume volume = await CreateAsync(Huge);
            await WriteAsync(volume, 0, Huge / 2, Huge - 1);
            Volume small = new(_client, volume.Info with { Size = 3 * volume.Info.ObjectSize });
            await _store.ResizeAsync(s_disk, Huge / 4, allowShrink: true);
            Assert.Single(_client.Names(1), name => name.StartsWith("volume_data.", StringComparison.Ordinal));

            // Somebody with an old header writes behind the end; the next removal of objects finds that too.
            await WriteAsync(volume, Huge - 1);
            await _store.RemoveAsync(s_disk);
            Assert.Equal(VolumeWorld.DirectoryObjects, _client.Names(1));
            Assert.False(small.IsReadOnly);
        });

    [Fact]
    public void InterruptedRemovalGoesOn() =>
        Run(async () =>
        {
            Volume volume = await CreateAsync(Huge);
            await WriteAsync(volume, [.. Enumerable.Range(0, 50).Select(i => i * (Huge / 50))]);
            int left = 20;
            _client.Fault = (_, name, operation) =>
                name.StartsWith("volume_data", StringComparison.Ordinal) && operation.IsWrite && --left < 0
                    ? ResultCode.IoError
                    : ResultCode.Ok;
            await Assert.ThrowsAnyAsync<IOException>(async () => await _store.RemoveAsync(s_disk));
            _client.Fault = null;
            Assert.InRange(_client.Names(1).Length, 25, 35);
            await _store.RemoveAsync(s_disk);
            Assert.Equal(VolumeWorld.DirectoryObjects, _client.Names(1));
        });

    [Fact]
    public void BlockStatusTakesTimeByWhatIsStored() =>
        Run(async () =>
        {
            Volume volume = await CreateAsync(Huge);
            await WriteAsync(volume, Huge / 2);
            foreach (Volume open in (Volume[])[volume, await _store.OpenAsync(s_disk)])
            {
                long before = _client.Operations;
                Assert.Equal(
                    [(0, Huge / 2, false), (Huge / 2, 4096, true), (Huge / 2 + 4096, Huge / 2 - 4096, false)],
                    (await MapAsync(open)).Select(extent => (extent.Offset, extent.Length, extent.IsAllocated))
                );

                // 4 GiB a question: one operation each for the map, and one for the object.
                Assert.InRange(_client.Operations - before, 1, (Huge >> 32) + 1);
            }

            await WriteAsync(volume, Huge - 1);
            Assert.True((await MapAsync(volume))[^1].IsAllocated);
        });

    [Fact]
    public void WhatAVolumeTakesIsFoundAlsoInAFullPool() =>
        Run(async () =>
        {
            VolumeInfo other = await _store.CreateAsync(VolumeName.Parse("other"), 256 << 20, 16);
            await WriteAsync(
                await _store.OpenAsync(other.Name),
                [.. Enumerable.Range(0, 4096).Select(i => (long)i << 16)]
            );
            await WriteAsync(await CreateAsync(Huge), 0, Huge / 2, Huge - 1);
            (long operations, long listings) = (_client.Operations, _client.Listings);
            VolumeUsage usage = Assert.Single(await _store.Usage.MeasureAsync("volumes", [s_disk]));
            Assert.Equal((3, 3 * 4096), (usage.Objects, usage.Bytes));
            Assert.InRange(_client.Operations - operations, 1, 20);
            Assert.InRange(_client.Listings - listings, 3, 20);
        });

    [Fact]
    public void AFullPoolIsNotListedForASmallVolume() =>
        Run(async () =>
        {
            VolumeInfo other = await _store.CreateAsync(VolumeName.Parse("other"), 256 << 20, 16);
            Volume full = await _store.OpenAsync(other.Name);
            await WriteAsync(full, [.. Enumerable.Range(0, 4096).Select(i => (long)i << 16)]);
            VolumeInfo small = await _store.CreateAsync(s_disk, 6 << 20, 16);
            long before = _client.Listings;
            await _store.RemoveAsync(small.Name);
            Assert.InRange(_client.Listings - before, 0, 16);
            Assert.Equal(4096 + 5, _client.Names(1).Length); // with the map, and directory and header twice
        });

    [Fact]
    public void RangesEndWhereThereAreEnough() =>
        Run(async () =>
        {
            Volume volume = await CreateAsync(8 << 20, objectOrder: 16);
            var random = new Random(3);
            for (int i = 0; i < 300; i++)
            {
                await WriteAsync(volume, random.NextInt64(volume.Size));
            }

            await WriteAsync(volume, volume.Size - 1);
            var all = new List<VolumeExtent>();
            await volume.ListExtentsAsync(0, volume.Size, all);
            foreach (int most in (int[])[1, 2, 17, all.Count - 1, all.Count, all.Count + 1])
            {
                var some = new List<VolumeExtent>();
                long before = _client.Operations;
                Assert.Equal(ResultCode.Ok, await ((IVolume)volume).ListExtentsAsync(0, volume.Size, some, most));
                Assert.Equal(all.Take(most), some);
                Assert.True(most > 1 || _client.Operations - before < 10);
            }

            // A failure behind what is wanted is none.
            _client.Fault = (_, name, _) =>
                name.EndsWith("7f", StringComparison.Ordinal) ? ResultCode.IoError : ResultCode.Ok;
            var first = new List<VolumeExtent>();
            Assert.Equal(ResultCode.Ok, await ((IVolume)volume).ListExtentsAsync(0, volume.Size, first, 1));
            Assert.Equal(ResultCode.IoError, await volume.ListExtentsAsync(0, volume.Size, new List<VolumeExtent>()));
        });

    [Fact]
    public void UsageIsToldByVolume() =>
        Run(async () =>
        {
            Volume volume = await CreateAsync(Huge);
            await WriteAsync(volume, 0, Huge / 2, Huge - 1);
            VolumeInfo empty = await _store.CreateAsync(VolumeName.Parse("empty"), 1 << 20);
            var lost = new Volume(_client, empty with { Id = "00000000000000aa" });
            await WriteAsync(lost, 0);
            IReadOnlyList<VolumeUsage> usages = await _store.Usage.MeasureAsync("volumes");
            Assert.Equal(
                [("disk", 3, 3 * 4096L), ("empty", 0, 0L), (null, 1, 4096L)],
                usages.Select(usage => (usage.Volume?.Name.Name, usage.Objects, usage.TotalBytes))
            );
            Assert.Equal(3 * 4096, Assert.Single(await _store.Usage.MeasureAsync("volumes", [s_disk])).Bytes);
            await Assert.ThrowsAsync<VolumeException>(async () =>
                await _store.Usage.MeasureAsync("volumes", [VolumeName.Parse("nothing")])
            );
        });

    private static async Task<List<VolumeExtent>> MapAsync(Volume volume)
    {
        var all = new List<VolumeExtent>();
        while (all.Count == 0 || all[^1].Offset + all[^1].Length < volume.Size)
        {
            var some = new List<VolumeExtent>();
            long from = all.Count == 0 ? 0 : all[^1].Offset + all[^1].Length;
            Assert.Equal(
                ResultCode.Ok,
                await volume.ListExtentsAsync(from, Math.Min(4L << 30, volume.Size - from), some)
            );
            foreach (VolumeExtent extent in some)
            {
                if (all.Count > 0 && all[^1].IsAllocated == extent.IsAllocated)
                {
                    all[^1] = all[^1] with { Length = all[^1].Length + extent.Length };
                }
                else
                {
                    all.Add(extent);
                }
            }
        }

        return all;
    }

    private static async Task WriteAsync(Volume volume, params long[] offsets)
    {
        PageBuffer buffer = BufferPool.Shared.Rent(1);
        buffer.Span[0] = 1;
        foreach (long offset in offsets)
        {
            Assert.Equal(ResultCode.Ok, await volume.WriteAsync(offset, buffer.Slice(0, 1)));
        }

        buffer.Release();
    }

    private async Task<Volume> CreateAsync(
        long size,
        string? holder = null,
        int objectOrder = VolumeInfo.DefaultObjectOrder
    )
    {
        await _store.CreateAsync(s_disk, size, objectOrder);
        return await _store.OpenAsync(s_disk, holder);
    }

    private void Run(Func<Task> test) => _loop.Run(test, TimeSpan.FromMinutes(5));
}
