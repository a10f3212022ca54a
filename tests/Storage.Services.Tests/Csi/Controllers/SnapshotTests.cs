using Grpc.Core;
using Storage.Csi.Controllers;
using Storage.Csi.V1;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Csi.Tests.Controllers.TestController;

namespace Storage.Csi.Tests.Controllers;

public sealed class SnapshotTests
{
    private readonly VolumeWorld _world = new();
    private readonly TestController _csi;

    public SnapshotTests() => _csi = new(_world.Store);

    [Fact]
    public void ASnapshotOutlivesItsVolume() =>
        _world.Run(async () =>
        {
            string volume = await _csi.CreateAsync("a");
            await _csi.WriteAsync(volume, 7);
            string snapshot = await _csi.SnapshotAsync("s", volume);
            await _csi.WriteAsync(volume, 8);
            await _csi.DeleteAsync(volume);
            Assert.Equal([snapshot], await _csi.ListAsync());
            await FailsAsync(StatusCode.NotFound, _csi.SnapshotAsync("t", volume));

            CreateVolumeRequest order = Order("a", snapshot, 2 * MiB);
            order.Parameters["pool"] = "slow";
            V1.Volume restored = await _csi.CreateAsync(order);
            Assert.Equal((2 * MiB, order.VolumeContentSource), (restored.CapacityBytes, restored.ContentSource));
            await _csi.DeleteAsync(snapshot);
            Assert.Equal(restored, await _csi.CreateAsync(order));
            Assert.Equal(7, await _csi.ReadAsync(restored.VolumeId));
            await _csi.DeleteAsync(restored.VolumeId);
            Assert.Empty(await _csi.DirectoryAsync());
        });

    [Fact]
    public void ANameBelongsToOneSource() =>
        _world.Run(async () =>
        {
            (string a, string b) = (await _csi.CreateAsync("a"), await _csi.CreateAsync("b"));
            string name = new('x', 128);
            string snapshot = await _csi.SnapshotAsync(name, a);
            Assert.Equal(snapshot, await _csi.SnapshotAsync(name, a));
            await _csi.DeleteAsync(snapshot.Replace(a, b));
            await FailsAsync(StatusCode.AlreadyExists, _csi.SnapshotAsync(name, b));
            await _csi.DeleteAsync(snapshot);
            await FailsAsync(StatusCode.NotFound, _csi.Volumes.GetSnapshot(new() { SnapshotId = snapshot }, Call));
            await _csi.SnapshotAsync(name, b);
        });

    [Fact]
    public void AVolumeWithOthersSnapshotsGoesToTheTrash() =>
        _world.Run(async () =>
        {
            string volume = await _csi.CreateAsync("a");
            await _world.Store.CreateSnapshotAsync(new("pool", "a", "nightly"));
            Assert.Equal([volume], await _csi.ListAsync());
            await _csi.DeleteAsync(volume);
            await _world.Store.Trash.RestoreAsync(
                Assert.Single(await _world.Store.Trash.ListTrashAsync("pool")),
                new("pool", "a")
            );
            Assert.Equal(["nightly"], await _world.SnapshotsAsync("a"));
        });

    [Fact]
    public void ALongChainOfClonesIsFlattened() =>
        _world.Run(async () =>
        {
            string id = await _csi.CreateAsync("v0");
            await _csi.WriteAsync(id, 7);
            for (int ancestors = 1; ancestors <= VolumeCreator.MostAncestors + 1; ancestors++)
            {
                id = await _csi.CreateAsync($"v{ancestors}", id);
                await Task.Delay(TimeSpan.FromSeconds(2), _world.Store.Time);
                Assert.Equal(ancestors <= VolumeCreator.MostAncestors, (await _csi.InfoAsync(id)).IsClone);
            }

            Assert.Equal(7, await _csi.ReadAsync(id));
        });

    [Fact]
    public void AGroupSnapshotGoesAsAWhole() =>
        _world.Run(async () =>
        {
            (string a, string b) = (await _csi.CreateAsync("a"), await _csi.CreateAsync("b"));
            await _csi.WriteAsync(b, 5);
            VolumeGroupSnapshot group = await _csi.SnapshotGroupAsync("g", a, b);
            Assert.Equal(group, await _csi.SnapshotGroupAsync("g", b, a));
            await FailsAsync(StatusCode.AlreadyExists, _csi.SnapshotGroupAsync("g", a));
            Snapshot part = group.Snapshots.Single(one => one.SourceVolumeId == b);
            Assert.Equal(group.GroupSnapshotId, part.GroupSnapshotId);
            await FailsAsync(StatusCode.InvalidArgument, _csi.DeleteAsync(part.SnapshotId));
            await FailsAsync(
                StatusCode.InvalidArgument,
                _csi.DeleteAsync(
                    new VolumeGroupSnapshot { GroupSnapshotId = group.GroupSnapshotId, Snapshots = { part } }
                )
            );

            await _csi.DeleteAsync(a);
            await _csi.DeleteAsync(b);
            var get = new GetVolumeGroupSnapshotRequest { GroupSnapshotId = group.GroupSnapshotId };
            Assert.Equal(group, (await _csi.Groups.GetVolumeGroupSnapshot(get, Call)).GroupSnapshot);
            Assert.Equal(5, await _csi.ReadAsync(part.SnapshotId));
            await _csi.DeleteAsync(group);
            await FailsAsync(StatusCode.NotFound, _csi.Groups.GetVolumeGroupSnapshot(get, Call));
            Assert.Empty(await _csi.DirectoryAsync());
        });

    [Fact]
    public void RangesTellWhatWasWritten() =>
        _world.Run(async () =>
        {
            string volume = await _csi.CreateAsync("a", size: 32 * MiB);
            await _csi.WriteAsync(volume, 1);
            string first = await _csi.SnapshotAsync("first", volume);
            await _csi.WriteAsync(volume, 2, 8 * MiB);
            await _csi.WriteAsync(volume, 3, 20 * MiB);
            string second = await _csi.SnapshotAsync("second", volume);

            var allocated = new Messages<GetMetadataAllocatedResponse>();
            await _csi.Ranges.GetMetadataAllocated(new() { SnapshotId = second, MaxResults = 2 }, allocated, Call);
            Assert.Equal([2, 1], allocated.Select(message => message.BlockMetadata.Count));
            Assert.Equal(32 * MiB, allocated[0].VolumeCapacityBytes);
            Assert.Equal([8 * MiB, 20 * MiB], await ChangedAsync(first, second, 0));
            Assert.Equal([20 * MiB], await ChangedAsync(first, second, 12 * MiB));
            Assert.Empty(await ChangedAsync(first, second, 32 * MiB));
            await FailsAsync(StatusCode.OutOfRange, ChangedAsync(first, second, 33 * MiB));
            await FailsAsync(StatusCode.InvalidArgument, ChangedAsync(second, first, 0));
            await FailsAsync(StatusCode.NotFound, ChangedAsync(first + "x", second, 0));

            async Task<List<long>> ChangedAsync(string older, string newer, long offset)
            {
                var changed = new Messages<GetMetadataDeltaResponse>();
                await _csi.Ranges.GetMetadataDelta(
                    new()
                    {
                        BaseSnapshotId = older,
                        TargetSnapshotId = newer,
                        StartingOffset = offset,
                    },
                    changed,
                    Call
                );
                return [.. changed.SelectMany(message => message.BlockMetadata).Select(range => range.ByteOffset)];
            }
        });

    private sealed class Messages<T> : List<T>, IServerStreamWriter<T>
    {
        public WriteOptions? WriteOptions { get; set; }

        public Task WriteAsync(T message)
        {
            Add(message);
            return Task.CompletedTask;
        }
    }
}
