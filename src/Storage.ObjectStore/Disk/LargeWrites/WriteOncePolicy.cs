namespace Storage.ObjectStore.Disk;

/// <summary>
/// Decides when small blocks bypass the journal, as side writes: they go to free space at the same time as their batch
/// goes to the ring. That halves the wear, but it scatters objects, and gives the disk two writes for a commit.
/// So it is done on flash, under a load at which write-back would scatter them too. Loop only.
/// </summary>
/// <param name="speed">Tells flash from a hard disk.</param>
/// <param name="writeBack">Knows the load.</param>
/// <param name="space">Tells how much of the free space is unbroken.</param>
/// <param name="figures">Tells whether there is room: a block's old unit stays taken until the next checkpoint.</param>
/// <param name="options">Say what a durable write costs, or that the load does not matter.</param>
internal sealed class WriteOncePolicy(
    DiskSpeed speed,
    WriteBack writeBack,
    SpaceMap space,
    SpaceFigures figures,
    DiskStoreOptions options
)
{
    // Side writes use unbroken space up, and free single units. Large writes must go on finding long runs.
    private const double LeastUnbrokenShare = 0.25;

    // One of so many commits has none: only blocks that return to their places unmask a hard disk behind a cache.
    private const int ProbeInterval = 128;

    // A flush of its own takes longer than that of a durable write. A commit of a few blocks saves too little.
    private const double LeastFlushedBytes = 32 << 10;
    private const double Weight = 1.0 / 64; // of a commit in the mean
    private double _meanCommitBytes;
    private uint _commits;
    private bool _pays;

    /// <inheritdoc cref="IWriteOnceStore.MayWriteOnce"/>
    public bool IsAllowed { get; set; }

    /// <summary>Whether the next small write is to be a side write.</summary>
    public bool Applies => IsAllowed && _pays;

    /// <summary>Blocks that were written so since the store was opened.</summary>
    public long Blocks { get; private set; }

    /// <summary>Decides anew, after each commit.</summary>
    /// <param name="committedBytes">What it has written to the ring and beside it.</param>
    public void Reconsider(long committedBytes)
    {
        _meanCommitBytes += (committedBytes - _meanCommitBytes) * Weight;
        _pays =
            (
                options.WritesOnceAtAnyLoad
                || (
                    speed.CommitsFast
                    && !speed.IsSlow
                    && writeBack.IsLoadHeavy
                    && (!options.FlushesForEachCommit || _meanCommitBytes >= LeastFlushedBytes)
                    && space.UnbrokenShare >= LeastUnbrokenShare
                )
            )
            && figures.HasRoomForCopies
            && ++_commits % ProbeInterval != 0;
    }

    /// <summary>A side write has so many blocks.</summary>
    public void Count(int blocks)
    {
        Blocks += blocks;
        writeBack.CountChanges(blocks);
    }
}
