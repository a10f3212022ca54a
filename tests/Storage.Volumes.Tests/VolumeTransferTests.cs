using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>Volumes as streams, on real OSDs in virtual time.</summary>
public sealed class VolumeTransferTests
{
    private const int ObjectBytes = 1 << VolumeInfo.SmallestObjectOrder;
    private const int Size = (4 * ObjectBytes) + 512;
    private static readonly VolumeName s_source = new("pool", "source");
    private static readonly VolumeName s_copy = new("pool", "copy");

    private readonly OsdCluster _cluster = VolumeClusters.Create(pgCount: 4);
    private readonly Random _random = new(5);
    private readonly ClusterAuthority _authority;

    public VolumeTransferTests()
    {
        _authority = new ClusterAuthority(_cluster);
        _cluster.WaitClean();
    }

    [Fact]
    public void ARawImageGoesOutAndComesBack() =>
        Run(async store =>
        {
            byte[] content = await MakeAsync(store);
            var image = new MemoryStream();
            await store.Export.ExportAsync(s_source, image);
            Assert.Equal(content, image.ToArray());
            foreach (long? size in (long?[])[Size, null])
            {
                image.Position = 0;
                Assert.Equal(Size, (await store.Import.ImportAsync(s_copy, image, size)).Size);
                Assert.Equal(content, await ReadAsync(store, s_copy));
                Assert.True((await store.Usage.MeasureAsync("pool", [s_copy])).Single().Bytes < ObjectBytes);
                await store.RemoveAsync(s_copy);
            }
        });

    [Fact]
    public void AnImportThatWasCutOffCannotBeOpenedUntilItWasRepeated() =>
        Run(async store =>
        {
            var half = new MemoryStream(new byte[ObjectBytes]);
            await Assert.ThrowsAsync<EndOfStreamException>(async () =>
                await store.Import.ImportAsync(s_copy, half, Size)
            );
            Assert.Equal(
                VolumeProblem.Interrupted,
                (await Assert.ThrowsAsync<VolumeException>(async () => await store.OpenAsync(s_copy))).Problem
            );
            await store.Import.ImportAsync(s_copy, new MemoryStream(new byte[Size]), Size);
            Assert.Equal(Size, (await store.OpenAsync(s_copy)).Size);
        });

    [Fact]
    public void ChangesBringACopyFromSnapshotToSnapshot() =>
        Run(async store =>
        {
            byte[] content = await MakeAsync(store);
            string? before = null;
            for (int i = 0; i < 6; i++)
            {
                VolumeName snapshot = s_source with { Snapshot = $"s{i}" };
                await store.CreateSnapshotAsync(snapshot);
                var stream = new MemoryStream();
                await store.Export.ExportChangesAsync(snapshot, before, 0, stream);
                stream.Position = 0;
                VolumeInfo copy = await store.Import.ImportChangesAsync(s_copy, stream);
                Assert.Equal(snapshot.Snapshot, copy.Snapshot?.Name);
                Assert.Equal(content, await ReadAsync(store, s_copy));
                before = snapshot.Snapshot;
                content = await ChangeAsync(store, content, i);
            }
        });

    [Fact]
    public void ChangesOfAClone() =>
        Run(async store =>
        {
            byte[] content = await MakeAsync(store);
            VolumeName golden = s_source with { Snapshot = "golden" };
            VolumeName clone = s_source with { Name = "clone" };
            await store.CreateSnapshotAsync(golden);
            await store.Clones.CloneAsync(golden, clone);
            await store.CreateSnapshotAsync(clone with { Snapshot = "a" });
            Volume open = await store.OpenAsync(clone);
            await Numbers.WriteAsync(open, 100, 77);
            await open.DiscardAsync(ObjectBytes, ObjectBytes);
            await open.DiscardAsync(8192, 4096);
            var changes = new List<VolumeExtent>();
            Assert.Equal(
                ResultCode.Ok,
                await open.ListChangesAsync(
                    0,
                    open.Size,
                    open.Info.Snapshots.Find("a") ?? await FindAsync("a"),
                    changes
                )
            );
            Assert.All((long[])[0, 8192, ObjectBytes, (2 * ObjectBytes) - 1], offset =>
                Assert.Contains(changes, extent =>
                    extent.IsAllocated && extent.Offset <= offset && offset < extent.Offset + extent.Length
                )
            );
            foreach ((string? from, string to) in ((string?, string)[])[(null, "a"), ("a", "b")])
            {
                if (to == "b")
                {
                    await store.CreateSnapshotAsync(clone with { Snapshot = "b" });
                }

                var stream = new MemoryStream();
                await store.Export.ExportChangesAsync(clone with { Snapshot = to }, from, 0, stream);
                stream.Position = 0;
                await store.Import.ImportChangesAsync(s_copy, stream);
                Assert.Equal(await ReadAsync(store, clone with { Snapshot = to }), await ReadAsync(store, s_copy));
            }

            Assert.NotEqual(content, await ReadAsync(store, s_copy));

            async Task<VolumeSnapshot> FindAsync(string name) => (await store.GetAsync(clone)).Snapshots.Find(name)!;
        });

    [Fact]
    public void AStreamThatIsCutOffOrDamagedIsToldAndCanBeRepeated() =>
        Run(async store =>
        {
            byte[] content = await MakeAsync(store);
            await store.CreateSnapshotAsync(s_source with { Snapshot = "s" });
            var stream = new MemoryStream();
            await store.Export.ExportChangesAsync(s_source with { Snapshot = "s" }, null, 0, stream);
            byte[] whole = stream.ToArray();
            VolumeException cut = await Assert.ThrowsAsync<VolumeException>(async () =>
                await store.Import.ImportChangesAsync(s_copy, new MemoryStream(whole[..^500]))
            );
            Assert.Contains("--start", cut.Message, StringComparison.Ordinal);
            byte[] damaged = [.. whole];
            damaged[^100] ^= 1;
            await Assert.ThrowsAsync<MalformedDataException>(async () =>
                await store.Import.ImportChangesAsync(s_copy, new MemoryStream(damaged))
            );
            await Assert.ThrowsAsync<VolumeException>(async () => await store.OpenAsync(s_copy));
            Assert.Empty(await store.ListSnapshotsAsync(s_copy));

            // Ceph's streams end where ours have a checksum.
            await store.Import.ImportChangesAsync(s_copy, new MemoryStream(whole[..^8]));
            Assert.Equal(content, await ReadAsync(store, s_copy));
            Assert.Equal("s", Assert.Single(await store.ListSnapshotsAsync(s_copy)).Name);
            Assert.Equal(
                VolumeProblem.Exists,
                (
                    await Assert.ThrowsAsync<VolumeException>(async () =>
                        await store.Import.ImportChangesAsync(s_copy, new MemoryStream(whole))
                    )
                ).Problem
            );
        });

    [Fact]
    public void WhatIsNoStreamOfChangesIsRefused() =>
        Run(async store =>
        {
            foreach (
                byte[] bytes in (byte[][])
                    [
                        [.. "rbd diff v2\n"u8],
                        [.. "rbd diff v1\nq"u8, .. new byte[16]],
                        new byte[50],
                    ]
            )
            {
                await Assert.ThrowsAsync<MalformedDataException>(async () =>
                    await store.Import.ImportChangesAsync(s_copy, new MemoryStream(bytes))
                );
            }
        });

    private async Task<byte[]> MakeAsync(VolumeStore store)
    {
        await store.CreateAsync(s_source, Size, VolumeInfo.SmallestObjectOrder);
        Volume volume = await store.OpenAsync(s_source);
        await Numbers.WriteAsync(volume, 5000, 1);
        await Numbers.WriteAsync(volume, ObjectBytes + 16_384, 2);
        await Numbers.WriteAsync(volume, Size - 8, 3);
        return await ReadAsync(store, s_source);
    }

    private async Task<byte[]> ChangeAsync(VolumeStore store, byte[] content, int round)
    {
        if (round == 2)
        {
            await store.ResizeAsync(s_source, 2 * ObjectBytes, allowShrink: true);
        }
        else if (round == 3)
        {
            await store.ResizeAsync(s_source, Size);
        }

        Volume volume = await store.OpenAsync(s_source);
        await Numbers.WriteAsync(volume, _random.Next((int)volume.Size - 8), content.Length + round);
        await volume.DiscardAsync(_random.Next((int)volume.Size - 9000), 9000);
        return await ReadAsync(store, s_source);
    }

    private static async Task<byte[]> ReadAsync(VolumeStore store, VolumeName name)
    {
        Volume volume = await store.OpenAsync(name);
        var content = new byte[volume.Size];
        Assert.Equal(ResultCode.Ok, await volume.ReadAsync(0, content));
        return content;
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
