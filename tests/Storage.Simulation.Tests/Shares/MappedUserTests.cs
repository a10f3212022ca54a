using System.Net;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Nfs;
using Storage.Simulation.Shares;
using Xunit;
using static Storage.Shares.Tests.ShareWorld;

namespace Storage.Shares.Tests;

/// <summary>Rules that map users, or have their groups looked up.</summary>
public sealed class MappedUserTests
{
    private const uint Staff = 5000;
    private const string Address = "10.0.0.7";

    private static readonly ShareUsers s_lookedUp = ShareUsers.Usual with { LooksUpGroups = true };

    private readonly ShareWorld _world = new();

    [Theory]
    [InlineData(false, true)]
    [InlineData(false, false)]
    [InlineData(true, true)]
    [InlineData(true, false)]
    public void RootOrEverybodyBecomesTheRulesAnonymousUser(bool usesCommonPort, bool squashesAll) =>
        _world.Run(async () =>
        {
            _world.UsesCommonPort = usesCommonPort;
            Nfs3Machine machine = await AdmitAsync(new(squashesAll, 70, 80, false), allowsRoot: false);

            (_, uint user, uint group) = await machine.MakeDirectoryAsync("of root", 0);
            Assert.Equal((70u, 80u), (user, group));
            (_, user, group) = await machine.MakeDirectoryAsync("of a user", 1000);
            Assert.Equal(squashesAll ? (70u, 80u) : (1000u, 1000u), (user, group));
        });

    [Fact]
    public void ASquashedUserKeepsNoGroup() =>
        _world.Run(async () =>
        {
            Nfs3Machine machine = await AdmitAsync(ShareUsers.Usual);
            byte[] staff = (await machine.MakeDirectoryAsync("staff", 0, 0b000_111_000, Staff)).Handle;
            Assert.Equal(NfsStatus.NoEntry, await machine.EnterAsync(staff, 1000, Staff));

            machine = await AdmitAsync(ShareUsers.Usual with { SquashesAll = true });
            Assert.Equal(NfsStatus.Access, await machine.EnterAsync(staff, 1000, Staff));
        });

    [Fact]
    public void ARepeatedCallIsKnownAlsoAfterItsRuleHasChanged() =>
        _world.Run(async () =>
        {
            Nfs3Machine machine = await AdmitAsync(ShareUsers.Usual);
            byte[] made = (await machine.MakeDirectoryAsync("once", 1000)).Handle;

            machine.Grant = (await AdmitAsync(new(true, 70, 80, false))).Grant;
            machine.LastCall--;

            Assert.Equal(made, (await machine.MakeDirectoryAsync("once", 1000)).Handle);
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void LookedUpGroupsCountInPlaceOfThoseInTheCall(bool usesCommonPort) =>
        _world.Run(async () =>
        {
            _world.UsesCommonPort = usesCommonPort;
            (int asked, bool isMember) = (0, true);
            _world.NameService = user =>
            {
                asked++;
                return Task.FromResult<uint[]>(
                    user == 1000 && isMember ? [.. Enumerable.Range(1, 40).Select(id => (uint)id), Staff] : []
                );
            };
            Nfs3Machine machine = await AdmitAsync(s_lookedUp);
            byte[] staff = (await machine.MakeDirectoryAsync("staff", 0, 0b000_111_000, Staff)).Handle;
            Nfs4Mount four = _world.Mount("web7", machine.Grant);
            four.Connection.User = 1000;

            Assert.Equal(NfsStatus.NoEntry, await machine.EnterAsync(staff, 1000));
            await four.OpenAsync(staff, "notes");
            Assert.Equal(NfsStatus.Access, await machine.EnterAsync(staff, 1001, Staff));
            Assert.Equal(2, asked);

            isMember = false;
            await _world.WaitAsync(TimeSpan.FromSeconds(61), four);
            Assert.Equal(NfsStatus.Access, await machine.EnterAsync(staff, 1000, Staff));
        });

    [Fact]
    public void ALookedUpGroupOfRootIsSquashed() =>
        _world.Run(async () =>
        {
            _world.NameService = _ => Task.FromResult<uint[]>([0]);
            Nfs3Machine machine = await AdmitAsync(s_lookedUp);
            byte[] wheel = (await machine.MakeDirectoryAsync("wheel", 0, 0b000_111_000, 0)).Handle;
            Assert.Equal(NfsStatus.NoEntry, await machine.EnterAsync(wheel, 1000));

            machine = await AdmitAsync(s_lookedUp, allowsRoot: false);
            Assert.Equal(NfsStatus.Access, await machine.EnterAsync(wheel, 1000));
        });

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public void WithoutAnAnswerAUsersCallsWaitAndOthersGoOn(bool usesCommonPort, bool hangs) =>
        _world.Run(async () =>
        {
            _world.UsesCommonPort = usesCommonPort;
            var answer = new TaskCompletionSource<uint[]>();
            int asked = 0;
            _world.NameService = _ =>
            {
                asked++;
                return hangs || answer.Task.IsCompleted ? answer.Task : throw new IOException("the directory is down");
            };
            Nfs3Machine machine = await AdmitAsync(s_lookedUp);

            // This mode lets in everybody but the group, so a user without groups would get too much.
            byte[] closed = (await machine.MakeDirectoryAsync("closed", 0, 0b111_000_111, Staff)).Handle;
            Nfs4Mount four = _world.Mount("web7", machine.Grant);
            await four.RenewAsync();
            four.Connection.User = 1000;
            long began = _world.Time.GetTimestamp();
            Assert.Equal(NfsStatus.Delay, await machine.EnterAsync(closed, 1000));
            Assert.InRange(_world.Time.GetElapsedTime(began).TotalSeconds, 0, 2.1);
            Task<NfsStatus> waiting = RefusalAsync(() => four.OpenAsync(closed, "f"));
            await _world.WaitAsync(TimeSpan.FromSeconds(10));

            Assert.False(waiting.IsCompleted);
            Assert.InRange(asked, 1, hangs ? 1 : 12);
            Assert.Equal(NfsStatus.NoEntry, await machine.EnterAsync(closed, 0));
            Assert.Contains(
                "name service",
                _world.Gateway.Problems.Summarize(_ => true).Unserved,
                StringComparison.Ordinal
            );
            answer.SetResult([Staff]);
            Assert.Equal(NfsStatus.Access, await waiting);
        });

    [Fact]
    public void ARelaysRequestKeepsItsOldBytesUnlessItMapsUsers()
    {
        var plain = new RelayRequest(Guid.Empty, "a", IsReadOnly: true, AllowsRoot: true);
        Assert.Equal([.. new byte[16], 3, 0, (byte)'a'], plain.Encode());
        RelayRequest mapped = plain with { Users = new(true, 7, ShareUsers.HighestId, true), IsOfOperator = true };
        Assert.Equal(mapped, RelayRequest.TryDecode(mapped.Encode()));
        Assert.All(Enumerable.Range(0, mapped.Encode().Length), length =>
            Assert.Null(RelayRequest.TryDecode(mapped.Encode().AsSpan(0, length)))
        );
    }

    // The grant takes the way of a relayed client.
    private async Task<Nfs3Machine> AdmitAsync(ShareUsers users, bool allowsRoot = true)
    {
        ShareRule rule = new(IPNetwork.Parse($"{Address}/32"), false, allowsRoot) { Users = users };
        await _world.Store.Shares.ServeAsync(await _world.Store.GetAsync(Name), 0, _ => [rule], default);
        RelayRequest request = RelayRequest.ByRules(
            _world.Store.Client.Map!,
            _world.Uuid,
            IPAddress.Parse(Address),
            Address
        )!;
        var machine = new Nfs3Machine(_world, ShareGrant.Of(RelayRequest.TryDecode(request.Encode())!));
        await machine.MountAsync();
        return machine;
    }
}
