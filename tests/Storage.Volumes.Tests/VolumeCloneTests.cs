using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>Clones on real OSDs in virtual time.</summary>
public sealed class VolumeCloneTests
{
    private const int ObjectBytes = 1 << VolumeInfo.SmallestObjectOrder;
    private static readonly VolumeName s_golden = new("pool", "golden");
    private static readonly VolumeName s_first = s_golden with { Snapshot = "v1" };
    private static readonly VolumeName s_clone = new("pool", "clone");

    private readonly OsdCluster _cluster = VolumeClusters.Create(pgCount: 4);
    private readonly Random _random = new(5);
    private readonly ClusterAuthority _authority;

    public VolumeCloneTests()
    {
        _authority = new ClusterAuthority(_cluster);
        _cluster.WaitClean();
    }

    [Fact]
    public void ACloneShowsItsParentUntilItIsWrittenTo() =>
        Run(async store =>
        {
            byte[] golden = await MakeGoldenAsync(store, 4 * ObjectBytes);
            VolumeInfo made = await store.Clones.CloneAsync(s_first, s_clone);
            Assert.Equal(golden.Length, made.Size);
            Assert.DoesNotContain(await NamesAsync(), name => name.StartsWith(DataOf(made), StringComparison.Ordinal));
            Volume clone = await store.OpenAsync(s_clone);
            await CompareAsync(clone, golden);

            // In the middle of a block, over a block's end, over an object's end, and whole blocks.
            foreach (
                (int offset, int length) in ((int, int)[])[(100, 50), (4000, 200), (ObjectBytes - 10, 20), (8192, 4096)]
            )
            {
                await WriteAsync(clone, golden, offset, length);
                await CompareAsync(clone, golden);
            }

            Assert.Equal(ResultCode.Ok, await clone.DiscardAsync(2 * ObjectBytes, ObjectBytes));
            golden.AsSpan(2 * ObjectBytes, ObjectBytes).Clear();
            Assert.Equal(ResultCode.Ok, await clone.ZeroAsync(3 * ObjectBytes + 100, 5000));
            golden.AsSpan(3 * ObjectBytes + 100, 5000).Clear();
            Assert.Equal(ResultCode.Ok, await clone.ZeroAsync(20_000, 5000, keepAllocated: true));
            golden.AsSpan(20_000, 5000).Clear();
            await CompareAsync(clone, golden);
            await CompareAsync(await store.OpenAsync(s_clone), golden);
        });

    [Fact]
    public void ACloneIsFlattenedWhoseParentWasOnceCutWithinABlock() =>
        Run(async store =>
        {
            byte[] content = await MakeGoldenAsync(store, ObjectBytes);
            await store.Clones.CloneAsync(s_first, s_clone);
            await store.ResizeAsync(s_clone, 8192 + 512, allowShrink: true);
            await store.ResizeAsync(s_clone, ObjectBytes);
            content.AsSpan(8192 + 512).Clear();
            await WriteAsync(await store.OpenAsync(s_clone), content, 8192, ObjectBytes - 8192);
            await store.CreateSnapshotAsync(s_clone with { Snapshot = "cut" });
            var last = new VolumeName("pool", "last");
            await store.Clones.CloneAsync(s_clone with { Snapshot = "cut" }, last);

            Assert.Null((await store.Flattener.FlattenAsync(last)).Parent);
            await CompareAsync(await store.OpenAsync(last), content);
        });

    [Fact]
    public void AFourKilobyteWriteStoresFourKilobytes() =>
        Run(async store =>
        {
            byte[] golden = await MakeGoldenAsync(store, 4 * ObjectBytes);
            await store.Clones.CloneAsync(s_first, s_clone);
            await WriteAsync(await store.OpenAsync(s_clone), golden, 8192, 4096);
            Assert.Equal(4096, (await store.Usage.MeasureAsync("pool", [s_clone])).Single().Bytes);
        });

    [Fact]
    public void BlockStatusHasWhatTheParentHas() =>
        Run(async store =>
        {
            await store.CreateAsync(s_golden, 4 * ObjectBytes, VolumeInfo.SmallestObjectOrder);
            Volume volume = await store.OpenAsync(s_golden);
            await Numbers.WriteAsync(volume, 4096, 1);
            await Numbers.WriteAsync(volume, 2 * ObjectBytes, 1);
            await store.CreateSnapshotAsync(s_first);
            await store.Clones.CloneAsync(s_first, s_clone);
            Volume clone = await store.OpenAsync(s_clone);
            await Numbers.WriteAsync(clone, 12288, 1);
            await clone.DiscardAsync(2 * ObjectBytes, 4096);
            var extents = new List<VolumeExtent>();
            Assert.Equal(ResultCode.Ok, await clone.ListExtentsAsync(0, clone.Size, extents));
            Assert.Equal([(4096, 4096), (12288, 4096)], Data(extents));
        });

    [Fact]
    public void ASnapshotThatClonesNeedLosesItsNameAndGoesWithTheLastOfThem() =>
        Run(async store =>
        {
            byte[] golden = await MakeGoldenAsync(store, 2 * ObjectBytes);
            await store.Clones.CloneAsync(s_first, s_clone);
            VolumeName second = s_clone with { Name = "second" };
            await store.Clones.CloneAsync(s_first, second);
            Assert.Equal(
                [s_clone, second],
                (await store.Clones.ListClonesAsync(s_golden))
                    .Select(clone => clone.Clone)
                    .OrderBy(name => name!.Name, StringComparer.Ordinal)
            );
            await store.RemoveSnapshotAsync(s_first);
            Assert.Empty(await store.ListSnapshotsAsync(s_golden));
            await Assert.ThrowsAsync<VolumeException>(async () => await store.OpenAsync(s_first));
            Assert.Equal((s_first, true), await store.Clones.FindParentAsync(await store.GetAsync(s_clone)));

            // The name is free for another one.
            await store.CreateSnapshotAsync(s_first);
            await store.RemoveSnapshotAsync(s_first);
            await store.RemoveAsync(s_golden);
            Assert.Equal([s_clone, second], await store.ListAsync("pool"));
            await CompareAsync(await store.OpenAsync(second), golden);
            await store.RemoveAsync(s_clone);
            await CompareAsync(await store.OpenAsync(second), golden);
            await store.RemoveAsync(second);
            Assert.Equal(VolumeWorld.DirectoryObjects, await NamesAsync());
        });

    [Fact]
    public void TheMiddleOfAChainCanBeRemoved() =>
        Run(async store =>
        {
            byte[] content = await MakeGoldenAsync(store, 2 * ObjectBytes);
            VolumeName last = s_golden;
            for (int i = 0; i < 5; i++)
            {
                VolumeName next = s_golden with { Name = $"c{i}" };
                await store.Clones.CloneAsync(last with { Snapshot = "v1" }, next);
                await WriteAsync(await store.OpenAsync(next), content, i * 10_000, 5000);
                await store.CreateSnapshotAsync(next with { Snapshot = "v1" });
                await store.RemoveSnapshotAsync(last with { Snapshot = "v1" });
                await store.RemoveAsync(last);
                last = next;
            }

            Assert.Equal([last], await store.ListAsync("pool"));
            await CompareAsync(await store.OpenAsync(last), content);
            await store.RemoveSnapshotAsync(last with { Snapshot = "v1" });
            await store.RemoveAsync(last);
            Assert.Equal(VolumeWorld.DirectoryObjects, await NamesAsync());
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AFlattenedCloneNeedsNobody(bool hasSnapshot) =>
        Run(async store =>
        {
            byte[] content = await MakeGoldenAsync(store, 4 * ObjectBytes);
            await store.Clones.CloneAsync(s_first, s_clone);
            Volume open = await store.OpenAsync(s_clone);
            await WriteAsync(open, content, 5000, 10_000);
            byte[] before = [.. content];
            if (hasSnapshot)
            {
                await store.CreateSnapshotAsync(s_clone with { Snapshot = "old" });
                await WriteAsync(open, content, 0, 6000);
            }

            VolumeInfo flat = await store.Flattener.FlattenAsync(s_clone);
            Assert.Null(await store.Clones.FindParentAsync(flat));
            Assert.Empty(await store.Clones.ListClonesAsync(s_golden));
            await store.RemoveSnapshotAsync(s_first);
            await store.RemoveAsync(s_golden);
            await CompareAsync(open, content); // which was open all the time
            await CompareAsync(await store.OpenAsync(s_clone), content);
            if (hasSnapshot)
            {
                await CompareAsync(await store.OpenAsync(s_clone with { Snapshot = "old" }), before);
                await store.RemoveSnapshotAsync(s_clone with { Snapshot = "old" });
                Assert.Null((await store.Flattener.FlattenAsync(s_clone)).Parent);
                await CompareAsync(open, content);
            }

            await store.RemoveAsync(s_clone);
            Assert.Equal(VolumeWorld.DirectoryObjects, await NamesAsync());
        });

    [Fact]
    public void WhatIsCutOffDoesNotComeBackFromTheParent() =>
        Run(async store =>
        {
            byte[] content = await MakeGoldenAsync(store, 4 * ObjectBytes);
            await store.Clones.CloneAsync(s_first, s_clone);
            await store.CreateSnapshotAsync(s_clone with { Snapshot = "whole" });
            const int Size = ObjectBytes + 5000;
            await store.ResizeAsync(s_clone, Size, allowShrink: true);
            await store.ResizeAsync(s_clone, content.Length);
            byte[] cut = [.. content];
            cut.AsSpan(Size).Clear();
            Volume clone = await store.OpenAsync(s_clone);
            await CompareAsync(clone, cut);
            await WriteAsync(clone, cut, Size - 100, 50);
            await WriteAsync(clone, cut, Size + 100, 50);
            await CompareAsync(clone, cut);
            await CompareAsync(await store.OpenAsync(s_clone with { Snapshot = "whole" }), content);
            await store.RollBackAsync(s_clone with { Snapshot = "whole" });
            await CompareAsync(await store.OpenAsync(s_clone), content);
        });

    [Fact]
    public void ACloneOfASnapshotThatGoesMeanwhileIsNotMade() =>
        Run(async store =>
        {
            await MakeGoldenAsync(store, ObjectBytes);
            await store.RemoveSnapshotAsync(s_first);
            Assert.Equal(
                VolumeProblem.NotFound,
                (
                    await Assert.ThrowsAsync<VolumeException>(async () =>
                        await store.Clones.CloneAsync(s_first, s_clone)
                    )
                ).Problem
            );
            await store.CreateSnapshotAsync(s_first);
            await store.Clones.CloneAsync(s_first, s_clone);
            Assert.Equal(
                VolumeProblem.Exists,
                (
                    await Assert.ThrowsAsync<VolumeException>(async () =>
                        await store.Clones.CloneAsync(s_first, s_clone)
                    )
                ).Problem
            );
            Assert.Single(await store.Clones.ListClonesAsync(s_golden));
        });

    private static string DataOf(VolumeInfo volume) => $"volume_data.{volume.Id}";

    private static IEnumerable<(long, long)> Data(List<VolumeExtent> extents) =>
        extents.Where(extent => extent.IsAllocated).Select(extent => (extent.Offset, extent.Length));

    private async Task<byte[]> MakeGoldenAsync(VolumeStore store, int size)
    {
        await store.CreateAsync(s_golden, size, VolumeInfo.SmallestObjectOrder);
        var content = new byte[size];
        await WriteAsync(await store.OpenAsync(s_golden), content, 0, size);
        await store.CreateSnapshotAsync(s_first);
        return content;
    }

    private async Task WriteAsync(Volume volume, byte[] content, int offset, int length)
    {
        _random.NextBytes(content.AsSpan(offset, length));
        PageBuffer buffer = BufferPool.Shared.Rent(length);
        content.AsSpan(offset, length).CopyTo(buffer.Span);
        Assert.Equal(ResultCode.Ok, await volume.WriteAsync(offset, buffer.Slice(0, length)));
        buffer.Release();
    }

    private static async Task CompareAsync(Volume volume, byte[] expected)
    {
        var read = new byte[expected.Length];
        read.AsSpan().Fill(0xEE);
        Assert.Equal(ResultCode.Ok, await volume.ReadAsync(0, read));
        Assert.Equal(-1, expected.AsSpan().CommonPrefixLength(read) is var same && same == read.Length ? -1 : same);
    }

    private async Task<List<string>> NamesAsync()
    {
        var names = new List<string>();
        await foreach (ObjectId id in _cluster.Client.EnumerateObjectsAsync(OsdCluster.Pool))
        {
            names.Add(id.Name);
        }

        return names;
    }

    private void Run(Func<VolumeStore, Task> test)
    {
        _cluster.Loop.Run(
            async () =>
            {
                await test(new VolumeStore(_cluster.Client, _cluster.Loop.TimeProvider, _random, _authority));
                return true;
            },
            TimeSpan.FromSeconds(120)
        );
        _cluster.WaitClean();
    }
}
