using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;

namespace Storage.Services.Tests;

/// <summary>Who may wish for which tier, and how wishes follow their volumes.</summary>
public sealed class TierWishServiceTests
{
    private const string Db = "fast/acme/db";

    private readonly VolumeWorld _world = new();
    private readonly ClusterServices _services;
    private readonly List<string> _warnings = [];
    private readonly Caller _operator;

    public TierWishServiceTests()
    {
        _services = ServiceWorld.On(_world.Store);
        _operator = Caller.Self with { Warn = _warnings.Add };
    }

    private IReadOnlyCollection<WishSubject> Subjects => _world.Cluster.Monitor.Map.TierWishes.Subjects;

    [Fact]
    public void ATenantGetsTheFastTierOnlyWhileItsNamespaceHasThatWish() =>
        _world.Run(async () =>
        {
            Caller tenant = await CreateAsync();
            Assert.Contains(
                "namespace set fast/acme",
                await FailsAsync(ErrorCode.NotPermitted, SetAsync("fast", tenant))
            );
            await FailsAsync(ErrorCode.NotPermitted, SetNamespaceAsync("fast", tenant));
            await FailsAsync(ErrorCode.NotPermitted, SetAsync("slow", await _world.AddTenantAsync("rival")));
            await FailsAsync(ErrorCode.Invalid, SetAsync("hot", tenant));
            Assert.Empty(Subjects);
            await SetAsync("slow", tenant);
            Assert.Equal("slow volume", await WishAsync(Db));

            await SetNamespaceAsync("fast", _operator);
            Assert.Contains("has one tier", Assert.Single(_warnings));
            await SetAsync("fast", tenant);
            Assert.Equal("fast namespace", await WishAsync(Db));
            await SetNamespaceAsync("auto", _operator);
            Assert.Empty(Subjects);
        });

    [Fact]
    public void AGuaranteeKeepsAVolumeFastUnlessItsOwnWishSaysOtherwiseWithAWarning() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            await SetNamespaceAsync("slow", _operator);
            await new Guarantees(_world.Store, 2).SetCapacityAsync(1000);
            await PromiseAsync(100);
            Assert.Equal("fast guarantee", await WishAsync(Db));
            await SetAsync("slow", _operator);
            Assert.Contains("is guaranteed 100 operations", _warnings[^1]);
            await PromiseAsync(200);
            Assert.Contains("is guaranteed 200 operations", _warnings[^1]);
            await SetAsync("auto", _operator);
            await PromiseAsync(0);
            Assert.Equal("slow namespace", await WishAsync(Db));

            Task PromiseAsync(long operations) =>
                _services.Qos.SetAsync(new() { Volume = Db, MinIops = operations }, _operator, default);
        });

    [Fact]
    public void AGuaranteeThatOnlyTheHeaderClaimsImpliesNoWish() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            VolumeInfo volume = await _world.Store.GetAsync(VolumeName.Parse(Db));
            await _world.Store.Wishes.RefreshAsync(volume with { GuaranteedOperations = 100 }, default);
            Assert.Empty(Subjects);
        });

    [Fact]
    public void AWishStaysThroughRenamingAndTheTrashAndDoesNotPassToClones() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            await SetAsync("fast", _operator);
            await _services.Snapshots.CreateAsync(new() { Snapshot = Db + "@s" }, _operator, default);
            await _services.Clones.CreateAsync(
                new() { Snapshot = Db + "@s", Volume = "fast/clone" },
                _operator,
                default
            );
            Assert.Equal(" ", await WishAsync("fast/clone"));
            await SetNamespaceAsync("slow", _operator);
            await _world.Store.RenameAsync(VolumeName.Parse("fast/clone"), VolumeName.Parse("fast/acme/clone"));
            Assert.Equal("slow namespace", await WishAsync("fast/acme/clone"));

            await _world.Store.RenameAsync(VolumeName.Parse(Db), VolumeName.Parse("fast/db"));
            await _services.Volumes.RemoveAsync(new() { Volume = "fast/db", WithSnapshots = true }, _operator, default);
            await _services.Wishes.ReconcileAsync(Assert.Fail, default);
            await _world.Store.Trash.RestoreAsync(Assert.Single(await _world.Store.Trash.ListTrashAsync("fast")));
            Assert.Equal("fast volume", await WishAsync("fast/db"));
        });

    [Theory]
    [InlineData("volumes rw", "fast volume")]
    [InlineData("volumes rw pool=fast namespace=acme, volumes rw pool=slow namespace=acme", " ")]
    public void AMoveTakesTheFastWishAlongOnlyForWhoMayWriteTheNewPool(string rights, string expected) =>
        _world.Run(async () =>
        {
            await CreateAsync();
            await SetAsync("fast", _operator);
            await _world.Store.Namespaces.CreateNamespaceAsync(new VolumeNamespace("slow", "acme", null, null));
            VolumeInfo source = await _world.Store.GetAsync(VolumeName.Parse(Db));
            VolumeInfo moved = await _world.Store.Mover.RelocateAsync(
                source,
                VolumeName.Parse("slow/acme/db"),
                default
            );
            Caller mover = _world.AddCaller("mover", rights);
            await _world.Store.Client.ConfirmMapAsync();
            await _services.Wishes.FollowMoveAsync(source.Place, moved, mover, default);
            await _services.Wishes.FollowMoveAsync(source.Place, moved, mover, default);
            Assert.Equal(expected, await WishAsync("slow/acme/db"));
            Assert.DoesNotContain(Subjects, subject => subject.Pool == source.PoolId);
        });

    [Fact]
    public void ARemovalThatIsKilledAfterAnyStepAndRepeatedLeavesNoWish() =>
        _world.Run(async () =>
        {
            await _world.AddTenantAsync("acme");
            await SetNamespaceAsync("slow", _operator);
            var remove = new RemoveVolumeRequest { Volume = Db, Now = true };
            for (int steps = 0; ; steps++)
            {
                await _services.Volumes.CreateAsync(new() { Volume = Db, Size = 4096 }, _operator, default);
                await SetAsync("fast", _operator);
                bool hasEnded = await _world.EndsWithinAsync(steps, store =>
                    ServiceWorld.On(store).Volumes.RemoveAsync(remove, _operator, default)
                );
                await _services.Volumes.RemoveAsync(remove, _operator, default);
                Assert.Equal(WishKind.Namespace, Assert.Single(Subjects).Kind);
                if (hasEnded)
                {
                    break;
                }
            }

            await _services.Namespaces.RemoveAsync(new() { Namespace = "fast/acme" }, _operator, default);
            Assert.Empty(Subjects);
        });

    [Fact]
    public void ReconcilingDropsTheWishesOfWhatIsGoneAndEntersMissingOnes() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            WishChange[] left =
            [
                new(new WishSubject(WishKind.Namespace, 2, "acme"), TierWish.Slow),
                new(new WishSubject(WishKind.Namespace, 2, "gone"), TierWish.Fast),
                new(new WishSubject(WishKind.Volume, 2, "00000000000000a2"), TierWish.Fast),
                new(new WishSubject(WishKind.Implied, 2, "00000000000000a4"), TierWish.Fast),
            ];
            await _world.Store.Wishes.ChangeAsync(left, default);
            Assert.Equal(" ", await WishAsync(Db));
            await _services.Wishes.ReconcileAsync(Assert.Fail, default);
            Assert.Equal("slow namespace", await WishAsync(Db));
            Assert.Equal(2, Subjects.Count);
        });

    private async Task<Caller> CreateAsync()
    {
        Caller tenant = await _world.AddTenantAsync("acme");
        await _services.Volumes.CreateAsync(new() { Volume = Db, Size = 4096 }, tenant, default);
        return tenant;
    }

    private Task<Contracts.Volume> SetAsync(string tier, Caller caller) =>
        _services.Wishes.SetOfVolumeAsync(new() { Volume = Db, Tier = tier }, caller, default);

    private Task<NamespaceTier> SetNamespaceAsync(string tier, Caller caller) =>
        _services.Wishes.SetOfNamespaceAsync(new() { Namespace = "fast/acme", Tier = tier }, caller, default);

    private async Task<string> WishAsync(string name)
    {
        Contracts.Volume volume = await _services.Volumes.GetAsync(new() { Volume = name }, _operator, default);
        return $"{volume.TierWish} {volume.TierWishSource}";
    }
}
