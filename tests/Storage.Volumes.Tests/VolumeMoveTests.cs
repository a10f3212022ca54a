using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>Volumes to another pool, on real OSDs in virtual time.</summary>
public sealed class VolumeMoveTests
{
    private const int ObjectBytes = 1 << VolumeInfo.SmallestObjectOrder;
    private const int Size = 4 * ObjectBytes;
    private const long Fast = 2;
    private static readonly VolumeName s_disk = new("pool", "disk");
    private static readonly VolumeName s_moved = new("fast", "disk");

    private readonly OsdCluster _cluster = VolumeClusters.Create(pgCount: 4);
    private readonly Random _random = new(5);
    private readonly ClusterAuthority _authority;
    private ulong _clients = 100;

    public VolumeMoveTests()
    {
        _cluster.Monitor.ChangeNow(increment =>
            increment.Pools.Add(
                new PoolInfo
                {
                    Id = Fast,
                    Name = "fast",
                    Size = 3,
                    MinSize = 2,
                    PgCount = 4,
                    Created = increment.Epoch,
                }
            )
        );
        _authority = new ClusterAuthority(_cluster);
        _cluster.WaitClean();
    }

    /// <summary>Stopped after each step: a guest that comes then finds all that it wrote, wherever the volume is, and
    /// so it does when the move was repeated.</summary>
    [Fact]
    [Sweep]
    public void AMoveThatWasInterruptedAnywhereCanBeRepeatedAndLosesNothing() =>
        Run(async () =>
        {
            bool ended = false;
            int ledOn = 0;
            int stride = Effort.Stride(3);
            for (int steps = 0; !ended; steps += stride)
            {
                VolumeStore store = NewStore();
                await store.CreateAsync(s_disk, Size, VolumeInfo.SmallestObjectOrder);
                await store.Metadata.SetMetadataAsync(s_disk, "owner", "alice");
                await WriteAsync(store, s_disk, 0, 1);
                await WriteAsync(store, s_disk, (2 * ObjectBytes) + 5000, 2);
                try
                {
                    await NewStore(steps).Mover.MoveAsync(s_disk, s_moved);
                    ended = true;
                }
                catch (ObjectDisposedException)
                {
                    // The command was killed.
                }

                long later = await TryWriteAsync(store, (2 * ObjectBytes) + 5100) ? 3 : 0;
                VolumeInfo info = await store.Mover.MoveAsync(s_disk, s_moved);
                Assert.Equal((s_moved, Size), (info.Name, info.Size));
                Assert.Null(info.Parent);
                foreach (VolumeName name in (VolumeName[])[s_disk, s_moved])
                {
                    Assert.Equal(
                        (1, 2, later, 0),
                        (
                            await ReadAsync(store, name, 0),
                            await ReadAsync(store, name, (2 * ObjectBytes) + 5000),
                            await ReadAsync(store, name, (2 * ObjectBytes) + 5100),
                            await ReadAsync(store, name, ObjectBytes)
                        )
                    );
                }

                Assert.Equal("alice", Assert.Single(await store.Metadata.ListMetadataAsync(s_moved)).Value);
                await foreach (ObjectId id in _cluster.Client.EnumerateObjectsAsync(OsdCluster.Pool))
                {
                    Assert.False(id.Name.StartsWith("volume_data", StringComparison.Ordinal), id.ToString());
                }

                ledOn += later > 0 ? 1 : 0;
                await store.RemoveAsync(s_disk);
                Assert.Equal(1, await ReadAsync(store, s_moved, 0));
                await store.RemoveAsync(s_moved);
            }

            Assert.True(ledOn > 10 / stride, $"only {ledOn} times a guest could write in between");
        });

    [Fact]
    public void WhoHadItOpenBeforeWritesNothingToWhatIsLeft() =>
        Run(async () =>
        {
            VolumeStore store = NewStore();
            await store.CreateAsync(s_disk, Size, VolumeInfo.SmallestObjectOrder);
            Volume old = await NewStore().OpenAsync(s_disk);
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(old, 0, 1));
            await store.Mover.MoveAsync(s_disk, s_moved);
            Assert.NotEqual(ResultCode.Ok, await Numbers.WriteAsync(old, 0, 2));
            Assert.Equal(1, await ReadAsync(store, s_disk, 0));
        });

    [Fact]
    public void ACloneOfItsOwnParentMovesToo() =>
        Run(async () =>
        {
            VolumeStore store = NewStore();
            await store.CreateAsync(s_disk, Size, VolumeInfo.SmallestObjectOrder);
            await WriteAsync(store, s_disk, 0, 1);
            VolumeName snapshot = s_disk with { Snapshot = "golden" };
            await store.CreateSnapshotAsync(snapshot);
            VolumeName clone = s_disk with { Name = "clone" };
            await store.Clones.CloneAsync(snapshot, clone);
            await WriteAsync(store, clone, ObjectBytes, 2);
            Assert.Equal(
                VolumeProblem.HasSnapshots,
                (
                    await Assert.ThrowsAsync<VolumeException>(async () => await store.Mover.MoveAsync(s_disk, s_moved))
                ).Problem
            );
            await store.Mover.MoveAsync(clone, s_moved);
            Assert.Equal((1, 2), (await ReadAsync(store, clone, 0), await ReadAsync(store, clone, ObjectBytes)));
            Assert.Empty(await store.Clones.ListClonesAsync(s_disk));
            await store.RemoveSnapshotAsync(snapshot);
            await store.RemoveAsync(s_disk);
            Assert.Equal(1, await ReadAsync(store, s_moved, 0));
        });

    [Fact]
    public void ACopyHasAllSnapshots() =>
        Run(async () =>
        {
            VolumeStore store = NewStore();
            await store.CreateAsync(s_disk, Size, VolumeInfo.SmallestObjectOrder);
            for (int i = 1; i < 4; i++)
            {
                await WriteAsync(store, s_disk, i * 5000, i);
                await store.CreateSnapshotAsync(s_disk with { Snapshot = $"s{i}" });
            }

            await (await store.OpenAsync(s_disk)).DiscardAsync(0, 2 * 5000 + 4096);
            await store.CopyAsync(s_disk, s_moved, withSnapshots: true);
            Assert.Equal(
                ["s1", "s2", "s3"],
                (await store.ListSnapshotsAsync(s_moved)).Select(snapshot => snapshot.Name)
            );
            Assert.Equal(3, (await store.ListSnapshotsAsync(s_disk)).Count);
            foreach (string? snapshot in (string?[])["s1", "s2", "s3", null])
            {
                Assert.Equal(
                    await AllAsync(store, s_disk with { Snapshot = snapshot }),
                    await AllAsync(store, s_moved with { Snapshot = snapshot })
                );
            }
        });

    private async Task<bool> TryWriteAsync(VolumeStore store, long offset)
    {
        try
        {
            await WriteAsync(store, s_disk, offset, 3);
            return true;
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Interrupted)
        {
            return false; // it has no name yet in its new place
        }
    }

    private static async Task WriteAsync(VolumeStore store, VolumeName name, long offset, long number) =>
        Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(await store.OpenAsync(name), offset, number));

    private static async Task<long> ReadAsync(VolumeStore store, VolumeName name, long offset) =>
        await Numbers.ReadAsync(await store.OpenAsync(name), offset);

    private static async Task<byte[]> AllAsync(VolumeStore store, VolumeName name)
    {
        var content = new byte[Size];
        Assert.Equal(ResultCode.Ok, await (await store.OpenAsync(name)).ReadAsync(0, content));
        return content;
    }

    // Each as if in a process of its own.
    private VolumeStore NewStore(int steps = int.MaxValue)
    {
        var client = new MortalClient(_cluster.NewClient(++_clients), _authority, steps);
        return new VolumeStore(client, _cluster.Loop.TimeProvider, _random, client)
        {
            LockTimes = new VolumeLockTimes { Patience = TimeSpan.FromSeconds(2), Renewal = TimeSpan.FromSeconds(0.5) },
        };
    }

    private void Run(Func<Task> test) => _cluster.Loop.Run(test, TimeSpan.FromHours(1));
}
