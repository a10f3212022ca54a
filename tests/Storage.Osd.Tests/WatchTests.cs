using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>A watch is quiet while its object is left alone, and never for long after a change.</summary>
public sealed class WatchTests
{
    private const string Name = "watched";

    [Fact]
    public void AWatchOutlastsReadsAndOtherObjectsWritesButNotAMinute()
    {
        OsdCluster cluster = NewCluster();
        ObjectWatch watch = Watch(cluster, cluster.NewClient(8));
        cluster.Write("other", [1]);
        cluster.Read(Name);
        cluster.RunFor(58);
        Assert.True(watch.IsQuiet);
        cluster.RunFor(2);
        Assert.False(watch.IsQuiet);
    }

    [Fact]
    public void AWriteOfAnOlderClientEndsTheWatchesOfAllClients()
    {
        OsdCluster cluster = NewCluster();
        ObjectWatch[] watches = [Watch(cluster, cluster.NewClient(8)), Watch(cluster, cluster.NewClient(9))];
        ObjectClient older = cluster.NewClient(10, level: FormatLevel.Gateways);
        cluster.Loop.Run(() => OsdCluster.WriteAsync(older, Name, [1]), TimeSpan.FromSeconds(1));
        cluster.RunFor(0.01);
        Assert.DoesNotContain(watches, watch => watch.IsQuiet);
    }

    [Fact]
    public void AWatchEndsWithItsConnection()
    {
        OsdCluster cluster = NewCluster();
        ObjectWatch watch = Watch(cluster, cluster.NewClient(8));
        cluster.Network.BreakConnections("client8", $"host{cluster.Primary(cluster.Group)}");
        cluster.RunFor(0.01);
        Assert.False(watch.IsQuiet);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void EitherTheMonitorOrTheOldPrimaryTellsOfANewPrimary(bool hearsMonitor)
    {
        OsdCluster cluster = NewCluster();
        ObjectWatch watch = Watch(cluster, cluster.NewClient(8));
        int primary = cluster.Primary(cluster.Group);
        cluster.Network.Partition("client8", hearsMonitor ? $"host{primary}" : cluster.Monitor.Address.Host);
        cluster.Monitor.MarkDown(new OsdId(primary));
        cluster.RunUntil(() => !watch.IsQuiet, "the watch ends", seconds: 0.5);
    }

    [Fact]
    public void AnOsdThatHasTooManyWatchesEndsThem()
    {
        OsdCluster cluster = NewCluster();
        ObjectWatch watch = Watch(cluster, cluster.NewClient(8));
        IEnumerable<int> many = Enumerable.Range(0, WatchedObjects.Most + 10);
        cluster.Loop.Run(
            () => Task.WhenAll(many.Select(number => ReadAsync(cluster.Client, $"o{number}", new()))),
            TimeSpan.FromSeconds(30)
        );
        cluster.RunFor(0.01);
        Assert.False(watch.IsQuiet);
    }

    [Fact]
    [Sweep]
    public void APollerThatTrustsItsWatchMissesNoChange()
    {
        foreach (int seed in Effort.Seeds(4, 40))
        {
            var random = new Random(seed);
            var cluster = new OsdCluster(4, seed: seed);
            long[] tiers = [OsdCluster.Pool, seed % 2 == 0 ? cluster.AddTier() : OsdCluster.Pool];
            ObjectClient poller = cluster.NewClient(8);
            ObjectMover mover = cluster.NewMover(9);
            var watch = new ObjectWatch();
            Task<byte?> seen = Task.FromResult<byte?>(null);
            for (byte step = 1; step <= 30; step++)
            {
                ObjectClient writer = cluster.NewClient(100u + step);
                Task writing = OsdCluster.WriteAsync(writer, Name, [step]);
                Poll(random.Next(40), 0.0002);
                int osd = cluster.Primary(cluster.GroupOf(Name));
                switch (random.Next(6))
                {
                    case 0:
                        writer.Dispose();
                        break;
                    case 1:
                        cluster.Crash(osd);
                        cluster.Start(osd);
                        break;
                    case 2:
                        cluster.Network.BreakConnections("client8", $"host{osd}");
                        break;
                    case 3:
                        cluster.Split(cluster.Monitor.Map.FindPool(OsdCluster.Pool)!.PgCount + 1);
                        break;
                    default:
                        break;
                }

                cluster.RunUntil(() => writing.IsCompleted, "the write ends");
                Poll(10, 0.1);
                cluster.RunUntil(() => Poll(1, 0.01), "the watch is quiet");
                Assert.True(
                    cluster.Read(Name)?[0] == cluster.Loop.Run(() => seen, TimeSpan.FromSeconds(1)),
                    $"seed {seed}, step {step}: the poller has missed a write"
                );
                writer.Dispose();
                random.Shuffle(tiers);
                if (tiers[0] != tiers[1])
                {
                    cluster.Loop.Run(
                        () => mover.MoveAsync(OsdCluster.Pool, Name, tiers[0], tiers[1]),
                        TimeSpan.FromMinutes(1)
                    );
                }
            }

            bool Poll(int times, double seconds)
            {
                for (; times > 0; times--)
                {
                    seen = seen.IsCompleted && !watch.IsQuiet ? ReadAsync(poller, Name, watch = new()) : seen;
                    cluster.RunFor(seconds);
                }

                return seen.IsCompleted && watch.IsQuiet;
            }
        }
    }

    private static OsdCluster NewCluster()
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        return cluster;
    }

    private static ObjectWatch Watch(OsdCluster cluster, ObjectClient client)
    {
        var watch = new ObjectWatch();
        cluster.Loop.Run(() => ReadAsync(client, Name, watch), TimeSpan.FromSeconds(10));
        Assert.True(watch.IsQuiet);
        return watch;
    }

    private static async Task<byte?> ReadAsync(ObjectClient client, string name, ObjectWatch watch)
    {
        var read = new ObjectOperation().Add(OperationCode.Read, 0, 1);
        var context = new OperationContext { Watch = watch };
        using OperationResult result = await client.ExecuteAsync(OsdCluster.Pool, name, read, context);
        return result.Result == ResultCode.NotFound ? null : result.DataOf(0).Span[0];
    }
}
