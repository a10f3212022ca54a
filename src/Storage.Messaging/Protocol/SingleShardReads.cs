using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>Tells clients and OSDs alike which reads one member of an erasure-coded PG can answer alone.</summary>
public static class SingleShardReads
{
    /// <summary>Finds the data shard that holds all bytes which an operation reads. Steps that read metadata do not
    /// matter, because every member has the metadata.</summary>
    /// <param name="layout">The pool's.</param>
    /// <param name="steps">The operation's packed steps.</param>
    /// <param name="shard">The shard's number.</param>
    /// <returns>False if the operation reads no data, or if a step reaches beyond one unit, or if two steps need
    /// different shards.</returns>
    public static bool TryFindShard(StripeLayout layout, ReadOnlySpan<byte> steps, out int shard)
    {
        shard = -1;
        var reader = new WireReader(steps);
        while (reader.Remaining > 0)
        {
            OperationStep step = OperationStep.Decode(ref reader);
            if (step.Code != OperationCode.Read)
            {
                continue;
            }

            long leftInUnit = layout.UnitBytes - (step.Offset & (layout.UnitBytes - 1));
            if (
                step.Offset is < 0 or >= StripeLayout.LargestObjectBytes
                || step.Length <= 0
                || step.Length > leftInUnit
            )
            {
                return false;
            }

            int holder = layout.ShardOf((int)(step.Offset / StripeLayout.BlockBytes));
            if (shard >= 0 && holder != shard)
            {
                return false;
            }

            shard = holder;
        }

        return shard >= 0;
    }
}
