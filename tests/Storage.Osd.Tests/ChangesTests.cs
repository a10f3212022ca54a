using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Osd;
using Storage.Tests.Kit.Osd;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>An OSD that was away gets what changed meanwhile, not whole objects.</summary>
public sealed class ChangesTests
{
    private const int Length = 2 << 20;

    private static byte[] Random(Random random, int length)
    {
        var data = new byte[length];
        random.NextBytes(data);
        return data;
    }

    private static long Copied(OsdCluster cluster) =>
        Enumerable.Range(0, 3).Sum(osd => cluster.IsAlive(osd) ? cluster.Daemon(osd).Host.Counters.RecoveryBytes : 0);

    private static long Reached(OsdCluster cluster, RarePath path) =>
        Enumerable.Range(0, 3).Sum(osd => cluster.IsAlive(osd) ? cluster.Reached(osd, path) : 0);

    // With a short log the member is filled instead: its objects are compared, and the log still knows what happened to
    // this one.
    [Theory]
    [InlineData(0, 1000)]
    [InlineData(1, 1000)]
    [InlineData(0, 20)]
    [InlineData(2, 20)]
    public void OnlyWhatWasWrittenIsCopied(int member, int logEntries)
    {
        var cluster = new OsdCluster(3, configure: options => options with { LogEntries = logEntries });
        cluster.WaitClean();
        var random = new Random(1);
        byte[] data = Random(random, Length);
        Assert.Equal(ResultCode.Ok, cluster.Write("object", data));
        int away = cluster.Monitor.Map.Locate(cluster.Group).Acting[member].Value;
        cluster.Crash(away);
        cluster.RunUntil(() => !cluster.Monitor.Map.IsUp(new OsdId(away)), "it is down");
        for (int i = 0; i < 60; i++)
        {
            Assert.Equal(ResultCode.Ok, cluster.Write($"other{i % 3}", [1, 2, 3]));
        }

        foreach (int offset in (int[])[10, 700_000, 1_999_999])
        {
            byte[] change = Random(random, 5000);
            Assert.Equal(ResultCode.Ok, cluster.Write("object", change, offset));
            change.CopyTo(data, offset);
        }

        long before = Copied(cluster);
        cluster.Start(away);
        cluster.WaitClean();
        Assert.Equal(1, Reached(cluster, RarePath.ChangesCopied));
        Assert.InRange(Copied(cluster) - before, 15_000, 60_000);
        Assert.Equal(data, cluster.Read("object"));
        cluster.AssertCopiesEqual(cluster.Group, ["object", "other0", "other1", "other2"]);
    }

    // Clients would wait for each object that it lacks.
    [Theory]
    [InlineData(20, false)]
    [InlineData(300, true)]
    public void WhoLacksMuchIsFilledWhileTheOthersServe(int writes, bool filled)
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        int away = cluster.Primary(cluster.Group);
        cluster.Crash(away);
        cluster.RunUntil(() => !cluster.Monitor.Map.IsUp(new OsdId(away)), "it is down");
        for (int i = 0; i < writes; i++)
        {
            Assert.Equal(ResultCode.Ok, cluster.Write($"object{i % 9}", [1, 2, 3]));
        }

        cluster.Start(away);
        cluster.WaitClean();
        Assert.Equal(filled ? 1 : 0, Reached(cluster, RarePath.BackfillStarted));
        Assert.Equal(away, cluster.Primary(cluster.Group));
        cluster.AssertCopiesEqual(cluster.Group, Enumerable.Range(0, 9).Select(i => $"object{i}"));
    }

    // The others lack an object, and only its copy is whole: to fill it anew would be to forget what it has.
    [Fact]
    public void WhoOthersMayNeedIsNotFilledAnew()
    {
        var cluster = new OsdCluster(3);
        cluster.WaitClean();
        int[] acting = [.. cluster.Monitor.Map.Locate(cluster.Group).Acting.ToArray().Select(osd => osd.Value)];
        (int behind, int damaged, int holder) = (acting[0], acting[1], acting[2]);
        cluster.Crash(behind);
        cluster.RunUntil(() => !cluster.Monitor.Map.IsUp(new OsdId(behind)), "it is down");
        Assert.Equal(ResultCode.Ok, cluster.Write("object", [7, 8, 9]));
        Assert.True(
            cluster
                .Store(damaged)
                .Damage(new CollectionId(cluster.Group), Placement.ObjectOf("object"), 0, BlockDamage.Flipped)
        );
        cluster.Monitor.ChangeNow(increment => increment.Flags = ClusterFlags.NoRecover);
        cluster.Start(behind);
        cluster.RunUntil(
            () => cluster.Daemon(behind).FindGroup(cluster.Group) is { IsActive: true, Missing.Count: 1 },
            "it knows of the object"
        );
        cluster.Crash(holder);
        cluster.RunUntil(() => !cluster.Monitor.Map.IsUp(new OsdId(holder)), "the holder is down");
        for (int i = 0; i < 200; i++)
        {
            Assert.Equal(ResultCode.Ok, cluster.Write("other", [1]));
        }

        cluster.Start(holder);
        cluster.RunUntil(() => cluster.Monitor.Map.IsUp(new OsdId(holder)), "it is up");
        cluster.Monitor.ChangeNow(increment => increment.Flags = ClusterFlags.None);
        cluster.WaitClean();
        Assert.Equal(0, Reached(cluster, RarePath.BackfillStarted));
        Assert.Equal([7, 8, 9], cluster.Read("object"));
        cluster.AssertCopiesEqual(cluster.Group, ["object", "other"]);
    }

    // What a range of a log entry says has to hold for everything that clients can do to an object's data.
    [Fact]
    [Sweep]
    public void CopiesAreTheSameWhateverWasDoneToAnObject()
    {
        foreach (int seed in Effort.Seeds(8, 40))
        {
            var random = new Random(seed);
            var cluster = new OsdCluster(3, seed: seed, configure: options =>
                options with
                {
                    RecoveryChunkBytes = random.Next(2) == 0 ? 64 << 10 : 4 << 20,
                }
            );
            cluster.WaitClean();
            string[] names = [.. Enumerable.Range(0, 4).Select(i => $"object{i}")];
            foreach (string name in names)
            {
                Assert.Equal(ResultCode.Ok, cluster.Write(name, Random(random, random.Next(1, 1 << 20))));
            }

            int away = random.Next(3);
            cluster.Crash(away);
            cluster.RunUntil(() => !cluster.Monitor.Map.IsUp(new OsdId(away)), "it is down");
            for (int i = 0; i < 12; i++)
            {
                Change(cluster, names[random.Next(names.Length)], random);
            }

            cluster.Start(away);
            cluster.WaitClean();
            cluster.AssertCopiesEqual(cluster.Group, names);
        }
    }

    private static void Change(OsdCluster cluster, string name, Random random)
    {
        long offset = random.Next(1 << 20),
            length = random.Next(1, 200_000);
        var operation = new ObjectOperation();
        switch (random.Next(7))
        {
            case 0:
                operation.Add(OperationCode.Zero, offset, length);
                break;
            case 1:
                operation.Add(OperationCode.Truncate, offset);
                break;
            case 2:
                operation.AddData(OperationCode.WriteFull, 0, Random(random, (int)length));
                break;
            case 3:
                operation.AddData(OperationCode.Append, 0, Random(random, (int)length));
                break;
            case 4:
                operation.Add(OperationCode.SetAttribute, key: "name"u8, value: Random(random, 10));
                break;
            case 5:
                operation
                    .Add(OperationCode.SetOmap, key: "key"u8, value: Random(random, 10))
                    .AddData(OperationCode.Write, offset, Random(random, 100));
                break;
            default:
                operation.AddData(OperationCode.Write, offset, Random(random, (int)length));
                break;
        }

        Assert.Equal(
            ResultCode.Ok,
            cluster.Loop.Run(() => ExecuteAsync(cluster, name, operation), TimeSpan.FromSeconds(60))
        );
    }

    private static async Task<ResultCode> ExecuteAsync(OsdCluster cluster, string name, ObjectOperation operation)
    {
        using OperationResult result = await cluster.Client.ExecuteAsync(OsdCluster.Pool, name, operation, default);
        operation.Clear();
        return result.Result;
    }
}
