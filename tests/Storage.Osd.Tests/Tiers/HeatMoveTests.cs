using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Xunit;
using static Storage.Osd.Tests.TierWorld;

namespace Storage.Osd.Tests;

public sealed class HeatMoveTests
{
    [Fact]
    public void The_fast_tier_follows_a_skewed_load_and_holds_still_under_a_uniform_one()
    {
        const int Objects = 400,
            Fast = Objects / 5;
        var world = new TierWorld([Fast]);
        world.Fill(Objects);
        double[] first = Zipf(Objects);
        double best = first.Take(Fast).Sum();
        new Random(1).Shuffle(first);
        double[] second = [.. Enumerable.Reverse(first)];
        string log = "";
        foreach (var load in new[] { first, second })
        {
            for (int i = 0; i < 4; i++)
            {
                world.Load(load, 8000, HalfLife);
                log += $"{world.HitRate(load) / best:F3} moves {world.Moves} fast {Enumerable.Range(0, Objects).Count(n => world.TierOf(n) == 0)} \n";
            }
            log += string.Join(" ", Enumerable.Range(0, Objects).OrderByDescending(n => load[n]).Index().Where(x => world.TierOf(x.Item) == 0).Select(x => x.Index)) + "\n";
        }
        Assert.Fail(log);
    }
}
