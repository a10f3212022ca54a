using System.Buffers.Binary;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>Volumes on real OSDs in virtual time.</summary>
public sealed class VolumeSnapshotTests
{
    private const int ObjectBytes = 1 << VolumeInfo.SmallestObjectOrder;
    private static readonly VolumeName s_disk = new("pool", "disk");

    private readonly OsdCluster _cluster = VolumeClusters.Create(pgCount: 4);
    private readonly Random _random = new(5);
    private readonly ClusterAuthority _authority;

    public VolumeSnapshotTests()
    {
        _authority = new ClusterAuthority(_cluster);
        _cluster.WaitClean();
    }

    [Fact]
    public void ASnapshotTooManyIsRefusedBeforeAnyWriteHasToNameIt() =>
        Run(async store =>
        {
            VolumeInfo info = await store.CreateAsync(s_disk, ObjectBytes, VolumeInfo.SmallestObjectOrder);
            _cluster.EditPool(pool => pool with { SnapshotSequence = VolumeSnapshots.Most });
            var writer = new WireWriter();
            writer.WriteByte(1);
            writer.WriteUInt64(VolumeSnapshots.Most);
            writer.WriteInt32(VolumeSnapshots.Most);
            for (int id = 1; id <= VolumeSnapshots.Most; id++)
            {
                writer.WriteUInt64((ulong)id);
                writer.WriteByte((byte)SnapshotState.Ready);
                writer.WriteInt64(ObjectBytes);
                writer.WriteInt64(0);
                writer.WriteString($"s{id}");
            }

            var operation = new ObjectOperation().AddAttribute(
                OperationCode.SetAttribute,
                "snapshots",
                writer.ToArray()
            );
            using OperationResult written = await _cluster.Client.ExecuteAsync(
                info.PoolId,
                info.HeaderObject,
                operation
            );
            written.ThrowIfFailed("write the header");
            VolumeException refused = await Assert.ThrowsAsync<VolumeException>(() =>
                store.CreateSnapshotAsync(s_disk with { Snapshot = "more" }).AsTask()
            );
            Assert.Contains("1024 are allowed", refused.Message, StringComparison.Ordinal);
            Assert.Equal(ResultCode.Ok, await (await store.OpenAsync(s_disk)).WriteAsync(0, Volume.Zeroes.Slice(0, 8)));
            await store.RemoveSnapshotAsync(s_disk with { Snapshot = "s7" });
            await store.CreateSnapshotAsync(s_disk with { Snapshot = "more" });
        });

    [Fact]
    public void ASnapshotHasAllThatWasAcknowledgedBeforeAndNothingWrittenAfter() =>
        Run(async store =>
        {
            await store.CreateAsync(s_disk, 2 * ObjectBytes, VolumeInfo.SmallestObjectOrder);
            Volume volume = await store.OpenAsync(s_disk);
            long sent = 0,
                acknowledged = 0;
            bool stop = false;
            Task<bool> writer = WriteAsync();
            // Another process takes the snapshots.
            VolumeStore other = new(_cluster.NewClient(99), _cluster.Loop.TimeProvider, _random, _authority);
            for (int i = 0; i < 8; i++)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(_random.Next(1, 60)), _cluster.Loop.TimeProvider);
                VolumeName name = s_disk with { Snapshot = $"s{i}" };
                long before = acknowledged;
                await other.CreateSnapshotAsync(name);
                long after = sent;
                await Task.Delay(TimeSpan.FromMilliseconds(20), _cluster.Loop.TimeProvider);
                Volume snapshot = await other.OpenAsync(name);
                Assert.True(snapshot.IsReadOnly);
                (long first, long second) = (
                    await Numbers.ReadAsync(snapshot, 0),
                    await Numbers.ReadAsync(snapshot, ObjectBytes)
                );

                // The writer writes each number to the first object, then to the second, one after the other.
                Assert.InRange(first, before, after);
                Assert.InRange(second, first - 1, first);
                Assert.Equal(ResultCode.NotPermitted, await snapshot.DiscardAsync(0, 4096));
                await Task.Delay(TimeSpan.FromMilliseconds(30), _cluster.Loop.TimeProvider);
                Assert.Equal(
                    (first, second),
                    (await Numbers.ReadAsync(snapshot, 0), await Numbers.ReadAsync(snapshot, ObjectBytes))
                );
            }

            stop = true;
            Assert.True(await writer);
            Assert.True(sent > 50, $"{sent} writes");

            async Task<bool> WriteAsync()
            {
                while (!stop)
                {
                    long number = ++sent;
                    await PutAsync(volume, 0, number);
                    await PutAsync(volume, ObjectBytes, number);
                    acknowledged = number;
                    await Task.Delay(TimeSpan.FromMilliseconds(1), _cluster.Loop.TimeProvider);
                }

                return true;
            }
        });

    [Fact]
    public void AVolumeGoesBackToASnapshotAndItsSizeWithIt() =>
        Run(async store =>
        {
            await store.CreateAsync(s_disk, 3 * ObjectBytes, VolumeInfo.SmallestObjectOrder);
            Volume volume = await store.OpenAsync(s_disk);
            await PutAsync(volume, 0, 1);
            await PutAsync(volume, 2 * ObjectBytes, 1);
            await store.CreateSnapshotAsync(s_disk with { Snapshot = "one" });
            await PutAsync(volume, 0, 2);
            await PutAsync(volume, ObjectBytes, 2);
            await store.ResizeAsync(s_disk, ObjectBytes + 100, allowShrink: true);
            await store.CreateSnapshotAsync(s_disk with { Snapshot = "two" });
            VolumeInfo back = await store.RollBackAsync(s_disk with { Snapshot = "one" });
            Assert.Equal(3 * ObjectBytes, back.Size);
            await store.RefreshAsync(volume);
            Assert.Equal(
                (1L, 0L, 1L),
                (
                    await Numbers.ReadAsync(volume, 0),
                    await Numbers.ReadAsync(volume, ObjectBytes),
                    await Numbers.ReadAsync(volume, 2 * ObjectBytes)
                )
            );
            Volume two = await store.OpenAsync(s_disk with { Snapshot = "two" });
            Assert.Equal(ObjectBytes + 100, two.Size);
            Assert.Equal((2L, 2L), (await Numbers.ReadAsync(two, 0), await Numbers.ReadAsync(two, ObjectBytes)));
            Assert.Equal(["one", "two"], (await store.ListSnapshotsAsync(s_disk)).Select(snapshot => snapshot.Name));
        });

    [Fact]
    public void ARemovedSnapshotIsNoLongerReadAndAVolumeWithSnapshotsIsNotRemoved() =>
        Run(async store =>
        {
            VolumeName name = s_disk with { Snapshot = "one" };
            await store.CreateAsync(s_disk, 2 * ObjectBytes, VolumeInfo.SmallestObjectOrder);
            Volume volume = await store.OpenAsync(s_disk);
            await PutAsync(volume, 0, 1);
            await store.CreateSnapshotAsync(name);
            Assert.Equal(
                VolumeProblem.Exists,
                (await Assert.ThrowsAsync<VolumeException>(async () => await store.CreateSnapshotAsync(name))).Problem
            );
            await PutAsync(volume, 0, 2);
            Volume snapshot = await store.OpenAsync(name);
            Assert.Equal(1, await Numbers.ReadAsync(snapshot, 0));
            VolumeException refusal = await Assert.ThrowsAsync<VolumeException>(async () =>
                await store.RemoveAsync(s_disk)
            );
            Assert.Equal(VolumeProblem.HasSnapshots, refusal.Problem);
            Assert.Contains("one", refusal.Message, StringComparison.Ordinal);
            await store.RemoveSnapshotAsync(name);

            // Who still reads it is told; zeroes would be taken for data.
            Assert.Equal(ResultCode.IoError, await snapshot.ReadAsync(0, new byte[8]));
            Assert.Equal(2, await Numbers.ReadAsync(volume, 0));
            Assert.Equal(
                VolumeProblem.NotFound,
                (await Assert.ThrowsAsync<VolumeException>(async () => await store.OpenAsync(name))).Problem
            );
            await store.RemoveAsync(s_disk);
        });

    [Fact]
    public void AnInterruptedSnapshotIsTakenAgainOrRemoved() =>
        Run(async store =>
        {
            VolumeName name = s_disk with { Snapshot = "one" };
            await store.CreateAsync(s_disk, ObjectBytes, VolumeInfo.SmallestObjectOrder);
            _authority.Fails = true;
            await Assert.ThrowsAsync<IOException>(async () => await store.CreateSnapshotAsync(name));
            Assert.Equal(SnapshotState.Creating, (await store.ListSnapshotsAsync(s_disk)).Single().State);
            await Assert.ThrowsAsync<VolumeException>(async () => await store.OpenAsync(name));
            _authority.Fails = false;
            await store.CreateSnapshotAsync(name);
            Assert.Equal(SnapshotState.Ready, (await store.ListSnapshotsAsync(s_disk)).Single().State);
            _authority.Fails = true;
            await Assert.ThrowsAsync<IOException>(async () => await store.RemoveSnapshotAsync(name));
            Assert.Equal(
                VolumeProblem.Removing,
                (await Assert.ThrowsAsync<VolumeException>(async () => await store.OpenAsync(name))).Problem
            );
            _authority.Fails = false;
            await store.RemoveSnapshotAsync(name);
            Assert.Empty(await store.ListSnapshotsAsync(s_disk));
        });

    private static async Task PutAsync(Volume volume, long offset, long number)
    {
        PageBuffer buffer = BufferPool.Shared.Rent(4096);
        buffer.Span.Clear();
        BinaryPrimitives.WriteInt64LittleEndian(buffer.Span, number);
        Assert.Equal(ResultCode.Ok, await volume.WriteAsync(offset, buffer.Slice(0, 100)));
        buffer.Release();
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
