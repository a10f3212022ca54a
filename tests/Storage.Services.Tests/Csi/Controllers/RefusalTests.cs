using Grpc.Core;
using Storage.Block;
using Storage.Csi.V1;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Csi.Tests.Controllers.TestController;
using VolumeGroupSnapshot = Storage.Csi.V1.VolumeGroupSnapshot;

namespace Storage.Csi.Tests.Controllers;

/// <summary>Calls that could succeed, but would give or destroy something else than their callers mean.</summary>
public sealed class RefusalTests
{
    private readonly VolumeWorld _world = new();
    private readonly TestController _csi;

    public RefusalTests() => _csi = new(_world.Store);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Length", "long")]
    public void ACloneNeedsThePassphraseOfItsSource(bool ofSnapshot) =>
        _world.Run(async () =>
        {
            string volume = (await CreateAsync("a", null, "right")).VolumeId;
            string source = ofSnapshot ? await _csi.SnapshotAsync("s", volume) : volume;
            List<string> before = await _csi.DirectoryAsync();
            Assert.Contains(
                "does not open",
                await FailsAsync(StatusCode.InvalidArgument, CreateAsync("b", source, "x"))
            );
            await FailsAsync(StatusCode.InvalidArgument, CreateAsync("b", source, ""));
            Assert.Equal(before, await _csi.DirectoryAsync());
            Assert.Equal(ofSnapshot ? 1 : 0, (await _world.Store.GetAsync(new("pool", "a"))).Snapshots.All.Count);
            await CreateAsync("b", source, "right");

            Task<V1.Volume> CreateAsync(string name, string? of, string passphrase)
            {
                CreateVolumeRequest order = Order(name, of);
                (order.Parameters["encrypted"], order.Secrets["passphrase"]) = ("true", passphrase);
                return _csi.CreateAsync(order);
            }
        });

    [Fact]
    public void ACloneNeedsTheFileSystemOfItsSource() =>
        _world.Run(async () =>
        {
            string xfs = (await MountedAsync("a", null, "xfs")).VolumeId;
            Assert.Contains("is xfs", await FailsAsync(StatusCode.InvalidArgument, MountedAsync("b", xfs, "ext4")));
            await _csi.CreateAsync("raw", xfs);

            // A class that names no file system passes the source's on.
            V1.Volume any = await MountedAsync("b", xfs, "");
            Assert.Equal("xfs", any.VolumeContext["fsType"]);
            await FailsAsync(StatusCode.InvalidArgument, MountedAsync("c", any.VolumeId, "ext4"));
        });

    [Theory]
    [InlineData(0, 0x42534658, "xfs", "ext4")]
    [InlineData(1080, 0xEF53, "ext4", "xfs")]
    public void TheFileSystemOfARawSourceIsFoundInItsBytes(long offset, long magic, string has, string other) =>
        _world.Run(async () =>
        {
            string raw = await _csi.CreateAsync("a");
            await _csi.WriteAsync(raw, magic, offset);
            await FailsAsync(StatusCode.InvalidArgument, MountedAsync("b", raw, other));
            await MountedAsync("b", raw, has);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void RepeatingAGroupSnapshotThatIsNoLongerWholeKeepsWhatIsLeft(bool losesItsGroup) =>
        _world.Run(async () =>
        {
            (string a, string b) = (await _csi.CreateAsync("a"), await _csi.CreateAsync("b"));
            await _csi.WriteAsync(b, 5);
            VolumeGroupSnapshot group = await _csi.SnapshotGroupAsync("g", a, b);
            string name = group.GroupSnapshotId;
            await (
                losesItsGroup
                    ? _csi.Services.Groups.RemoveAsync(
                        new() { Group = $"pool/{VolumeGroup.OfOneSnapshot}{name}" },
                        Services.Caller.Self,
                        default
                    )
                    : (Task)_world.Store.RemoveSnapshotAsync(new("pool", "a", name)).AsTask()
            );

            await FailsAsync(StatusCode.AlreadyExists, _csi.SnapshotGroupAsync("g", a, b));
            Assert.Equal(5, await _csi.ReadAsync($"{b}@{name}"));
            await _csi.DeleteAsync(group);
            await _csi.SnapshotGroupAsync("g", a, b);
        });

    [Fact]
    public void AVolumeAtItsLimitOfSnapshotsIsAnExhaustedResource() =>
        _world.Run(async () =>
        {
            string a = await _csi.CreateAsync("a");
            VolumeName name = new("pool", "a");
            await _world.Store.CreateSnapshotAsync(name with { Snapshot = "own" });
            await _world.Store.Headers.ChangeHeaderAsync(
                name,
                info =>
                    info with
                    {
                        Snapshots = new(
                            VolumeSnapshots.Most,
                            [
                                .. from number in Enumerable.Range(1, VolumeSnapshots.Most)
                                select info.Snapshots.All[0] with
                                {
                                    Id = (ulong)number,
                                    Name = $"own{number}",
                                },
                            ]
                        ),
                    },
                default
            );

            await FailsAsync(StatusCode.ResourceExhausted, _csi.SnapshotAsync("s", a));
            await FailsAsync(StatusCode.ResourceExhausted, _csi.SnapshotGroupAsync("g", a));
            await FailsAsync(StatusCode.ResourceExhausted, _csi.CreateAsync("clone", a));
            Assert.Equal(["a"], await _csi.DirectoryAsync());
        });

    [Theory]
    [InlineData(Cluster.ProtectedPools.S3Application)]
    [InlineData(Cluster.PoolInfo.MirrorApplication)]
    public void AClassCannotNameAPoolOfSomethingElse(string application) =>
        _world.Run(async () =>
        {
            Cluster.PoolInfo pool = _world.Cluster.Monitor.Map.FindPool("slow")!;
            _world.Cluster.Monitor.ChangeNow(increment => increment.Pools.Add(pool with { Application = application }));
            await _world.Store.Client.WaitForMapAsync(_world.Cluster.Monitor.Map.Epoch, default);
            CreateVolumeRequest order = Order("a");
            order.Parameters["pool"] = "slow";
            Assert.Contains("not for volumes", await FailsAsync(StatusCode.InvalidArgument, _csi.CreateAsync(order)));
            Assert.Empty(await _csi.DirectoryAsync(pool.Id));
        });

    private Task<V1.Volume> MountedAsync(string name, string? source, string type)
    {
        CreateVolumeRequest order = Order(name, source);
        order.VolumeCapabilities[0] = Mounted(type);
        return _csi.CreateAsync(order);
    }
}
