using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Which requests on volumes count for the heat of their objects.</summary>
public sealed class DataUsageTests
{
    private const int Block = 4096;
    private const int MiB = 1 << 20;

    private readonly Random _random = new(3);

    [Fact]
    public void CommandsLeaveNoHeatAndStoreTheirDataAsAStream()
    {
        var world = new VolumeWorld();
        var client = new UsageWatch(world.Cluster.NewClient(50));
        var store = new VolumeStore(client, world.Store.Time, _random, new ClusterAuthority(world.Cluster));
        world.Run(async () =>
        {
            await world.CreateAsync("golden", 1);
            await world.Store.CreateSnapshotAsync(Name("golden@s"));
            await world.Store.Clones.CloneAsync(Name("golden@s"), Name("disk"));
            await Numbers.WriteAsync(await world.Store.OpenAsync(Name("disk")), ObjectBytes, 2);
            using var image = new MemoryStream();
            await store.Export.ExportAsync(await store.OpenAsync(Name("disk")), image, null, default);
            Assert.Equal([DataUsage.Background], client.Take());

            image.Position = 0;
            await store.Import.ImportAsync(Name("imported"), image);
            Assert.Equal([DataUsage.Background, DataUsage.Stream], client.Take());
            await store.CopyAsync(Name("disk"), Name("copy"));
            Assert.Equal([DataUsage.Background, DataUsage.Stream], client.Take());
            await store.Flattener.FlattenAsync(Name("disk"));
            Assert.Equal([DataUsage.Background, DataUsage.Stream], client.Take());
            await store.Mover.MoveAsync(Name("copy"), Name("slow/moved"));
            Assert.Equal([DataUsage.Background, DataUsage.Stream], client.Take());
            await store.RollBackAsync(Name("golden@s"));
            await store.Trash.TrashOrRemoveAsync(Name("imported"), null, withSnapshots: true);
            Assert.Equal([DataUsage.Background], client.Take());

            await world.Store.Clones.CloneAsync(Name("golden@s"), Name("guest"));
            Volume guest = await store.OpenAsync(Name("guest"));
            Assert.Equal(1, await Numbers.ReadAsync(guest, 0));
            await Numbers.WriteAsync(guest, 0, 3);
            Assert.Equal([DataUsage.Normal], client.Take());

            await ScanAsync(guest, 0, 64);
            client.Take();
            await ScanAsync(guest, 64, 128);
            Assert.Equal([DataUsage.Background], client.Take());
        });

        static async Task ScanAsync(Volume guest, int first, int end)
        {
            for (int i = first; i < end; i++)
            {
                Assert.Equal(ResultCode.Ok, await guest.ReadAsync(Block + (i * 1024), new byte[1024]));
            }
        }
    }

    [Theory]
    [InlineData(Block, 0)]
    [InlineData(128 << 10, 200)]
    [InlineData(MiB, 20)]
    public void AScanIsFoundAmongRandomReadsWhichKeepTheirHeat(int length, int readsBetween)
    {
        var uses = new RequestUses();
        int hotOfScan = 0,
            coldOfOthers = 0;
        for (long i = 0; i < 1000; i++)
        {
            hotOfScan += uses.Of(RequestKind.Read, i * length, length) == DataUsage.Normal ? 1 : 0;
            for (int other = 0; other < readsBetween; other++)
            {
                long offset = (long)_random.Next(1 << 20) * Block;
                coldOfOthers += uses.Of(RequestKind.Read, offset, Block) == DataUsage.Normal ? 0 : 1;
            }
        }

        Assert.InRange(hotOfScan, 8, 100);
        Assert.InRange(coldOfOthers, 0, readsBetween);
    }

    [Theory]
    [InlineData(Block, 1)]
    [InlineData(64 << 10, 16)]
    [InlineData(MiB, 64)]
    public void RandomRequestsInASmallHotRangeAreNoStream(int length, int rangeMiB)
    {
        var uses = new RequestUses();
        int cold = Enumerable
            .Range(0, 20_000)
            .Select(i => i % 2 == 0 ? RequestKind.Read : RequestKind.Write)
            .Count(kind => uses.Of(kind, _random.Next(rangeMiB * MiB / length) * length, length) != DataUsage.Normal);
        Assert.InRange(cold, 0, 400);
    }

    [Fact]
    public void TwoLongWritesAreStreamsEvenIfQueuesReorderThem()
    {
        var uses = new RequestUses();
        var told = new List<DataUsage>();
        for (long i = 0; i < 400; i++)
        {
            long piece = (i % 20) switch
            {
                8 => i + 1,
                9 => i - 1,
                _ => i,
            };
            told.Add(uses.Of(RequestKind.Write, piece * MiB, MiB));
            told.Add(uses.Of(RequestKind.Write, (1L << 40) + (i * MiB), MiB));
        }

        Assert.DoesNotContain(DataUsage.Stream, told[..32]);
        Assert.All(told[40..], use => Assert.Equal(DataUsage.Stream, use));
    }

    [Fact]
    public void ADatabasesLogIsNoStream()
    {
        var uses = new RequestUses();
        Assert.All(Enumerable.Range(0, 8192), i =>
            Assert.Equal(DataUsage.Normal, uses.Of(RequestKind.Write, i * 8192L, 8192))
        );
    }

    // Notes how the operations on data objects were marked.
    private sealed class UsageWatch(IObjectClient client) : ForwardingClient(client)
    {
        private readonly SortedSet<DataUsage> _seen = [];

        public DataUsage[] Take()
        {
            DataUsage[] seen = [.. _seen];
            _seen.Clear();
            return seen;
        }

        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            if (VolumeObjects.TryParseData(objectName, out _))
            {
                _seen.Add(context.Use);
            }

            return base.ExecuteAsync(pool, objectName, operation, context, cancellation);
        }
    }
}
