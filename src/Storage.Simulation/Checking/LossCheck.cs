using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>Damage costs only what it has destroyed: no OSD gives up a block unless a fault has hit that block or its
/// row. That lost bytes never read as anything but an error follows from the history.</summary>
internal sealed class LossCheck(SimulatedCluster cluster)
{
    private readonly HashSet<(string Name, long Block)> _hit = [];

    /// <summary>A fault has damaged a block of a copy or a shard.</summary>
    public void OnDamaged(CollectionId collection, ObjectId id, long offset)
    {
        StripeLayout? layout = cluster.Groups.LayoutOf(collection.Group.Pool);
        int row = (int)(offset / StoreLimits.BlockSize);
        _hit.UnionWith(
            Enumerable
                .Range(0, layout?.DataShards ?? 1)
                .Select(shard => (id.Name, (long)(layout?.BlockAt(shard, row) ?? row)))
        );
    }

    /// <summary>Checks what an OSD writes to its disk, unless an operator has given whole objects up.</summary>
    /// <exception cref="SimulationFailedException">It gives up a sound block.</exception>
    public void OnSubmitted(Transaction transaction)
    {
        foreach (ref readonly TransactionStep step in cluster.IsDataGivenUp ? [] : transaction.Steps)
        {
            foreach (DataExtent lost in StoredGroups.LostRangesSetBy(in step))
            {
                for (
                    long block = lost.Offset / StoreLimits.BlockSize;
                    block * StoreLimits.BlockSize < lost.Offset + lost.Length;
                    block++
                )
                {
                    if (!_hit.Contains((step.Object!.Name, block)))
                    {
                        throw new SimulationFailedException(
                            $"block {block} of {step.Object} is given up, and no fault has hit it"
                        );
                    }
                }
            }
        }
    }
}
