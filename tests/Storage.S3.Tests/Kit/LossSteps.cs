using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.Tests.Kit.Client;

namespace Storage.S3.Tests.Kit;

/// <summary>Does to the index pool of a cluster in memory what OSDs do when they lose data.</summary>
internal static class LossSteps
{
    internal const long IndexPool = 1;

    internal static LossAudit Audit(this S3World world) => new(world.Cluster, world.Options, TimeProvider.System);

    /// <summary>All objects of the pool as they are now.</summary>
    internal static Dictionary<string, MemoryObject> Save(this S3World world) =>
        world.Cluster.Names(IndexPool).ToDictionary(name => name, name => world.Cluster.Find(IndexPool, name)!);

    internal static uint PgOf(this S3World world, string name) =>
        ClusterMap.GroupOf(world.Cluster.Map!.FindPool(IndexPool)!, Placement.HashName(name)).Seed;

    /// <summary>Removes objects, and puts their older versions there, with the mark that an OSD gives those.</summary>
    internal static async Task LoseAsync(
        this S3World world,
        Func<string, bool> isLost,
        Dictionary<string, MemoryObject>? older = null
    )
    {
        foreach (string name in world.Cluster.Names(IndexPool).Where(isLost))
        {
            await RunAsync(name, new ObjectOperation().Add(OperationCode.Remove));
        }

        foreach ((string name, MemoryObject was) in older?.Where(one => isLost(one.Key)) ?? [])
        {
            var data = new byte[was.Size];
            was.Read(0, data);
            ObjectOperation write = new ObjectOperation().Add(OperationCode.Create);
            _ = data.Length > 0 ? write.AddData(OperationCode.WriteFull, 0, data) : write;
            was.Omap.ToList().ForEach(one => write.Add(OperationCode.SetOmap, key: one.Key, value: one.Value));
            was.Attributes.ToList().ForEach(one => write.AddAttribute(OperationCode.SetAttribute, one.Key, one.Value));
            await RunAsync(
                name,
                BucketObjects.IsMarkedIfOlder(name) ? RecordPlace.Become(write, BucketObjects.OlderCopy) : write
            );
        }

        async Task RunAsync(string name, ObjectOperation operation)
        {
            using OperationResult result = await world.Cluster.ExecuteAsync(IndexPool, name, operation);
            operation.Clear();
            Xunit.Assert.Equal(ResultCode.Ok, result.Result);
        }
    }
}
