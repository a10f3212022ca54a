using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>What the monitors do for an identity that has only a namespace of volumes.</summary>
public sealed class NamespaceRightsTests
{
    private const long Pool = 1;
    private readonly CoreHarness _core = new(osds: 3, hosts: 3);
    private readonly ulong _own;
    private readonly ulong _other;

    public NamespaceRightsTests()
    {
        Do(
            new PoolCreateRequest
            {
                Name = "vms",
                Application = "block",
                Confirmed = true,
            }
        );
        (_own, _other) = (VolumeIn("acme"), VolumeIn("rival"));
    }

    [Fact]
    public void ANamespaceKeepsItsTagUntilItsPoolIsRemoved()
    {
        Assert.Equal(_own, VolumeIn("acme"));
        Assert.NotEqual(_own, _other);
        Assert.True(May(new NamespaceTagCreateRequest { PoolId = Pool, Namespace = "acme" }));
        Assert.False(May(new NamespaceTagCreateRequest { PoolId = Pool, Namespace = "third" }));
        string key = VolumeTenants.TagKey(Pool, "acme");
        var unset = new ConfigSetRequest { Section = "volumes", Key = key["volumes/".Length..] };
        Assert.Throws<RefusedException>(() => _core.Admin("ConfigSet", unset));
        Snapshot(_own);
        Do(new VolumeReleaseRequest { PoolId = Pool, Volume = _own });
        Do(
            new PoolRemoveRequest
            {
                Name = "vms",
                Confirmed = true,
                Now = true,
            }
        );
        Assert.DoesNotContain(_core.Map.Configuration.Keys, name =>
            name.StartsWith("volumes/", StringComparison.Ordinal)
        );
    }

    [Fact]
    public void ATenantMaySendItsOwnVolumesToTheSlowTierAndClaimsNoFastOne()
    {
        Assert.True(May(Wish("volume", _own, "slow")));
        Assert.True(May(Wish("volume", _own, "auto")));
        Assert.True(May(Wish("implied", _own, "auto")));
        Assert.False(May(Wish("volume", _own, "fast")));
        Assert.False(May(Wish("implied", _own, "fast")));
        Assert.False(May(Wish("volume", _other, "auto")));
        Assert.False(May(Wish("namespace", _own, "auto")));
        Assert.False(May(Wish("bucket", _own, "slow")));
        _core.Change(draft =>
        {
            for (ulong i = 1; i <= TierWishes.MostOfTenant; i++)
            {
                draft.SetConfiguration(
                    new WishSubject(WishKind.Volume, Pool, VolumeObjects.IdOf(_own + i)).Key,
                    "slow"
                );
            }
        });
        Assert.False(May(Wish("volume", _own, "slow")));
        Assert.True(May(Wish("volume", _own + 1, "slow")));

        static TierWishSetRequest Wish(string kind, ulong volume, string wish) =>
            new()
            {
                PoolId = Pool,
                Wishes =
                {
                    new TierWishEntry
                    {
                        Kind = kind,
                        Name = VolumeObjects.IdOf(volume),
                        Wish = wish,
                    },
                },
            };
    }

    [Fact]
    public void NoTagIsGivenWhileOlderOsdsMayRun()
    {
        var older = new CoreHarness(level: FormatLevel.Sites);
        var request = new NamespaceTagCreateRequest { PoolId = Pool, Namespace = "acme" };
        Assert.Equal(RefusalReason.NotAllowedNow, older.Admin("NamespaceTagCreate", request).Refusal.Reason);
    }

    [Fact]
    public void ATenantRemovesOnlyTheSnapshotsThatItHasTaken()
    {
        Assert.True(May(new PoolSnapshotCreateRequest { PoolId = Pool, RequestId = _own + 1 }));
        Assert.False(May(new PoolSnapshotCreateRequest { PoolId = Pool, RequestId = _other + 1 }));
        Assert.False(May(new PoolSnapshotCreateRequest { PoolId = Pool, RequestId = 1 }));
        ulong own = Snapshot(_own + 1);
        Assert.False(May(Removal(_own, own, Snapshot(1))));
        Assert.False(May(Removal(_own, Snapshot(_other + 1))));
        Assert.False(May(Removal(_other, own)));
        Assert.False(May(new PoolSnapshotRemoveRequest { PoolId = Pool, Snapshots = { own } }));
        Assert.True(May(Removal(_own, own)));
        Do(Removal(_own, own));
        Assert.Empty(VolumeTenants.SnapshotsOf(_core.Map, VolumeTenants.TagOf(_own)));
        Assert.True(May(Removal(_own, own)));
    }

    [Fact]
    public void ATenantHasNoSayOverAVolumeThatWasReleased()
    {
        ulong snapshot = Snapshot(_own + 1);
        var publish = new PoolSnapshotPublishRequest { PoolId = Pool, Volumes = { _own } };
        Assert.True(May(publish));
        Assert.False(May(new PoolSnapshotPublishRequest { PoolId = Pool }));
        Assert.False(May(new PoolSnapshotPublishRequest { PoolId = Pool, Volumes = { _own, _other } }));
        Do(
            new VolumeReleaseRequest
            {
                PoolId = Pool,
                Volume = _own,
                Snapshots = { snapshot },
            }
        );
        Assert.False(May(publish));
        Assert.False(May(Removal(_own + 2, snapshot)));
        Assert.False(
            May(
                new VolumeReleaseRequest
                {
                    PoolId = Pool,
                    Volume = _own,
                    IsRemoved = true,
                }
            )
        );
    }

    [Fact]
    public void ATenantFencesOnlyItsOwnLockOwnersAndOnlySoMany()
    {
        Assert.True(May(Fence(_own + 1)));
        Assert.False(May(Fence(_other + 1)));
        Assert.False(May(Fence(1)));
        Assert.False(May(Fence(_own + 1, BlocklistKind.Client)));
        Assert.False(May(Fence(_own + 1, seconds: uint.MaxValue)));
        _core.Change(draft =>
        {
            for (ulong owner = 1; owner <= NamespaceRights.MostFences; owner++)
            {
                draft.SetFence(_own + owner, new Fence(long.MaxValue, FenceKind.LockOwner));
            }
        });
        Assert.True(May(Fence(_own + 1)));
        Assert.False(May(Fence(_own + NamespaceRights.MostFences + 1)));
    }

    [Fact]
    public void ATenantTakesOnlySoManySnapshots()
    {
        string? all = VolumeTenants.FormatSnapshots(
            Enumerable.Range(1, VolumeTenants.MostSnapshots).Select(id => (ulong)id)
        );
        _core.Change(draft => draft.SetConfiguration(VolumeTenants.SnapshotsKey(VolumeTenants.TagOf(_own)), all));
        var request = new PoolSnapshotCreateRequest { PoolId = Pool, RequestId = _own + 1 };
        Assert.Equal(RefusalReason.LimitReached, _core.Admin("PoolSnapshotCreate", request).Refusal.Reason);
        Assert.Equal(1UL, Snapshot(_other + 1));
    }

    private static string MethodOf(IMessage request) => request.Descriptor.Name[..^"Request".Length];

    private static PoolSnapshotRemoveRequest Removal(ulong volume, params ulong[] snapshots) =>
        new()
        {
            PoolId = Pool,
            Volumes = { volume },
            Snapshots = { snapshots },
        };

    private static BlocklistAddRequest Fence(
        ulong owner,
        BlocklistKind kind = BlocklistKind.LockOwner,
        uint seconds = 60
    ) =>
        new()
        {
            ClientId = $"client.{owner:x}",
            Kind = kind,
            DurationSeconds = seconds,
        };

    private bool May(IMessage request)
    {
        var tenant = new Entity("x", Capabilities.Parse("volumes rw pool=vms namespace=acme"), ["key"]);
        ClusterMap map = _core.Map.Apply(
            new ClusterMapIncrement
            {
                Epoch = _core.Map.Epoch.Next,
                Level = _core.Map.Level,
                Security = _core.Map.Security.With(tenant).ChangesSince(_core.Map.Security),
            }
        );
        return AdminRights.Judge(
            new Principal("x", "key"),
            map,
            MethodOf(request),
            AdminVerbKind.Change,
            request.ToByteArray()
        )
            is null;
    }

    private IMessage? Do(IMessage request)
    {
        (Refusal refusal, IMessage? reply) = _core.Admin(MethodOf(request), request);
        Assert.True(refusal.Reason == RefusalReason.None, refusal.Message);
        return reply;
    }

    private ulong Snapshot(ulong request) =>
        ((PoolSnapshotCreateReply)Do(new PoolSnapshotCreateRequest { PoolId = Pool, RequestId = request })!).Snapshot;

    private ulong VolumeIn(string name)
    {
        Do(new NamespaceTagCreateRequest { PoolId = Pool, Namespace = name });
        return (ulong)_core.Map.Tenants.Find(Pool, name)!.Tag << 32;
    }
}
