using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Decides whether this disk takes a piece that recovery, backfill or a repair sends. A piece that needs new space has
/// to fit below the limit for background work, so that healing never stops the clients. The reserve is open to a piece
/// that only replaces what the disk holds. An object for which a client or a deletion waits may use half of it.
/// </summary>
internal static class CopyRoom
{
    /// <summary>Whether there is room for a piece.</summary>
    /// <param name="host">Knows how full the disk is.</param>
    /// <param name="piece">The steps that would store the piece, under whatever name.</param>
    /// <param name="replaced">The object whose place the copy takes when it is whole.</param>
    /// <param name="isUrgent">Whether a client or a deletion waits for the object.</param>
    public static bool Takes(IPlacementGroupHost host, Transaction piece, ObjectId replaced, bool isUrgent)
    {
        int bytes = piece.DataLength;
        if (bytes == 0 || bytes <= host.BackgroundRoomOf(host.Self))
        {
            return true;
        }

        DiskRoom room = host.RoomOf(host.Self);
        return (isUrgent && bytes <= (room.Growth + room.Reserve) / 2)
            || (bytes <= room.Reserve && !Grows(host.Store, piece, replaced));
    }

    private static bool Grows(IObjectStore store, Transaction piece, ObjectId replaced)
    {
        foreach (ref readonly TransactionStep step in piece.Steps)
        {
            if (
                step.Code == TransactionCode.Write
                && store.GetGrowth(step.Collection, replaced, step.Offset, step.Length).DataBytes > 0
            )
            {
                return true;
            }
        }

        return false;
    }
}
