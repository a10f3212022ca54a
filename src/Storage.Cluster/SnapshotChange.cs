using Storage.Wire;

namespace Storage.Cluster;

/// <summary>What an epoch changes in a pool's sets of removed snapshots.</summary>
/// <param name="Removed">Ids that come into <see cref="PoolInfo.RemovedSnapshots"/>.</param>
/// <param name="Left">Ids that leave it.</param>
/// <param name="Purged">Ids that come into <see cref="PoolInfo.PurgedSnapshots"/>, which none ever leaves.</param>
public sealed record SnapshotChange(SnapshotIntervals Removed, SnapshotIntervals Left, SnapshotIntervals Purged)
{
    internal const int SmallestSize = 12;

    /// <summary>The pool's barrier in the map before; the increment leaves out the
    /// <see cref="PoolInfo.VolumeBarriers"/> up to it. Only the writer needs it, so it is not written.</summary>
    internal ulong BarrierBefore { get; init; }

    /// <summary>Compares a pool with what it was.</summary>
    /// <param name="before">The pool as it was.</param>
    /// <param name="after">The pool as it becomes.</param>
    /// <returns>The change.</returns>
    public static SnapshotChange Between(PoolInfo before, PoolInfo after)
    {
        ArgumentNullException.ThrowIfNull(before);
        ArgumentNullException.ThrowIfNull(after);
        return new SnapshotChange(
            after.RemovedSnapshots.Except(before.RemovedSnapshots),
            before.RemovedSnapshots.Except(after.RemovedSnapshots),
            after.PurgedSnapshots.Except(before.PurgedSnapshots)
        )
        {
            BarrierBefore = before.SnapshotBarrier,
        };
    }

    internal PoolInfo ApplyTo(PoolInfo pool, PoolInfo? before) =>
        before is null
            ? throw new MalformedDataException($"pool {pool.Id} is changed, and the map before has none")
            : pool with
            {
                RemovedSnapshots = before.RemovedSnapshots.Except(Left).Union(Removed),
                PurgedSnapshots = before.PurgedSnapshots.Union(Purged),
                VolumeBarriers = pool.VolumeBarriers.After(before.VolumeBarriers),
            };

    internal void Encode(WireWriter writer)
    {
        Removed.Encode(writer);
        Left.Encode(writer);
        Purged.Encode(writer);
    }

    internal static SnapshotChange Decode(ref WireReader reader) =>
        new(
            SnapshotIntervals.Decode(ref reader),
            SnapshotIntervals.Decode(ref reader),
            SnapshotIntervals.Decode(ref reader)
        );
}
