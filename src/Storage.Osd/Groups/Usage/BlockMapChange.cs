using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>The data path of <see cref="UsageCounters"/> in an erasure-coded PG. There the counters follow from the
/// objects' <see cref="BlockMap"/> alone, so steps on a shard's data and on undo objects mean nothing to
/// them.</summary>
internal static class BlockMapChange
{
    /// <summary>Recognises a transaction that changes at most one live data object of a volume, and neither removes it
    /// nor touches its snapshots. Allocates nothing.</summary>
    /// <param name="transaction">What this member does.</param>
    /// <param name="id">That object; null if there is none.</param>
    /// <param name="newMap">The map that it gets; empty if it keeps its own.</param>
    public static bool IsSimple(Transaction transaction, out ObjectId? id, out ReadOnlySpan<byte> newMap)
    {
        id = null;
        newMap = default;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (IsOfVolume(step.Destination))
            {
                return false;
            }

            if (step.Code is TransactionCode.Clone or TransactionCode.CloneRange || !IsOfVolume(step.Object))
            {
                continue;
            }

            bool isSimple =
                step.Code is TransactionCode.Write or TransactionCode.Zero or TransactionCode.Truncate
                || (step.Code == TransactionCode.SetAttribute && step.Name != SnapSet.Attribute);
            if (!isSimple || step.Object!.Snapshot != ObjectId.NoSnapshot || (id ??= step.Object) != step.Object)
            {
                return false;
            }

            newMap = step.Name == BlockMap.Attribute ? step.Value.Span : newMap;
        }

        return true;
    }

    /// <summary>How many more bytes a clone has for itself when the live object after it gets another map.</summary>
    public static long UnsharedBytes(in BlockMap clone, in BlockMap before, in BlockMap after)
    {
        long blocks = 0;
        for (int block = 0; block < clone.Blocks; block++)
        {
            if (clone.TagOf(block) is not BlockMap.Hole and ulong tag)
            {
                blocks += (before.TagOf(block) == tag ? 1 : 0) - (after.TagOf(block) == tag ? 1 : 0);
            }
        }

        return blocks * StripeLayout.BlockBytes;
    }

    private static bool IsOfVolume(ObjectId? id) =>
        id is not null
        && id.Name.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal)
        && StoredIds.IsContent(id);
}
