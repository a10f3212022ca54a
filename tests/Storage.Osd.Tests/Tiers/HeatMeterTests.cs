using Storage.Messaging;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Osd.Tests;

public sealed class HeatMeterTests
{
    private const int Size = 4 << 20;
    private const long Pool = 1;

    private readonly HeatMeter _meter = new(4096);
    private readonly Random _random = new(1);

    private PoolHeat Sums => _meter.Of(Pool);

    [Fact]
    public void Heat_halves_in_twelve_hours()
    {
        Read(1, requests: 100);
        float heat = _meter.HeatOf(Key(1));

        Pass(12 * 60);

        Assert.Equal(heat / 2, _meter.HeatOf(Key(1)), 0.01);
        Assert.Equal(heat / 2, Sums.Heat, 0.01);
    }

    [Fact]
    public void One_burst_is_no_reason_to_move_but_a_second_one_is()
    {
        Read(1, requests: 1000);
        Assert.False(Pays(1));

        Pass(60);
        Read(1, requests: 30);

        Assert.True(Pays(1));
    }

    [Theory]
    [InlineData(4096)]
    [InlineData(1 << 20)]
    public void A_scan_in_each_night_is_no_reason_to_move(int length)
    {
        for (int night = 0; night < 10; night++)
        {
            for (int offset = 0; offset < Size; offset += length)
            {
                // Neighbours overtake each other.
                _meter.Count(Sums, Key(1), new DataAccess(offset ^ length, length, Size));
            }

            Assert.False(Pays(1));
            Pass(24 * 60);
        }
    }

    [Theory]
    [InlineData(1, 1)]
    [InlineData(20, 1)]
    [InlineData(5, 30)]
    public void No_object_of_a_uniform_load_displaces_the_coldest(int visitsPerHalfLife, int burst)
    {
        const uint Objects = 1000;
        Sums.StoredBytes = Objects * (long)Size;
        for (int minute = 0; minute < 3 * HeatClock.HalfLife; minute += 5)
        {
            Pass(5);
            for (int i = 0; i < Objects * visitsPerHalfLife * 5 / HeatClock.HalfLife; i++)
            {
                Read((uint)_random.Next((int)Objects), burst);
            }

            if (minute % 60 == 0)
            {
                IEnumerable<uint> all = Enumerable.Range(0, (int)Objects).Select(index => (uint)index);
                float coldest = all.Min(hash => _meter.HeatOf(Key(hash)));
                float resident = HeatRules.DensityOf(coldest, _meter.Clock.CoverageSince(0), Size);
                Assert.DoesNotContain(all, hash => Pays(hash) && HeatRules.Displaces(Certain(hash), Size, resident));
            }
        }
    }

    [Fact]
    public void The_histogram_of_a_uniform_load_promises_no_gain()
    {
        Sums.StoredBytes = 1000L * Size;
        for (int i = 0; i < 2000; i++)
        {
            Read((uint)_random.Next(1000));
        }

        new HeatSurvey(_meter, _ => true).Step();

        long bytes = 0;
        HeatBucket[] hottest = [.. Sums.Histogram.TakeWhile(bucket => (bytes += bucket.Bytes) <= Sums.StoredBytes / 3)];
        double data = hottest.Sum(bucket => (double)bucket.Bytes) / Sums.StoredBytes,
            requests =
                hottest.Sum(bucket => (double)bucket.RequestsPerDay)
                / Sums.Histogram.Sum(bucket => bucket.RequestsPerDay);
        Assert.InRange(data, 0.05, 0.34);
        Assert.Equal(data, requests, 0.03);
    }

    [Fact]
    public void A_flood_of_cold_objects_takes_no_more_memory_and_leaves_the_hot_ones_their_heat()
    {
        for (int visit = 0; visit < 2; visit++)
        {
            Pass(10);
            for (uint hash = 0; hash < 200; hash++)
            {
                Read(hash, requests: 30);
            }
        }

        uint next = 200;
        Allocations.AssertNone(() =>
        {
            for (int i = 0; i < 20_000; i++)
            {
                Read(next++);
            }
        });

        Assert.Equal(4096, _meter.Table.Counters.Length);
        Assert.All(Enumerable.Range(0, 200), hash => Assert.True(Pays((uint)hash)));
    }

    private static ulong Key(uint hash) => HeatTable.KeyOf(Pool, hash);

    private void Pass(int minutes) => _meter.Advance(TimeSpan.FromMinutes(minutes), 1);

    private void Read(uint hash, int requests = 1)
    {
        for (int i = 0; i < requests; i++)
        {
            _meter.Count(Sums, Key(hash), new DataAccess(_random.Next(Size / 4096) * 4096, 4096, Size));
        }
    }

    private bool Pays(uint hash) =>
        HeatRules.PaysForMove(
            _meter.Table.FindOrAdd(Key(hash), _meter.Clock.Now).SteadyAt(_meter.Clock.Now),
            Size,
            Sums
        );

    private float Certain(uint hash) => HeatRules.CertainHeat(in _meter.Table.Find(Key(hash)), Sums, _meter.Clock.Now);
}
