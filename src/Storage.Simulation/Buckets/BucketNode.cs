using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Messaging;
using Storage.S3;
using Storage.S3.Buckets;
using Storage.Simulation.Clusters;
using Storage.Simulation.Processes;

namespace Storage.Simulation.Buckets;

/// <summary>An S3 gateway with its clients.</summary>
internal sealed class BucketNode(SimulatedCluster cluster, int number, BucketModel model, Action<Exception> failed)
    : SimulatedNode(cluster, EntityKind.Client, (ulong)number + 1000, $"s3.{number}", $"gateway{number}")
{
    /// <summary>Small and quick, so that a run of seconds sees indexes grow and garbage go.</summary>
    public static S3Options Options { get; } =
        new()
        {
            IndexPool = SimulatedCluster.PoolName,
            DataPool = SimulatedCluster.PoolName,
            IndexShards = 1,
            MostShardEntries = 6,
            MostRangeShards = 2,
            ChunkBytes = 64 << 10,
            SmallObjectBytes = 200,
            GarbageDelay = TimeSpan.FromSeconds(2),
            SignOfLife = TimeSpan.FromHours(1),
            WaitsForEver = true,
        };

    public BucketWorkload? Workload { get; private set; }

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        var client = new ObjectClient(loop, transport, ClientOptionsFor(instance), Cluster.NextRandom());
        Cluster.ObjectClients[this] = client;
        var gateway = new S3Gateway(client, Options, loop.TimeProvider, logger);
        Workload = new BucketWorkload(
            gateway,
            new IndexAudit(client, Options, loop.TimeProvider),
            new GroupLoss(client, loop.TimeProvider, Cluster.Coverage),
            model,
            Cluster.Coverage,
            loop,
            Cluster.NextRandom()
        );
        Workload.Start(failed);
    }

    protected override void OnDead()
    {
        Workload = null;
        Cluster.ObjectClients.Remove(this);
    }
}
