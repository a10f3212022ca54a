using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Buckets;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Buckets;

/// <summary>Takes S3's records and index shards away behind the gateways' backs, as the loss of a PG does. The objects
/// are removed through a client, so the checks of the OSDs stay as strict as in any other run.</summary>
internal sealed class GroupLoss(IObjectClient client, TimeProvider time, Coverage coverage)
{
    private PoolInfo Pool => client.Map!.FindPool(SimulatedCluster.PoolName)!;

    /// <summary>Checks all records, and gives each its two places.</summary>
    public LossAudit Audit => new(client, BucketNode.Options, time);

    /// <summary>Loses the first place of a record, at any moment. No client may notice more than an answer that leaves
    /// a request in doubt.</summary>
    public async Task LoseRecordAsync(string record)
    {
        await client.WaitForMapAsync(Epoch.None);
        coverage.Count("s3.record_lost", await RemoveAsync(record) ? 1 : 0);
    }

    /// <summary>Loses all records and shards of a PG while no client writes. Each key then answers as before, or with
    /// an error if the audit names its bucket. At the end the losses are accepted.</summary>
    public async Task LoseGroupAsync(GatewayLink link, BucketModel model, Random random)
    {
        await Audit.RunAsync(default);
        string[] names = await client
            .EnumerateObjectsAsync(Pool.Id)
            .Select(id => id.Name)
            .Where(BucketObjects.IsMarkedIfOlder)
            .ToArrayAsync();
        PgId group = GroupOf(names[random.Next(names.Length)]);
        foreach (string name in names.Where(name => GroupOf(name) == group))
        {
            // A pool with one PG has no second place for a record.
            if (Pool.PgCount > 1 || name.StartsWith(BucketObjects.ShardPrefix, StringComparison.Ordinal))
            {
                await RemoveAsync(name);
            }
        }

        HashSet<string> damaged = [.. (await Audit.RunAsync(default)).Losses.Select(loss => loss.Bucket)];
        var reader = new BucketClient(link, model, coverage);
        foreach (string bucket in BucketModel.Buckets)
        {
            foreach (KeyModel key in model.KeysOf(bucket))
            {
                bool fails = damaged.Contains(bucket) && (await link.SendAsync("GET", key.Path)).Status == 500;
                await (fails ? Task.CompletedTask : reader.GetAsync(key));
            }

            if (!damaged.Contains(bucket))
            {
                await reader.ListAsync(bucket);
                continue;
            }

            if ((await link.SendAsync("GET", $"/{bucket}/")).Status != 500 || !await Audit.AcceptAsync(bucket, default))
            {
                throw new SimulationFailedException($"bucket {bucket} is listed although a shard is lost");
            }

            coverage.Count("s3.shard_lost");
        }
    }

    private PgId GroupOf(string name) => ClusterMap.GroupOf(client.Map!.DirectoryOf(Pool), Placement.HashName(name));

    private async Task<bool> RemoveAsync(string name)
    {
        using OperationResult result = await client.ExecuteAsync(
            Pool.Id,
            name,
            new ObjectOperation().Add(OperationCode.Remove),
            new OperationContext(EvenIfFull: true)
        );
        return result.IsOk;
    }
}
