using Storage.Client;
using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Objects;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;

namespace Storage.S3.Tests.Kit;

/// <summary>Steps that tests of counters and of ranges share. They change an index without HTTP, which is
/// faster.</summary>
internal static class IndexSteps
{
    /// <summary>For workers that a test makes itself. They go on after a failure, as in a gateway.</summary>
    internal static Reactor.ChoreRunner Chores => new(TimeProvider.System, static (_, _) => { });

    /// <summary>Gives a cluster another format level, and keeps its pools.</summary>
    internal static void SetLevel(this MemoryObjectClient cluster, byte level)
    {
        ClusterMap map = ClusterMap.Create(Guid.Empty, 0, [], TestMaps.Crush(1), level: level);
        var pools = new ClusterMapIncrement { Epoch = map.Epoch.Next, Level = level };
        pools.Pools.AddRange(cluster.Map!.Pools);
        cluster.Map = map.Apply(pools);
    }

    internal static Pool IndexOf(IObjectClient client) => Pool.OfIndex(client, new S3Options(), TimeProvider.System);

    internal static async Task<BucketRecord> RecordAsync(this Pool index, string name) =>
        (await new BucketNames(index).ReadAsync(name, default)).Bucket!;

    /// <summary>Enters an object that has a size and no data.</summary>
    internal static Task<ObjectEntry> EnterAsync(
        this ObjectChanges changes,
        BucketRecord bucket,
        string key,
        long size
    ) =>
        changes
            .PutAsync(
                bucket,
                key,
                new ObjectEntry
                {
                    Size = size,
                    ETag = RandomText.Hex(8),
                    Owner = "tester",
                    ModifiedUnixMilliseconds = 1,
                },
                null,
                Protocol.WriteCondition.None,
                default
            )
            .AsTask();

    internal static Task RemoveAsync(
        this ObjectChanges changes,
        BucketRecord bucket,
        string key,
        string? version = null
    ) => changes.DeleteAsync(bucket, key, version, "tester", Protocol.RemovalCondition.None, default).AsTask();

    internal static async Task<QuotaAmount> UsageAsync(this Pool index, string name) =>
        (await new UsageCounter(index).ReadAsync(await index.RecordAsync(name), default)).Stored;
}
