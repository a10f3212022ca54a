namespace Storage.ObjectStore.Disk;

/// <summary>Refuses data that the disk has no room for, and has room come back in time. Loop only.</summary>
internal sealed class SpaceLimit(
    Superblock super,
    SpaceParts space,
    FreedUnits freed,
    SpaceFigures figures,
    Checkpointer checkpointer,
    double fullRatio
)
{
    private const int BlockSize = StoreLimits.BlockSize;

    /// <summary>Makes sure that a transaction's data finds room.</summary>
    /// <exception cref="StoreFullException">It would not.</exception>
    public void Require(Transaction transaction)
    {
        long wanted = 0;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Code == TransactionCode.Write && step.Length > 0)
            {
                wanted += (step.Offset + step.Length - 1) / BlockSize - step.Offset / BlockSize + 1;
            }
        }

        if (figures.UnitsTaken + wanted > super.DataUnits * fullRatio)
        {
            StoreUsage usage = figures.Usage;
            if (usage.ReturningBytes > 0)
            {
                checkpointer.Request(); // what was removed or written over comes back with the next checkpoint
            }

            throw new StoreFullException(
                $"{wanted * BlockSize} bytes wanted; {usage.UsedBytes} of {usage.TotalBytes} are used, "
                    + $"{freed.Count * BlockSize} about to be freed, and writes end at {fullRatio:P0}"
            );
        }
    }

    /// <summary>Freed units can be used again after the next checkpoint, which comes earlier if there are many: on a
    /// disk that fills up nobody should be refused for want of space that is only waiting to be given back. It
    /// also comes earlier if the changes of the space map take much memory.</summary>
    public void Reclaim()
    {
        const double Busy = 0.75;
        const int MostRuns = 1 << 17;
        const int RoomPerWaiting = 64; // a large disk that is busy still has room for hours of overwrites
        double limit = super.DataUnits * fullRatio;
        double many = Math.Max(256, (limit - figures.UnitsTaken) / RoomPerWaiting);
        if (
            freed.Waiting >= super.DataUnits / 16
            || freed.WaitingRuns >= MostRuns
            || space.NeedsCheckpoint
            || (freed.Waiting >= many && space.Map.Allocated > limit * Busy)
        )
        {
            checkpointer.Request();
        }
    }
}
