using System.Text;
using Amazon.S3;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>An index grows although the entries of one key do not fit into one operation.</summary>
public sealed class LargeKeyReshardTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task AKeyWithMegabytesOfEntriesThatChangesMeanwhileArrivesWhole(bool isReadRefused)
    {
        S3World world = await S3World.CreateAsync();
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync("bucket");
        for (int i = 0; i < 20; i++)
        {
            await client.WriteAsync("bucket", $"k{i}");
        }

        var pool = Pool.OfIndex(world.Cluster, world.Options, TimeProvider.System);
        var written = new Dictionary<string, byte[]> { ["m:k"] = BucketSteps.Bytes(2600 << 10) };
        foreach (string kind in (string[])["v:", "m:", "u:"])
        {
            for (int i = 0; i < 3; i++)
            {
                written[$"{kind}k\0{i}"] = BucketSteps.Bytes((600 << 10) + i);
            }
        }

        // They come after the first copy of the index, when the resharder looks for keys that have changed.
        string shard = await ShardAsync();
        var watched = new WatchedClient(world.Cluster);
        watched.Before = async (name, operation) =>
        {
            if (name == shard && !operation.IsWrite && operation.EncodedSteps.IndexOf("c:"u8) >= 0)
            {
                watched.Before = (_, _) => Task.CompletedTask;
                foreach ((string key, byte[] value) in written.Append(new("c:k", [1])))
                {
                    var set = new ObjectOperation();
                    set.Add(OperationCode.SetOmap, key: Encoding.UTF8.GetBytes(key), value: value);
                    Assert.True((await pool.ExecuteAsync(shard, set, default)).IsOk);
                }
            }
        };

        // An OSD's limits: 3.5 MiB in a write, and an answer that holds no ten such pages.
        world.Cluster.Fault = (_, _, operation) =>
            (operation.IsWrite ? operation.EncodedSteps.Length > 3584 << 10 : isReadRefused && operation.Count >= 10)
                ? ResultCode.TooLarge
                : ResultCode.Ok;
        Assert.True(await world.ReshardAsync("bucket", default, watched));

        string now = await ShardAsync();
        foreach ((string key, byte[] value) in written)
        {
            byte[]? found = await pool.GetOmapAsync(now, Encoding.UTF8.GetBytes(key), default);
            Assert.True(value.AsSpan().SequenceEqual(found), key);
        }

        async Task<string> ShardAsync() =>
            BucketIndex.ShardOf((await new BucketNames(pool).ReadAsync("bucket", default)).Bucket!, "k");
    }
}
