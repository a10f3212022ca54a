using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Xunit;
using static Storage.Osd.Tests.TierWorld;

namespace Storage.Osd.Tests;

public sealed class HeatMoveTests
{
    [Fact]
    public void Hot_objects_take_the_place_of_cold_ones_and_then_nothing_moves()
    {
        var world = new TierWorld([100]);
        world.Fill(200);
        int[] hot = [.. Enumerable.Range(0, 200).Where(index => world.TierOf(index) == 1).Take(12)];
        int[] resident = [.. Enumerable.Range(0, 200).Where(index => world.TierOf(index) == 0).Take(12)];
        double[] load =
        [
            .. Enumerable.Range(0, 200).Select(index => hot.Contains(index) || resident.Contains(index) ? 1.0 : 0),
        ];
        world.AwaitReports();
        long before = world.Moves;

        world.Load(load, 1500, 2 * HalfLife);

        Assert.All(hot.Concat(resident), index => Assert.Equal(0, world.TierOf(index)));
        Assert.InRange(world.Count(0, 200), 75, 82);
        world.AwaitReports();
        Assert.InRange(world.Moves - before, hot.Length, 2 * hot.Length + 3);
    }

    [Fact]
    public void Wished_objects_that_outgrow_the_fast_tier_leave_it_until_it_has_headroom()
    {
        var world = new TierWorld([100]);
        world.Wish(TierWish.Fast);
        for (int index = 0; index < 92; index++)
        {
            world.Execute(NameOf(index), new ObjectOperation().AddData(OperationCode.Write, 0, [1, 2, 3]));
        }

        Assert.Equal(92, world.Count(0, 92));
        world.Fill(92);

        world.Cluster.RunUntil(() => world.Count(0, 92) <= 84, "the fast tier has headroom");
        world.Cluster.RunFor(20);
        Assert.InRange(world.Count(0, 92), 70, 84);
    }

    [Fact]
    public void A_uniform_load_moves_nothing_once_the_fast_tier_is_full()
    {
        var world = new TierWorld([50]);
        world.Fill(100);
        double[] uniform = [.. Enumerable.Repeat(1.0, 100)];
        world.Load(uniform, 1000, HalfLife);
        world.AwaitReports();
        long before = world.Moves;

        world.Load(uniform, 2500, 3 * HalfLife);

        world.AwaitReports();
        Assert.Equal(before, world.Moves);
    }

    [Fact]
    public void Background_reads_and_one_scan_leave_objects_in_the_slow_tier()
    {
        var world = new TierWorld([100]);
        world.Fill(4, DataUsage.Stream);

        world.Load([1, 1, 0, 0], 200, HalfLife / 2, DataUsage.Background);
        for (int offset = 0; offset < ObjectBytes; offset += 4096)
        {
            world.Execute(NameOf(2), new ObjectOperation().Add(OperationCode.Read, offset, 4096));
            world.Cluster.Loop.RunFor(TimeSpan.FromSeconds(0.3));
        }

        world.Load([0, 0, 0, 1], 100, HalfLife / 4);
        Assert.Equal([1, 1, 1, 0], Enumerable.Range(0, 4).Select(world.TierOf));
    }

    [Fact]
    public void Reads_that_the_members_of_a_coded_tier_serve_themselves_leave_heat()
    {
        var world = new TierWorld([100], slowCode: new StripeLayout(2, 1, 8192));
        world.Fill(8, DataUsage.Stream);
        world.EditTiers(tiering => tiering with { IsPaused = true }, isChange: false);

        // The primary holds one of the two data shards at most.
        double[] load = [.. Enumerable.Repeat(1.0, 8)];
        world.Load(load, 400, 2, offset: 0);
        world.Load(load, 400, 2, offset: 8192);
        world.AwaitReports();

        Assert.Contains(Enumerable.Range(3, 3), osd => world.Cluster.Reached(osd, RarePath.DirectRead) > 100);
        Assert.Equal(8 + 800, world.Reports(world.Tiers[1]).Sum(report => report.Requests));
        double perDay = world.Reports(world.Tiers[1]).SelectMany(report => report.Heat).Sum(one => one.RequestsPerDay);
        double seconds = (world.Cluster.Loop.Now - world.Began).TotalSeconds;
        Assert.InRange(perDay / TimeSpan.SecondsPerDay * seconds, 650, 950);
        Assert.Equal(0, world.Moves);
    }

    [Fact]
    public void New_objects_push_cold_ones_down_through_three_tiers_and_the_disks_keep_their_headroom()
    {
        const int Objects = 50;
        var world = new TierWorld([25, 25]);
        world.Write("volume_header.1");
        world.Execute("table", new ObjectOperation().Add(OperationCode.SetOmap, key: [1], value: [2]));
        for (int i = 0; i < Objects; i++)
        {
            world.Fill(1, from: i);
            world.Load([1], 20, 1);
        }

        world.Load([1], 100, 5);
        Assert.Equal(Objects, Enumerable.Range(0, 3).Sum(tier => world.Count(tier, Objects)));
        Assert.InRange(world.Count(0, Objects), 15, 19);
        Assert.InRange(world.Count(1, Objects), 15, 20);
        Assert.Equal((0, 0), (world.TierOf(0), world.TierOf("volume_header.1")));
        Assert.Equal(-1, world.Stored(world.Tiers[1], "table"));
        Assert.Equal(-1, world.Stored(world.Tiers[2], "table"));
    }

    [Fact]
    public void The_gateways_polling_is_neither_heat_nor_a_clients_request()
    {
        var world = new TierWorld([]);
        string[] records = ["volume_header.0000000000001234", "volume_gateway.a", "volume_jobs", "usage_ledger"];
        foreach (string name in records)
        {
            world.Write(name);
            world.Execute(name, new ObjectOperation().Add(OperationCode.Read, 0, 100));
        }

        world.Write(NameOf(0));
        world.Write("an application's object");
        world.Execute(NameOf(0), new ObjectOperation().Add(OperationCode.Read, 0, 100));

        world.AwaitReports();
        Assert.Equal(3, world.Reports(Owner).Sum(one => one.Requests));
        Assert.InRange(world.Reports(Owner).Sum(one => one.Sample ?? 0), 1, 3);
        OsdStatistics[] reports = [.. world.Cluster.Monitor.Statistics.Values];
        Assert.Equal((1, 2), (reports.Sum(one => one.ClientReads), reports.Sum(one => one.ClientWrites)));
        Assert.Equal(3, reports.SelectMany(one => one.Traffic.Values).Sum(one => one.Reads + one.Writes));
    }

    [Fact]
    public void A_pool_without_tiers_reports_which_share_of_its_data_gets_the_requests()
    {
        var world = new TierWorld([]);
        world.Fill(50, DataUsage.Stream);

        world.Load([.. Enumerable.Range(0, 50).Select(index => index < 5 ? 81.0 : 1)], 1000, 4);

        world.AwaitReports();
        HeatBucket[] buckets =
        [
            .. world.Reports(Owner).SelectMany(one => one.Heat).OrderByDescending(one => one.Level),
        ];
        Assert.InRange(buckets.Sum(one => one.Bytes), 49L * ObjectBytes, 51L * ObjectBytes);
        long bytes = 0;
        double hottest = buckets
            .TakeWhile(one => (bytes += one.Bytes) <= 5 * ObjectBytes)
            .Sum(one => one.RequestsPerDay);
        Assert.InRange(hottest / buckets.Sum(one => one.RequestsPerDay), 0.85, 0.95);
    }
}
