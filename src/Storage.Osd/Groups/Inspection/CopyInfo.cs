using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What one copy of a PG held at one moment.</summary>
/// <param name="LastUpdate">The newest log entry, or <paramref name="LogTail"/> if the log is empty.</param>
/// <param name="LogTail">The log holds what came after this.</param>
/// <param name="LastEpochStarted">First epoch of the newest interval that the copy has started.</param>
/// <param name="IsComplete">False while the copy is being filled.</param>
/// <param name="BackfillCursor">While it is being filled: the last object that it has; null for none.</param>
/// <param name="Shard">Which shard of an erasure-coded PG the copy is; null for a whole copy, and before it has
/// one.</param>
public readonly record struct CopyInfo(
    PgVersion LastUpdate,
    PgVersion LogTail,
    Epoch LastEpochStarted,
    bool IsComplete,
    ObjectId? BackfillCursor,
    int? Shard
)
{
    /// <summary>The objects and their bytes, clones included, by the copy's counters; null while they are
    /// estimated.</summary>
    public (long Objects, long Bytes)? Counted { get; init; }

    /// <summary>Whether the copy is filled as far as an object.</summary>
    public bool Covers(ObjectId id) => IsComplete || (BackfillCursor is not null && id <= BackfillCursor);

    internal static CopyInfo Of(PgInfo info) =>
        new(
            info.LastUpdate,
            info.LogTail,
            info.LastEpochStarted,
            info.IsComplete,
            info.BackfillCursor,
            info.Shard == PgInfo.NoShard ? null : info.Shard
        )
        {
            Counted = info.CountsEstimated ? null : (info.Objects, info.Bytes),
        };
}
