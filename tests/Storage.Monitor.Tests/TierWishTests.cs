using Google.Protobuf;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>Wishes for tiers in the cluster map, and what OSDs find there.</summary>
public sealed class TierWishTests
{
    private const long Pool = 1;
    private const string Id = "00000000000000a2";

    private readonly CoreHarness _core = new(osds: 3, hosts: 3);

    public TierWishTests()
    {
        foreach ((string name, string application) in ((string, string)[])[("vms", "block"), ("photos", "object")])
        {
            Do(
                new PoolCreateRequest
                {
                    Name = name,
                    Application = application,
                    Confirmed = true,
                }
            );
        }
    }

    private TierWishes Wishes => _core.Map.TierWishes;

    [Fact]
    public void AVolumesOwnWishCountsBeforeAnImpliedOneAndThatBeforeItsNamespaces()
    {
        Do(new NamespaceTagCreateRequest { PoolId = Pool, Namespace = "acme" });
        ulong volume = ((ulong)_core.Map.Tenants.Find(Pool, "acme")!.Tag << 32) + 2;
        string id = VolumeObjects.IdOf(volume);
        Do(Wish("namespace", "acme", "slow"));
        Assert.Equal(TierWish.Slow, OfData(id));
        Assert.Equal(TierWish.Auto, Wishes.Find(Pool, VolumeObjects.MapPrefix + id));
        Assert.Equal(TierWish.Auto, Wishes.Find(2, $"{VolumeObjects.DataPrefix}{id}.0"));
        Do(Wish("implied", id, "fast"));
        Assert.Equal(TierWish.Fast, OfData(id));
        Assert.Equal(TierWish.Fast, OfData(VolumeObjects.IdOf(volume | VolumeTenants.CopyBit)));
        Do(Wish("volume", id, "slow"));
        Assert.Equal(TierWish.Slow, OfData(id));

        Do(Wish("volume", id, "auto"));
        Do(Wish("implied", id, "auto"));
        ulong stamp = Wishes.StampOf(_core.Map.FindPool(Pool)!);
        Do(new VolumeReleaseRequest { PoolId = Pool, Volume = volume });
        Assert.Equal(TierWish.Auto, OfData(id));
        Assert.NotEqual(stamp, Wishes.StampOf(_core.Map.FindPool(Pool)!));
    }

    [Fact]
    public void ABucketsWishChangesOnlyTheStampsOfPoolsOfS3AndIsFoundWithoutAllocation()
    {
        Do(Wish("bucket", Id, "slow", pool: 0, label: "backups"));
        Assert.Equal(0UL, Wishes.StampOf(_core.Map.FindPool("vms")!));
        Assert.NotEqual(0UL, Wishes.StampOf(_core.Map.FindPool("photos")!));
        Assert.Equal(TierWish.Slow, Wishes.Find(2, $"data.{Id}.1f.0"));

        TierWishes wishes = Wishes;
        CountAllocated(); // the first call loads types
        Assert.Equal(0, CountAllocated());

        long CountAllocated()
        {
            long before = GC.GetAllocatedBytesForCurrentThread();
            wishes.Find(2, $"data.{Id}.1f.0");
            wishes.Find(Pool, $"{VolumeObjects.DataPrefix}{Id}.0");
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }

    [Fact]
    public void WishesAreNoSettingsAndGoWithTheirPool()
    {
        Do(Wish("volume", Id, "fast"));
        var unset = new ConfigSetRequest { Section = "wishes", Key = $"1/volume/{Id}" };
        Assert.Throws<RefusedException>(() => Refuse(unset));
        Do(
            new PoolRemoveRequest
            {
                Name = "vms",
                Confirmed = true,
                Now = true,
            }
        );
        Assert.DoesNotContain(_core.Map.Configuration.Keys, TierWishes.IsKey);
        Assert.Equal(RefusalReason.NotFound, Refuse(Wish("volume", Id, "fast")));
    }

    [Theory]
    [InlineData("disk", Id, "fast", Pool, "")]
    [InlineData("volume", Id, "hot", Pool, "")]
    [InlineData("volume", "a2", "fast", Pool, "")]
    [InlineData("volume", Id, "fast", 0, "")]
    [InlineData("namespace", "a/b", "fast", Pool, "")]
    [InlineData("bucket", Id, "fast", Pool, "backups")]
    [InlineData("bucket", Id, "fast", 0, "two words")]
    public void AMalformedWishIsRefused(string kind, string name, string wish, long pool, string label) =>
        Assert.Throws<RefusedException>(() => Refuse(Wish(kind, name, wish, pool, label)));

    [Fact]
    public void AtTheLimitWishesCanStillBeChangedAndRemoved()
    {
        _core.Change(draft =>
        {
            for (ulong i = 0; i < TierWishes.MostWishes; i++)
            {
                draft.SetConfiguration(new WishSubject(WishKind.Volume, Pool, VolumeObjects.IdOf(i)).Key, "slow");
            }
        });
        Assert.Equal(RefusalReason.LimitReached, Refuse(Wish("namespace", "acme", "fast")));
        Do(Wish("volume", Id, "fast"));
        Do(Wish("volume", Id, "auto"));
        Do(Wish("namespace", "acme", "fast"));
    }

    [Fact]
    public void NoWishIsTakenWhileOlderOsdsMayRun() =>
        Assert.Equal(
            RefusalReason.NotAllowedNow,
            new CoreHarness(level: FormatLevel.Sites).Admin("TierWishSet", Wish("volume", Id, "fast")).Refusal.Reason
        );

    private static TierWishSetRequest Wish(
        string kind,
        string name,
        string wish,
        long pool = Pool,
        string label = ""
    ) =>
        new()
        {
            PoolId = pool,
            Wishes =
            {
                new TierWishEntry
                {
                    Kind = kind,
                    Name = name,
                    Wish = wish,
                    Label = label,
                },
            },
        };

    private TierWish OfData(string id) => Wishes.Find(Pool, $"{VolumeObjects.DataPrefix}{id}.0");

    private RefusalReason Refuse(IMessage request) =>
        _core.Admin(request.Descriptor.Name[..^"Request".Length], request).Refusal.Reason;

    private void Do(IMessage request) => Assert.Equal(RefusalReason.None, Refuse(request));
}
