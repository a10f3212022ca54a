using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Which writes go on when a disk is full or the pool is at its quota: those that need no new space, so that a guest
/// whose disk was written before notices nothing, and what deletions need.
/// </summary>
/// <param name="host">Knows how full the disks are.</param>
/// <param name="state">The group's.</param>
internal sealed class WriteRoom(IPlacementGroupHost host, GroupState state)
{
    /// <summary>How long a write waits for room that may come back by itself.</summary>
    public static readonly TimeSpan LongestWait = TimeSpan.FromSeconds(30);

    /// <summary>The last write that did not fit needs no new space, and the reserve may soon be back: shards keep there
    /// what they overwrite, until all of them have the write.</summary>
    public bool MayFitSoon { get; private set; }

    /// <summary>Whether all members have room for a few more bytes of metadata.</summary>
    public bool TakesNotes => LeastRoom().TakesNotes;

    /// <summary>Whether all members have room for so many more bytes of objects, below the limit for clients or that
    /// for background work.</summary>
    public bool Takes(long bytes, bool isBackground) =>
        (isBackground ? LeastBackgroundRoom() : LeastRoom().Growth) > Math.Max(0, bytes) / state.DataShards;

    /// <summary>A write that would not fit on some member goes to none.</summary>
    public bool IsEnough(ClientOperation operation, Transaction transaction, in WriteEvaluation evaluation, bool clones)
    {
        MayFitSoon = false;
        DiskRoom room = LeastRoom();
        int bytes = transaction.DataLength;
        if (operation.IsBackgroundMove && bytes > 0 && !Takes(bytes, isBackground: true))
        {
            return false; // the move began with room, but its clones or other moves have taken that
        }

        bool isAtQuota = state.Pool.IsFull && !operation.IsMover; // a move adds nothing to a pool
        if (room.Growth > 0 && bytes < room.Reserve && !isAtQuota)
        {
            return true; // nearly always
        }

        if ((operation.Flags & OperationFlags.FullTry) != 0)
        {
            return (bytes == 0 || bytes <= room.Reserve)
                && (room.TakesNotes || !GrowsMetadata(operation.Object, transaction, in evaluation));
        }

        if ((room.Growth <= 0 || isAtQuota) && GrowsMetadata(operation.Object, transaction, in evaluation))
        {
            return false;
        }

        if (isAtQuota && FillsHoles(transaction))
        {
            return false;
        }

        long growth = GrowthOf(transaction, clones && evaluation.Existed);
        MayFitSoon = state.Layout is not null && growth == 0;
        return (growth == 0 || (room.Growth > 0 && growth <= room.Reserve)) && (bytes == 0 || room.Reserve > 0);
    }

    /// <summary>For a write that has found no room although there should be some: what was written over comes back with
    /// the store's next checkpoint. What shards keep to undo a write comes back as well, and no store counts that as
    /// returning.</summary>
    /// <returns>Null if waiting would not help, or has taken too long.</returns>
    public Verdict? AwaitReturn(ClientOperation operation) =>
        (host.Store.Usage.ReturningBytes > 0 || state.Layout is not null) && host.Now - operation.Arrived <= LongestWait
            ? Verdict.WaitFor(WaitReason.Space)
            : null;

    private DiskRoom LeastRoom()
    {
        DiskRoom least = host.RoomOf(state.Self);
        foreach (PeerState peer in state.Peers.Values)
        {
            least = peer.IsActivated ? least.And(host.RoomOf(peer.Osd)) : least;
        }

        return least;
    }

    private long LeastBackgroundRoom()
    {
        long least = host.BackgroundRoomOf(state.Self);
        foreach (PeerState peer in state.Peers.Values)
        {
            least = peer.IsActivated ? Math.Min(least, host.BackgroundRoomOf(peer.Osd)) : least;
        }

        return least;
    }

    // A quota does not stop a write over blocks that a snapshot keeps. A file system rewrites its journal and its
    // metadata to delete a file, and shuts down if it cannot. The monitors bound the excess by refusing snapshots.
    private bool FillsHoles(Transaction transaction)
    {
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Code == TransactionCode.Write && step.Length > 0)
            {
                long blocks =
                    ((step.Offset + step.Length - 1) / StoreLimits.BlockSize)
                    - (step.Offset / StoreLimits.BlockSize)
                    + 1;
                StoredSize held = state.Content.Measure(state.Collection, step.Object!, null, step.Offset, step.Length);
                if (held.Bytes < blocks * StoreLimits.BlockSize)
                {
                    return true;
                }
            }
        }

        return false;
    }

    // Bytes of the disk, as this one has the object; others may share less with clones.
    private long GrowthOf(Transaction transaction, bool clones)
    {
        long growth = 0;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            clones |= step.Code == TransactionCode.Clone; // all that is written over belongs to a clone as well
            if (step.Code == TransactionCode.Write && step.Length > 0)
            {
                growth += clones
                    ? step.Length
                    : state.Content.GetGrowth(state.Collection, step.Object!, step.Offset, step.Length).DiskBytes;
            }
        }

        return growth;
    }

    private bool GrowsMetadata(ObjectId id, Transaction transaction, in WriteEvaluation evaluation)
    {
        if (evaluation.Exists && !evaluation.Existed)
        {
            return true;
        }

        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            bool grows = step.Code switch
            {
                TransactionCode.SetAttribute => !host.Store.TryGetAttribute(
                    state.Collection,
                    id,
                    step.Name!,
                    out ReadOnlyMemory<byte> known
                )
                    || known.Length < step.Value.Length,
                TransactionCode.SetOmap => !host.Store.TryGetOmap(
                    state.Collection,
                    id,
                    step.Key.Span,
                    out ReadOnlyMemory<byte> known
                )
                    || known.Length < step.Value.Length,
                _ => false,
            };
            if (grows)
            {
                return true;
            }
        }

        return false;
    }
}
