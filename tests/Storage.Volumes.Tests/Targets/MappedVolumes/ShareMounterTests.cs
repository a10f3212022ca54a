using Storage.Cluster;
using Storage.MappedVolumes;
using Storage.MappedVolumes.Records;
using Storage.MappedVolumes.Servers;
using Storage.MappedVolumes.Shares;
using Storage.Volumes;
using Xunit;

namespace Storage.Targets.Tests.Mapping;

/// <summary>What a mounter decides and records. <c>tests/soak map share</c> has the real kernel.</summary>
public sealed class ShareMounterTests : INfsKernel, IRelays, IDisposable
{
    private static readonly ShareMountRequest s_team = new("/cluster", "pool/team", "/mnt/team");

    private readonly FakeMachine _machine = new();
    private readonly List<RelayMount> _mounts = [];
    private readonly HashSet<int> _relays = [];
    private readonly List<string> _warnings = [];
    private int _firstPortOfUsers = 1024;
    private bool _isBusy;
    private bool _isSilent;
    private string? _whyNot;

    // The shares have no records yet, as after a clone or a restore.
    public ShareMounterTests() =>
        _machine.InCluster(async world =>
        {
            var gateway = new GatewayRecord("nbd.a:1", "a", "10.0.0.1:1", "") { Portals = new(), PortalId = 1 };
            world.Cluster.Monitor.ChangeNow(change =>
                change.Configuration[GatewayRecord.KeyOf(gateway.Name)] = gateway.Encode()
            );
            foreach (string name in (string[])["team", "other"])
            {
                await new ShareCreation(world.Store).CreateAsync(
                    new("pool", name),
                    32 << 20,
                    null,
                    null,
                    null,
                    default
                );
            }
        });

    private ShareMounter Mounter =>
        new(
            new MapperOptions
            {
                UsesSystemd = false,
                Folder = MapRegistry.DefaultFolder,
                Warn = _warnings.Add,
            },
            _machine.Root,
            _machine,
            this,
            this
        )
        {
            SettleTime = TimeSpan.Zero,
            AnswerTime = TimeSpan.Zero,
        };

    public void Dispose() => _machine.Dispose();

    [Theory]
    [InlineData(1024, false)]
    [InlineData(389, false)]
    [InlineData(80, true)]
    public async Task AMountWarnsIfAnyUserCouldTakeItsRelaysPort(int firstPortOfUsers, bool warns)
    {
        _firstPortOfUsers = firstPortOfUsers;
        await MountAsync(s_team);
        Assert.Equal(warns, _warnings.Exists(text => text.Contains("port_start=389", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task EachShareKeepsAPortOfItsOwnAndAnUnmountLeavesNothing()
    {
        MountedShare team = await MountAsync(s_team);
        MountedShare other = await MountAsync(new("/cluster", "pool/other", "/mnt/other"));
        Assert.Equal((226, 227, MapState.Live), (team.Port, other.Port, team.State));
        Assert.Empty(_machine.Mapper.List());
        _machine.InCluster(world =>
            Task.FromResult(Assert.Single(ShareRecord.AllOf(world.Cluster.Monitor.Map), one => one.Volume == team.Uuid))
        );

        _relays.Clear();
        _machine.Outages = 100;
        Assert.Equal(MapState.Waiting, Mounter.Find(team.Uuid)!.State);
        Assert.Equal(team, await MountAsync(s_team));
        Assert.Equal(team, await Mounter.UnmountAsync("/mnt/team/", force: false, default));
        Assert.NotNull(await Mounter.UnmountAsync("pool/other", force: false, default));
        Assert.Null(await Mounter.UnmountAsync("pool/other", force: false, default));
        AssertClean();
    }

    [Fact]
    public async Task WhatIsRefusedLeavesNothing()
    {
        _whyNot = "no module";
        await RefusedAsync(MapProblem.NotSupported, MountAsync(s_team));
        (_whyNot, _isSilent) = (null, true);
        await RefusedAsync(MapProblem.Unreachable, MountAsync(s_team));
        AssertClean();

        _isSilent = false;
        MountedShare team = await MountAsync(s_team);
        await RefusedAsync(MapProblem.Conflict, MountAsync(s_team with { Path = "/srv" }));
        await RefusedAsync(MapProblem.Conflict, MountAsync(s_team with { IsReadOnly = true }));
        await RefusedAsync(MapProblem.Conflict, MountAsync(s_team with { Share = "pool/other" }));
        Assert.Equal(team, Assert.Single(Mounter.List()));
    }

    [Fact]
    public async Task TheRelayStaysWhileAnythingUsesTheShare()
    {
        MountedShare team = await MountAsync(s_team);
        _isBusy = true;
        await RefusedAsync(MapProblem.InUse, Mounter.UnmountAsync("pool/team", force: false, default));
        _isBusy = false;
        _mounts.Add(new("/srv/bound", team.Port));
        Assert.Contains(
            "/srv/bound",
            await RefusedAsync(MapProblem.InUse, Mounter.UnmountAsync("pool/team", force: false, default))
        );
        Assert.Single(_relays);
        _mounts.Clear();
        await Mounter.UnmountAsync("pool/team", force: false, default);
        AssertClean();
    }

    [Fact]
    public async Task APersistentMountComesBackOnceTheClusterAnswers()
    {
        MountedShare team = await MountAsync(s_team with { IsPersistent = true, IsReadOnly = true });
        Assert.Empty(await Mounter.ReleaseAllAsync(default));
        Assert.Equal(MapState.Absent, Assert.Single(Mounter.List()).State);
        Assert.Empty(await _machine.Mapper.RestoreAsync(TimeSpan.Zero, default));
        _machine.Outages = 1;
        Assert.Empty(await Mounter.RestoreAsync(TimeSpan.FromMinutes(1), default));
        Assert.Equal(team, Assert.Single(Mounter.List()));
        await Mounter.UnmountAsync("pool/team", force: false, default);
        AssertClean();
    }

    [Theory]
    [InlineData("nfs4 127.0.0.1:/ rw,vers=4.2,port=225,clientaddr=127.0.0.1,addr=127.0.0.1", 225)]
    [InlineData("nfs4 10.0.0.1:/ rw,vers=4.2,port=225,clientaddr=127.0.0.1,addr=10.0.0.1", null)]
    [InlineData("ext4 /dev/sda1 rw", null)]
    public void ATableOfMountsShowsTheRelaysPort(string end, int? port) =>
        Assert.Equal(
            new("/mnt/a b", port),
            RelayMount.Parse($@"40 1 0:50 / /mnt/a\040b rw shared:7 - {end}".Split(' '))
        );

    string? INfsKernel.WhyNotUsable() => _whyNot;

    List<RelayMount> INfsKernel.ListMounts() => _mounts;

    string? INfsKernel.Resolve(string path) => path;

    bool INfsKernel.IsUsed(int port) => _mounts.Exists(mount => mount.RelayPort == port);

    bool INfsKernel.IsFree(int port) => port != 225;

    bool INfsKernel.IsOpenToUsers(int port) => port >= _firstPortOfUsers;

    Task INfsKernel.SyncAsync() => Task.CompletedTask;

    Task INfsKernel.PingAsync(int port, CancellationToken cancellation) =>
        _isSilent ? Task.Delay(Timeout.Infinite, cancellation) : Task.CompletedTask;

    Task INfsKernel.MountAsync(MountRecord mount, bool isReadOnly)
    {
        Assert.Contains(mount.Port, _relays);
        _mounts.Add(new(mount.Path, mount.Port));
        return Task.CompletedTask;
    }

    Task<bool> INfsKernel.TryUnmountAsync(string path, bool force)
    {
        RelayMount mount = _mounts.Single(one => one.Path == path);
        Assert.Contains(mount.RelayPort!.Value, _relays);
        return Task.FromResult(!_isBusy && _mounts.Remove(mount));
    }

    ServerState IRelays.Inspect(MapFolder map) =>
        _relays.Contains(map.Record.Mount!.Port) ? new(true, true, 7) : default;

    Task IRelays.StartAsync(MapFolder map, CancellationToken cancellation) =>
        Task.FromResult(_relays.Add(map.Record.Mount!.Port));

    Task IRelays.EndAsync(MapFolder map, CancellationToken cancellation)
    {
        Assert.DoesNotContain(_mounts, mount => mount.RelayPort == map.Record.Mount!.Port);
        return Task.FromResult(_relays.Remove(map.Record.Mount!.Port));
    }

    private static async Task<string> RefusedAsync(MapProblem problem, Task call)
    {
        MapException refusal = await Assert.ThrowsAsync<MapException>(() => call);
        Assert.Equal(problem, refusal.Problem);
        return refusal.Message;
    }

    private Task<MountedShare> MountAsync(ShareMountRequest request) => Mounter.MountAsync(request, default);

    private void AssertClean()
    {
        Assert.Empty(_mounts);
        Assert.Empty(_relays);
        Assert.Empty(_machine.Files);
    }
}
