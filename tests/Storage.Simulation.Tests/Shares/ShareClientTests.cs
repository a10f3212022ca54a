using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Nfs;
using Storage.Services;
using Storage.Simulation.Shares;
using Storage.Wire;
using Xunit;
using static Storage.Shares.Tests.ShareWorld;

namespace Storage.Shares.Tests;

/// <summary>Listing and evicting a share's clients, from the service down to the server.</summary>
public sealed class ShareClientTests
{
    private const string Web7 = "Linux NFSv4.2 web7";

    private static readonly ShareGrant s_seven = Trusted with { Host = "10.0.0.7" };
    private static readonly ShareGrant s_eight = Trusted with { Host = "10.0.0.8" };

    private readonly ShareWorld _world = new();

    private ShareClientService Service =>
        new(
            new ServiceContext
            {
                Store = _world.Store,
                SharedClient = _world.Store.Client,
                Admin = () => throw new InvalidOperationException("this cluster has no admin API"),
                Name = "a command",
                CallShareServer = CallAsync,
            }
        );

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void TheListNamesMachinesTheirLocksAndWhoseLeaseHasExpired(bool usesCommonPort) =>
        _world.Run(async () =>
        {
            _world.UsesCommonPort = usesCommonPort;
            Assert.Empty((await ListAsync()).Clients);
            Assert.False(_world.Gateway.IsOpen);
            (Nfs4Mount gone, Nfs4Mount busy) = (_world.Mount(Web7, s_seven), _world.Mount("web8", s_eight));
            Assert.True(await gone.TryLockAsync(await gone.OpenAsync(await gone.MakeDirectoryAsync(null, "a"), "db")));
            await gone.OpenAsync(null, "log");
            await busy.OpenAsync(null, "log");
            var three = new Nfs3Machine(_world, Trusted with { Host = "10.0.0.3" });
            await three.MountAsync();
            _world.Gateway.Disconnect(s_seven);
            _world.Gateway.Disconnect(three.Grant);
            await _world.WaitAsync(2 * Lease, busy);

            ShareClient[] listed = [.. (await ListAsync()).Clients];

            Assert.Equal(
                [
                    ("10.0.0.7", Web7, "4.2", 2, 1, "lease expired"),
                    ("10.0.0.3", "", "3", 0, 0, "not connected"),
                    ("10.0.0.8", "web8", "4.2", 1, 0, "connected"),
                ],
                listed.Select(one =>
                    (one.Address, one.Name, one.Version, one.Opens, one.Locks, ShareClientText.StateOf(one))
                )
            );
            Assert.Equal("/a/db", Assert.Single(listed[0].LockedFiles).Path);
            Assert.InRange(listed[0].SilentSeconds, 50, 65);
            Assert.InRange(listed[2].SilentSeconds, 0, 10);

            await three.UnmountAsync();
            _world.Gateway.Disconnect(three.Grant);
            await _world.WaitAsync(TimeSpan.FromSeconds(1));
            Assert.Equal(2, (await ListAsync()).Clients.Count);
            Assert.StartsWith(
                $"share {Name}: client '{Web7}' at 10.0.0.7 has mounted it",
                _world.Gateway.Mounts[0],
                StringComparison.Ordinal
            );
            Assert.Equal($"share {Name}: 10.0.0.3 has unmounted it (NFS 3)", _world.Gateway.Mounts[^1]);
        });

    [Theory]
    [InlineData(false, "web7")]
    [InlineData(false, "10.0.0.7")]
    [InlineData(true, Web7)]
    public void AnEvictedClientLosesItsLockAlsoAtTheNextServerAndComesBack(bool usesCommonPort, string named) =>
        _world.Run(async () =>
        {
            _world.UsesCommonPort = usesCommonPort;
            (Nfs4Mount stuck, Nfs4Mount other) = (_world.Mount(Web7, s_seven), _world.Mount("web8", s_eight));
            (MountedFile held, MountedFile wanted) = (
                await stuck.OpenAsync(null, "db"),
                await other.OpenAsync(null, "db")
            );
            Assert.True(await stuck.TryLockAsync(held));

            Assert.Equal(Web7, Assert.Single((await EvictAsync(named)).Clients).Name);

            Assert.True(await other.TryLockAsync(wanted));
            await other.UnlockAsync(wanted);
            Assert.Contains($"share {Name}: an operator evicts client '{Web7}' at 10.0.0.7", _world.Gateway.Log);
            _world.FailOver();
            Assert.Equal(NfsStatus.BadStateId, await RefusalAsync(() => stuck.WriteAsync(held, 0, Pattern(1))));
            await other.WriteAsync(wanted, 0, Pattern(1));
            await WriteAllAsync(stuck, "new", Pattern(1));
        });

    [Fact]
    public void ARefusalNamesAForgottenMachineWhoseEvictionFreesTheShare() =>
        _world.Run(async () =>
        {
            _world.UsesCommonPort = true;
            await _world.Mount(Web7, s_seven).OpenAsync(null, "db");
            await _world.Mount("web8", s_eight).OpenAsync(null, "db");
            await _world.WaitAsync(TimeSpan.FromMinutes(5));

            VolumeException refusal = await Assert.ThrowsAsync<VolumeException>(() =>
                _world.Store.RemoveAsync(Name).AsTask()
            );
            Assert.Contains("clients 10.0.0.7, 10.0.0.8 through", refusal.Message, StringComparison.Ordinal);
            Assert.Contains($"'storage share evict {Name} CLIENT'", refusal.Message, StringComparison.Ordinal);
            Assert.False((await _world.Store.GetAsync(Name)).Openers.HaveSeveralWriters);

            await EvictAsync("web7");
            await EvictAsync("web8");
            for (int second = 0; second < 6; second++)
            {
                await _world.WaitAsync(TimeSpan.FromSeconds(1));
                Assert.Empty((await ListAsync()).Clients);
            }

            await _world.Store.RemoveAsync(Name);
        });

    [Fact]
    public void AnEvictionEndsTheConnectionsOfAMachineOfNfs3() =>
        _world.Run(async () =>
        {
            _world.UsesCommonPort = true;
            await new Nfs3Machine(_world, s_seven).MountAsync();
            Assert.True(Assert.Single((await EvictAsync("10.0.0.7")).Clients).Connected);
            Assert.Empty((await ListAsync()).Clients);
        });

    [Fact]
    public void AnEvictionEndsNobodyUnlessItFitsOneClientAndIsConfirmed() =>
        _world.Run(async () =>
        {
            await _world.Mount(Web7, s_seven).OpenAsync(null, "db");
            await _world.Mount("10.0.0.8", s_seven).OpenAsync(null, "db");
            await _world.Mount("web8", s_eight).OpenAsync(null, "db");
            Caller cautious = Caller.Self with { Announce = outage => throw new TimeoutException(outage.Effects[0]) };

            await FailsAsync(ErrorCode.Invalid, EvictAsync("10.0.0.7"));
            await FailsAsync(ErrorCode.Invalid, EvictAsync(""));
            await FailsAsync(ErrorCode.NotFound, EvictAsync("web"));
            Assert.Matches(
                "on 10.0.0.7 .*web7.* lose their open files .1.",
                (await Assert.ThrowsAsync<TimeoutException>(() => EvictAsync("web7", cautious))).Message
            );
            Assert.Equal(3, (await ListAsync()).Clients.Count);

            Assert.Equal("web8", Assert.Single((await EvictAsync("10.0.0.8")).Clients).Name);
            await EvictAsync((await ListAsync()).Clients.Single(one => one.Name == Web7).Id);
            Assert.Equal("10.0.0.8", (await ListAsync()).Clients.Single(one => one.Opens > 0).Name);
        });

    [Fact]
    public void OnlyWhoMayReadTheShareSeesItsClientsAndOnlyWhoMayWriteItEvicts() =>
        _world.Run(async () =>
        {
            await _world.Mount(Web7, s_seven).OpenAsync(null, "db");
            (Caller reader, Caller tenant) = (
                AddCaller("reader", $"volumes r pool={Name.Pool}"),
                AddCaller("acme", $"volumes rw pool={Name.Pool} namespace=acme")
            );

            Assert.Single((await ListAsync(reader)).Clients);
            await FailsAsync(ErrorCode.NotPermitted, EvictAsync("web7", reader));
            await FailsAsync(ErrorCode.NotPermitted, ListAsync(tenant));
            await FailsAsync(ErrorCode.NotPermitted, EvictAsync("web7", tenant));

            // The server itself refuses a client of NFS, and a relay whose identity may only read.
            byte[] eviction = OperatorCalls.Evict([(await ListAsync()).Clients[0].Id]);
            foreach (
                (byte[] call, ShareGrant grant) in ((byte[], ShareGrant)[])
                    [
                        (OperatorCalls.List(false), s_seven),
                        (eviction, s_seven),
                        (eviction, s_eight with { IsOfOperator = true, IsReadOnly = true }),
                    ]
            )
            {
                byte[] reply = await _world.CallAsync(call, grant);
                Assert.Throws<MalformedDataException>(() => OperatorCalls.ReadEviction(reply));
            }

            Assert.Equal(1, Assert.Single((await ListAsync()).Clients).Opens);
        });

    [Fact]
    public void TheOpensInARemovedSnapshotEndAndOthersStay() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount(Web7, s_seven);
            await mount.OpenAsync(null, "f");
            string[] names = ["goes", "stays"];
            foreach (string name in names)
            {
                await _world.Store.CreateSnapshotAsync(Name with { Snapshot = name });
            }

            byte[] snapshots = await mount.LookUpAsync(null, ".snapshots");
            foreach (string name in names)
            {
                await mount.OpenAsync(await mount.LookUpAsync(snapshots, name), "f", creates: false, access: 1);
            }

            Assert.Equal(3, Assert.Single((await ListAsync()).Clients).Opens);
            await _world.Store.RemoveSnapshotAsync(Name with { Snapshot = "goes" });
            await _world.WaitAsync(TimeSpan.FromSeconds(1));
            Assert.Single(await mount.ListAsync(snapshots));
            await _world.WaitAsync(TimeSpan.FromSeconds(1));
            Assert.Equal(2, Assert.Single((await ListAsync()).Clients).Opens);
        });

    [Fact]
    public void AGatewayThatDoesNotAnswerIsNamedWithTheMachinesThatItHad() =>
        _world.Run(async () =>
        {
            await _world.Mount(Web7, s_seven).OpenAsync(null, "db");
            await _world.WaitAsync(TimeSpan.FromSeconds(1));
            _world.Gateway.IsCutOff = true;
            Assert.Matches("gateway 1 .* no answer.*10.0.0.7", await FailsAsync(ErrorCode.Unavailable, ListAsync()));
        });

    [Fact]
    public void AMachineThatMountsAllTheTimeDoesNotFillTheLog() =>
        _world.Run(async () =>
        {
            var machine = new Nfs3Machine(_world, s_seven);
            for (int i = 0; i < 100; i++)
            {
                await machine.MountAsync();
                await machine.UnmountAsync();
            }

            await _world.WaitAsync(TimeSpan.FromSeconds(61));
            Assert.Equal(30, _world.Gateway.Mounts.Count);
            Assert.Equal([$"share {Name}: 170 further mounts and unmounts are not logged"], _world.Gateway.Log);
        });

    private static async Task<string> FailsAsync(ErrorCode code, Task call)
    {
        Exception failure = await Assert.ThrowsAnyAsync<Exception>(() => call);
        Assert.True(ServiceException.CodeOf(failure) == code, $"expected {code}, but got {failure}");
        return failure.Message;
    }

    private Caller AddCaller(string name, string capabilities)
    {
        ClusterSecurity before = _world.Volumes.Cluster.Monitor.Map.Security;
        ClusterSecurity after = before.With(new Entity(name, Capabilities.Parse(capabilities), ["key"]));
        _world.Volumes.Cluster.Monitor.ChangeNow(increment => increment.Security = after.ChangesSince(before));
        return new Caller(new Principal(name, "key"));
    }

    private Task<ShareClientList> ListAsync(Caller? caller = null) =>
        Service.ListAsync(new() { Volume = $"{Name}" }, caller ?? Caller.Self, default);

    private Task<ShareClientList> EvictAsync(string client, Caller? caller = null) =>
        Service.EvictAsync(
            new()
            {
                Volume = $"{Name}",
                Client = client,
                MustExist = true,
            },
            caller ?? Caller.Self,
            default
        );

    private async Task<byte[]> CallAsync(string holder, RelayRequest request, byte[] call, CancellationToken _)
    {
        var link = new TestLink(_world.Gateway.Reach(holder) ?? throw new IOException("it is silent"), request);
        using var reply = new XdrWriter();
        await link.CallAsync(Rent(call), reply);
        link.Close();
        return reply.ToArray();
    }
}
