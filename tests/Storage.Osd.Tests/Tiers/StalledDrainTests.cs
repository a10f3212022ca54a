using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Osd.OsdCluster;

namespace Storage.Osd.Tests;

/// <summary>A drain names the object that holds it up, and ends when the operator has done what health says.</summary>
public sealed class StalledDrainTests
{
    private const string Name = "stuck";
    private readonly OsdCluster _cluster = new(3);
    private long _draining;

    public StalledDrainTests()
    {
        _cluster.Monitor.ChangeNow(increment => increment.Configuration["global/" + TierTime.Setting] = "0.001");
        _cluster.WaitClean();
    }

    private TierSweep[] Sweeps =>
        [
            .. _cluster
                .Monitor.Statistics.Values.SelectMany(osd =>
                    osd.Tiers.GetValueOrDefault(_draining)?.Sweeps.Values ?? []
                )
                .Where(sweep => sweep.Began >= Tiering.Changed),
        ];

    private PoolTiering Tiering => _cluster.Monitor.Map.FindPool(Pool)!.Tiering!;

    [Fact]
    public void An_object_that_is_too_large_for_a_code_can_be_read_and_removed()
    {
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, [1, 2, 3], StripeLayout.LargestObjectBytes));
        _cluster.AddTier(new StripeLayout(2, 1, 8192));
        Drain(Pool);
        AwaitObstacle(DrainObstacle.TooLarge);

        using (
            Client.OperationResult read = _cluster.Execute(
                Name,
                new ObjectOperation().Add(OperationCode.Read, StripeLayout.LargestObjectBytes, 3)
            )
        )
        {
            Assert.Equal([1, 2, 3], read.DataOf(0).Span.ToArray());
        }

        _cluster.Execute(Name, new ObjectOperation().Add(OperationCode.Remove)).Dispose();
        AwaitEmpty();
    }

    [Fact]
    public void A_move_gives_its_turn_back_while_its_object_is_salvaged()
    {
        byte[] data = new byte[16 << 10];
        new Random(1).NextBytes(data);
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, data));
        int[] osds = [0, 1, 2];
        var collection = new CollectionId(_cluster.Group);
        Assert.All(osds, osd => Assert.True(_cluster.Store(osd).FlipBit(collection, Placement.ObjectOf(Name), 0)));
        _cluster.AddTier();
        Drain(Pool);
        _cluster.RunUntil(() => _cluster.StateOf(_cluster.Group).Contains("unfound"), "the move meets the damage");
        _cluster.RunFor(0.5);
        Assert.Equal(0, osds.Sum(osd => _cluster.Daemon(osd).MovesUnderWay));

        AwaitEmpty();
        Assert.Equal(1, osds.Sum(osd => _cluster.Reached(osd, RarePath.ObjectSalvaged)));
        using Client.OperationResult read = _cluster.Execute(
            Name,
            new ObjectOperation().Add(OperationCode.Read, 4096, 12 << 10)
        );
        Assert.Equal(data[4096..], read.DataOf(0).Span.ToArray());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Of_two_objects_with_one_name_the_one_that_clients_find_is_kept(bool drainsDirectory)
    {
        long tier = _cluster.AddTier();
        _cluster.WaitClean();
        _cluster.Write(Name, [1, 2, 3]);
        ObjectMover mover = _cluster.NewMover(20);
        _cluster.Loop.Run(() => mover.MoveAsync(Pool, Name, Pool, tier), TimeSpan.FromSeconds(60));
        LoseStub();
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, [4, 5]));
        PgId group = ClusterMap.GroupOf(
            _cluster.Monitor.Map.FindPool(drainsDirectory ? Pool : tier)!,
            Placement.HashName(Name)
        );
        OsdDaemon primary = _cluster.Daemon(_cluster.Primary(group));
        Assert.False(primary.TryGiveUpUnfound(group, revert: false, out _));

        Drain(group.Pool);
        AwaitObstacle(DrainObstacle.Disputed);
        Assert.Equal([Pool, tier], _cluster.TiersWith(Name));
        Assert.True(primary.TryGiveUpUnfound(group, revert: false, out _));

        AwaitEmpty();
        Assert.Equal([4, 5], _cluster.Read(Name));
    }

    [Fact]
    public void An_object_with_the_wrong_hash_keeps_its_tier()
    {
        for (int osd = 0; osd < 3; osd++)
        {
            var transaction = new Transaction();
            transaction.Touch(new CollectionId(_cluster.Group), new ObjectId(Name, Placement.HashName(Name) + 1));
            _cluster.Store(osd).Submit(transaction, null, 0);
        }

        _cluster.AddTier();
        Drain(Pool);
        AwaitObstacle(DrainObstacle.WrongHash);
        Assert.Equal(1, Sweeps.Sum(sweep => sweep.Objects));
    }

    private void LoseStub()
    {
        var at = new TierObject(_cluster.Client, Tiering, Name, default);
        Assert.True(
            _cluster.Loop.Run(
                async () => await at.TrySwapAsync(Pool, new RecordSwap((await at.OutlineAsync(Pool)).Record, default)),
                TimeSpan.FromSeconds(60)
            )
        );
    }

    private void Drain(long pool)
    {
        _draining = pool;
        _cluster.EditTiers(tiering =>
            tiering with
            {
                Tiers = [.. tiering.Tiers.Select(tier => tier with { IsDraining = tier.Pool == pool })],
                IsPaused = false,
            }
        );
    }

    private void AwaitObstacle(DrainObstacle obstacle) =>
        _cluster.RunUntil(() => Sweeps.Any(sweep => sweep.Stuck == new StuckObject(obstacle, Name)), $"{obstacle}");

    private void AwaitEmpty() =>
        _cluster.RunUntil(
            () =>
                Sweeps.Count(sweep => sweep is { Objects: 0, Unsettled: 0, Stuck.Obstacle: DrainObstacle.None })
                == _cluster.Monitor.Map.FindPool(_draining)!.PgCount,
            "empty"
        );
}
