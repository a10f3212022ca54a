using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Osd.Tests.TierWorld;

namespace Storage.Osd.Tests;

public sealed class TierSweepTests
{
    [Fact]
    public void A_wish_moves_a_volume_once_moves_are_allowed_and_places_its_new_objects()
    {
        var world = new TierWorld([100]);
        world.Fill(10);
        world.Cluster.Monitor.ChangeNow(increment => increment.Flags = ClusterFlags.NoRebalance);
        world.Wish(TierWish.Slow);
        world.Cluster.RunFor(2);
        world.Fill(1, from: 10);
        Assert.Equal((10, 1), (world.Count(0, 11), world.TierOf(10)));

        world.Cluster.Monitor.ChangeNow(increment => increment.Flags = ClusterFlags.None);
        world.Cluster.RunUntil(() => world.Count(1, 11) == 11, "all slow");
        world.Load([1], 100, HalfLife / 2);
        Assert.Equal(1, world.TierOf(0));

        world.Wish(TierWish.Fast);
        world.Cluster.RunUntil(() => world.Count(0, 11) == 11, "all fast");
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_draining_tier_reports_that_it_is_empty_when_it_is(int directory)
    {
        var world = new TierWorld([100], directory);
        world.Fill(20);
        world.EditTiers(tiering =>
            tiering with
            {
                Tiers = [tiering.Tiers[0] with { IsDraining = true }, tiering.Tiers[1]],
                IsPaused = true,
            }
        );
        Epoch changed = world.Cluster.Monitor.Map.Epoch;
        world.AwaitReports();
        Assert.Equal(20, Sweeps().Sum(sweep => sweep.Objects));

        world.EditTiers(tiering => tiering with { IsPaused = false }, isChange: false);
        world.Cluster.RunUntil(() => Sweeps().Count(sweep => sweep is { Objects: 0, Unsettled: 0 }) == 8, "empty");

        Assert.Equal(20, world.Count(1, 20));
        Assert.Equal(directory == 0 ? 20 : 0, Sweeps().Sum(sweep => sweep.Stubs));
        Assert.Equal(directory == 0 ? 20 : 0, Sweeps().Sum(sweep => sweep.Records));

        IEnumerable<TierSweep> Sweeps() =>
            world.Reports(world.Tiers[0]).SelectMany(one => one.Sweeps.Values).Where(sweep => sweep.Began >= changed);
    }

    [Fact]
    public void A_settled_pool_is_not_swept_again()
    {
        var world = new TierWorld([100]);
        world.Fill(5);
        world.Fill(5, DataUsage.Stream, from: 5);
        world.AwaitReports();
        Epoch swept = world.Cluster.Monitor.Map.Epoch;

        world.Cluster.Monitor.ChangeNow(increment => increment.Configuration["global/x_note"] = "1");
        world.Cluster.Loop.RunFor(TimeSpan.FromSeconds(3 * HalfLife));

        TierSweep[] sweeps = [.. world.Tiers.SelectMany(world.Reports).SelectMany(one => one.Sweeps.Values)];
        Assert.Equal(16, sweeps.Count(sweep => sweep.Began <= swept));
    }

    [Fact]
    public void The_copy_of_a_mover_that_has_died_elsewhere_is_cleared_away_and_a_wish_is_then_met()
    {
        var world = new TierWorld([100]);
        world.Cluster.Monitor.ChangeNow(increment => increment.Configuration["global/" + TierTime.Setting] = "0.02");
        world.Fill(1);
        world.AwaitReports();
        using var death = new CancellationTokenSource();
        ObjectMover mover = world.Cluster.NewMover(20, step =>
        {
            if (step == RarePath.MoveCopied)
            {
                death.Cancel();
            }
        });

        Task move = world.Cluster.Loop.Run(
            () => Task.WhenAny(mover.MoveAsync(Owner, NameOf(0), Owner, world.Tiers[1], default, death.Token)),
            TimeSpan.FromSeconds(10)
        );

        Assert.True(move.IsCanceled);
        world.Cluster.RunFor(3);
        Assert.Equal(ObjectBytes, world.Stored(world.Tiers[1], NameOf(0))); // the move might still go on
        world.Wish(TierWish.Slow); // its sweep finds the object leaving, and cannot move it
        world.Cluster.RunUntil(() => world.TierOf(0) == 0, "no copy");
        world.Cluster.RunUntil(() => world.TierOf(0) == 1, "the wish is met", seconds: 15);
    }

    [Fact]
    public void Metadata_goes_to_a_fast_tier_that_is_added_and_data_without_heat_stays()
    {
        var world = new TierWorld([100], directory: 1);
        IReadOnlyList<PoolTier> tiers = world.Cluster.Monitor.Map.FindPool(Owner)!.Tiering!.Tiers;
        world.EditTiers(tiering => tiering with { Tiers = [tiers[0] with { IsDraining = true }, tiers[1]] });
        string[] names = ["volume_map.1", "table", "plain", NameOf(0)];
        Array.ForEach(names, name => world.Write(name));
        world.Execute("table", new ObjectOperation().Add(OperationCode.SetOmap, key: [1], value: [2]));

        world.EditTiers(tiering => tiering with { Tiers = tiers });
        world.Cluster.RunFor(3);

        Assert.Equal([0, 0, 1, 1], names.Select(world.TierOf));
    }
}
