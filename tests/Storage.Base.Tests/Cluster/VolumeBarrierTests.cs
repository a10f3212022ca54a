using Storage.Crush;
using Xunit;

namespace Storage.Cluster.Tests;

public sealed class VolumeBarrierTests
{
    private static readonly PoolInfo s_pool = new() { Id = 1, Name = "volumes" };

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(VolumeBarriers.MostVolumes)]
    public void No_volume_misses_a_barrier_that_was_moved_for_it(int mostVolumes)
    {
        var random = new Random(mostVolumes);
        var needed = new ulong[8];
        ClusterMap map = Next(NewMap(), s_pool);
        for (int step = 0; step < 500; step++)
        {
            PoolInfo pool = map.FindPool(1)!;
            for (int moves = random.Next(3); moves > 0; moves--)
            {
                ulong[] volumes = [.. Enumerable.Range(0, random.Next(5)).Select(_ => (ulong)random.Next(8))];
                pool = pool.MoveBarrier(volumes, mostVolumes);
                for (ulong volume = 0; volume < 8; volume++)
                {
                    needed[volume] = volumes is [] || volumes.Contains(volume) ? pool.SnapshotBarrier : needed[volume];
                }
            }

            map = Next(map, pool);
            Assert.Equal(pool.VolumeBarriers, map.FindPool(1)!.VolumeBarriers);
            PoolInfo skipper = ClusterMap.Decode(map.Encode()).FindPool(1)!;
            for (ulong volume = 0; volume < 8; volume++)
            {
                // A list that holds all volumes disturbs none without a reason.
                ulong most = mostVolumes >= 8 ? needed[volume] : pool.SnapshotBarrier;
                Assert.InRange(skipper.BarrierOf(volume), needed[volume], most);
            }
        }
    }

    [Fact]
    public void Objects_of_no_volume_and_older_readers_have_the_barrier_of_the_pool()
    {
        ClusterMap map = Next(NewMap(), s_pool.MoveBarrier([0xA]).MoveBarrier([0xB]));
        PoolInfo pool = map.FindPool(1)!;
        Assert.Equal(1UL, pool.BarrierOf("volume_data.000000000000000a.0000000000000007"));
        Assert.Equal(1UL, pool.BarrierOf("volume_map.000000000000000a"));
        Assert.Equal(0UL, pool.BarrierOf("volume_map.000000000000000c"));
        Assert.All(["photo", "volume_map.c", "volume_data.", ""], name => Assert.Equal(2UL, pool.BarrierOf(name)));
        Assert.Equal(2UL, ClusterMap.Decode(map.Encode(FormatLevel.Receipts)).FindPool(1)!.BarrierOf(0xC));
    }

    [Fact]
    public void A_snapshot_makes_a_short_increment_and_moves_no_pg()
    {
        PoolInfo pool = s_pool;
        for (ulong volume = 0; volume < 1000; volume++)
        {
            pool = pool.MoveBarrier([volume]);
        }

        ClusterMap before = Next(NewMap(), pool);
        PoolInfo after = pool.MoveBarrier([5]) with { SnapshotSequence = 1 };
        Assert.InRange(IncrementOf(before, after).ToArray().Length, 1, 400);
        Assert.Empty(PlacementChanges.Between(before, Next(before, after)));
    }

    [Fact]
    public void Only_the_pgs_of_a_changed_pool_or_exception_may_have_moved()
    {
        ClusterMap before = Next(Next(NewMap(), s_pool), s_pool with { Id = 2, Name = "other", PgCount = 4 });
        ClusterMapIncrement change = IncrementOf(before, before.FindPool(2)! with { PgCount = 6 });
        change.PgTemp[new PgId(1, 9)] = [new OsdId(0)];
        ClusterMap after = before.Apply(change);
        Assert.Equal(
            [new PgId(1, 9), .. Enumerable.Range(0, 6).Select(seed => new PgId(2, (uint)seed))],
            PlacementChanges.Between(before, after)
        );

        var boot = new ClusterMapIncrement { Epoch = after.Epoch.Next };
        boot.Osds.Add(new OsdInfo { Id = new OsdId(0), IsUp = true });
        Assert.Equal(32 + 6, PlacementChanges.Between(after, after.Apply(boot)).Count());
    }

    private static ClusterMap NewMap() => ClusterMap.Create(Guid.Empty, 1, [], CrushMap.CreateFlat(1, 3));

    private static ClusterMap Next(ClusterMap map, PoolInfo pool) =>
        map.Apply(ClusterMapIncrement.Decode(IncrementOf(map, pool).ToArray()));

    private static ClusterMapIncrement IncrementOf(ClusterMap map, PoolInfo pool)
    {
        var increment = new ClusterMapIncrement { Epoch = map.Epoch.Next, Level = FormatLevel.Newest };
        increment.Pools.Add(pool);
        if (map.FindPool(pool.Id) is { } before)
        {
            increment.Snapshots[pool.Id] = SnapshotChange.Between(before, pool);
        }

        return increment;
    }
}
