using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>Decides in which tier objects belong.</summary>
/// <param name="tiers">Moves and settles objects.</param>
#pragma warning disable CA1822, IDE0060
internal sealed class TierPolicy(TierServices tiers)
{
    /// <summary>The heat of a move for which a client waits: its target takes it if it has any room.</summary>
    public const float Urgent = float.PositiveInfinity;

    /// <summary>The pool of the tier in which a write is to create its object; asked in the directory.</summary>
    public long PlaceNew(GroupState group, ClientOperation write)
    {
        IEnumerable<PoolTier> open = group.Pool.Tiering!.Tiers.Where(tier => !tier.IsDraining);
        return ((write.Flags & OperationFlags.Stream) != 0 ? open.Last() : open.First()).Pool;
    }

    /// <summary>Whether a PG of an open tier, whose disks are not full, takes a copy that begins to arrive.</summary>
    public bool Admits(GroupState group, ObjectId id, RecordSwap begin) => true;

    /// <summary>An object has lost its last data, and its record is left.</summary>
    public void OnEmptied(GroupState group, ObjectId id) => tiers.Settle(group.Pool, id, _ => { });

    /// <summary>A mover's change of a record is on its way to the members.</summary>
    public void OnRecordChanged(GroupState group, ObjectId id, RecordSwap swap) { }
}
