using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Client.Tests;

/// <summary>Listing a pool whose PGs split meanwhile.</summary>
public sealed class EnumerationTests
{
    [Theory]
    [InlineData(1, 2, 1)]
    [InlineData(1, 16, 1500)]
    [InlineData(3, 13, 1)]
    [InlineData(3, 13, 1000)]
    [InlineData(8, 64, 2999)]
    public async Task EachObjectIsListedOnceWhileGroupsSplit(int from, int to, int after)
    {
        var cluster = new MemoryObjectClient("p");
        SetPgCount(cluster, from);
        for (int i = 0; i < 3000; i++)
        {
            (await cluster.ExecuteAsync(1, $"object{i}", new ObjectOperation().Add(OperationCode.Create))).Dispose();
        }

        var found = new List<string>();
        await foreach (ObjectId id in cluster.EnumerateObjectsAsync(1))
        {
            found.Add(id.Name);
            if (found.Count == after)
            {
                SetPgCount(cluster, (from + to) / 2);
            }

            if (found.Count == after + 700)
            {
                SetPgCount(cluster, to);
            }
        }

        Assert.Equal(3000, found.Count);
        Assert.Equal(3000, found.Distinct().Count());
    }

    private static void SetPgCount(MemoryObjectClient cluster, int count)
    {
        ClusterMap map = cluster.Map!;
        var increment = new ClusterMapIncrement { Epoch = map.Epoch.Next };
        increment.Pools.Add(map.FindPool(1)! with { PgCount = count });
        cluster.Map = map.Apply(increment);
    }
}
