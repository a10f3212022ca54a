using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>
/// At the end of a run on an erasure code, every object has all of its shards undamaged, and its data shards put
/// together are what a client reads. The history ties what clients read to the model. Together with the parity
/// equations this means that any k shards decode to the model.
/// </summary>
internal static class DecodeCheck
{
    /// <summary>Checks the erasure-coded tiers of a cluster that is clean, and to which nobody writes.</summary>
    /// <exception cref="SimulationFailedException">The disks hold something else.</exception>
    public static async Task RunAsync(SimulatedCluster cluster, IObjectClient reader)
    {
        ClusterMap map = cluster.NewestMap!;
        var reads = new List<Task>();
        foreach (PgId group in cluster.Groups.In(map))
        {
            if (cluster.Groups.LayoutOf(group.Pool) is not { } layout)
            {
                continue;
            }

            var collection = new CollectionId(group);
            OsdNode first = cluster.Osds[map.Locate(group).Primary.Value];
            new ShardWatch(cluster, layout).Check(first.FindGroup(group)!);
            OsdNode?[] members =
            [
                .. map.Locate(group)
                    .Acting.Select(osd => cluster.Osds[osd.Value])
                    .OrderBy(osd => osd.FindGroup(group)!.Info.Shard),
            ];
            var objects = new List<ObjectId>();
            first.Store!.ListObjects(collection, null, int.MaxValue, objects);
            foreach (ObjectId id in objects.Where(StoredGroups.IsContent))
            {
                long size = first.ShardOf(collection, id)?.ObjectSize ?? 0;
                byte[] content = new ShardRows(layout, collection, id, members).Assemble(size)
                    ?? throw new SimulationFailedException($"pg {group}: a shard of {id} is damaged after repair");

                // Where data was given up, nobody has waited for the copies that moves have left to be cleared away.
                if (
                    id.Snapshot == ObjectId.NoSnapshot
                    && size > 0
                    && StoredGroups.StayOf(first.Store, collection, id)?.Record.IsArriving != true
                )
                {
                    long from = 0;
                    foreach (DataExtent lost in StoredGroups.LostRangesOf(first.Store, collection, id))
                    {
                        reads.Add(CompareAsync(reader, cluster.Pool, id, content, from, lost.Offset - from));
                        from = lost.Offset + lost.Length;
                    }

                    reads.Add(CompareAsync(reader, cluster.Pool, id, content, from, Math.Max(0, size + 1 - from)));
                }
            }
        }

        cluster.Coverage.Count("check.decoded", reads.Count);
        await Task.WhenAll(reads);
    }

    private static async Task CompareAsync(
        IObjectClient reader,
        long pool,
        ObjectId id,
        byte[] content,
        long offset,
        long length
    )
    {
        content = content[(int)Math.Min(offset, content.Length)..(int)Math.Min(offset + length, content.Length)];
        ObjectOperation read = new ObjectOperation().Add(OperationCode.Read, offset, length);
        using OperationResult result = await reader.ExecuteAsync(pool, id.Name, read, default, CancellationToken.None);
        if (!result.IsOk || !result.DataOf(0).Span.SequenceEqual(content))
        {
            throw new SimulationFailedException(
                $"the data shards of {id} hold {content.Length} bytes, and a client reads others: {result.Result}"
            );
        }
    }
}
