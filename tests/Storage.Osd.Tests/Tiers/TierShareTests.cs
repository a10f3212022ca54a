using Storage.Client;
using Storage.Cluster;
using Xunit;
using static Storage.Osd.Tests.TierWorld;

namespace Storage.Osd.Tests;

/// <summary>Copies above a code on the same disks, which have room for all data in copies.</summary>
public sealed class TierShareTests
{
    private const int Objects = 200;

    private static readonly StripeLayout s_code = new(2, 1, 8192);

    private readonly TierWorld _world = new([1000], slowCode: s_code, sharesDisks: true);

    [Fact]
    public void The_copies_keep_their_share_and_the_hot_objects_come_back_into_it()
    {
        _world.Fill(Objects);
        AwaitShare();
        int[] hot = [.. Enumerable.Range(0, Objects).Where(index => _world.TierOf(index) == 1).Take(16)];
        double[] load = [.. Enumerable.Range(0, Objects).Select(index => hot.Contains(index) ? 100.0 : 1)];

        _world.Load(load, 2000, 3 * HalfLife);

        Assert.All(hot, index => Assert.Equal(0, _world.TierOf(index)));
        _world.AwaitReports();
        Assert.InRange(_world.Count(0, Objects), 28, 38);
        long moves = _world.Moves;
        _world.Load(load, 1000, HalfLife);
        _world.AwaitReports();
        Assert.InRange(_world.Moves - moves, 0, 2);
    }

    [Fact]
    public void A_uniform_load_does_not_lift_more_than_the_share_and_then_moves_nothing()
    {
        _world.Fill(Objects, DataUsage.Stream);
        double[] uniform = [.. Enumerable.Repeat(1.0, Objects)];
        _world.Load(uniform, 3000, 2 * HalfLife);
        _world.AwaitReports();
        Assert.InRange(_world.Count(0, Objects), 28, 38);
        long moves = _world.Moves;

        _world.Load(uniform, 2000, 2 * HalfLife);

        _world.AwaitReports();
        Assert.Equal(moves, _world.Moves);
    }

    [Fact]
    public void A_ratio_of_one_leaves_all_in_copies_until_it_is_lowered()
    {
        SetRatio("1");
        _world.Fill(Objects);
        _world.Cluster.RunFor(10);
        Assert.Equal(Objects, _world.Count(0, Objects));

        SetRatio(null);
        AwaitShare();
    }

    [Fact]
    public void Objects_with_the_preference_fast_stay_beyond_the_share()
    {
        _world.Wish(TierWish.Fast);
        _world.Fill(Objects / 2);
        _world.Cluster.RunFor(10);
        Assert.Equal(Objects / 2, _world.Count(0, Objects / 2));
    }

    [Theory]
    [InlineData(100_000, true)] // the pool takes less than a hundredth of its disks
    [InlineData(1000, false)]
    public void A_small_pool_and_one_with_disks_of_its_own_stay_in_copies(int capacity, bool sharesDisks)
    {
        var world = new TierWorld([capacity], slowCode: s_code, sharesDisks: sharesDisks);
        world.Fill(Objects / 2);
        world.Cluster.RunFor(10);
        Assert.Equal(Objects / 2, world.Count(0, Objects / 2));
    }

    private void SetRatio(string? value) =>
        _world.Cluster.Monitor.ChangeNow(increment =>
            increment.Configuration["global/" + KnownSettings.TierShareRatio.Name] = value
        );

    private void AwaitShare()
    {
        for (int second = 0; second < 120 && _world.Count(1, Objects) < Objects - 38; second++)
        {
            _world.Cluster.RunFor(1);
        }

        _world.Cluster.RunFor(10); // no more than that may leave
        Assert.InRange(_world.Count(0, Objects), 28, 38);
    }
}
