namespace Storage.Monitor.Status;

/// <summary>What a monitor's process has read in the pools, so that health can say who suffers.</summary>
/// <param name="Volumes">How many volumes each pool has, by its id; of a pool that does not answer, the last count.
/// </param>
/// <param name="Damage">Whose bytes cannot be read; null if no search for their names has been complete.</param>
public sealed record PoolContents(IReadOnlyDictionary<long, int> Volumes, NamedDamage? Damage = null)
{
    /// <summary>The losses and the unfinished work of S3, which PGs do not know.</summary>
    public BucketHealth Buckets { get; init; } = BucketHealth.None;

    /// <summary>Nothing has been read.</summary>
    public static PoolContents None { get; } = new(new Dictionary<long, int>());
}

/// <summary>The volumes and buckets that have bytes which cannot be read.</summary>
/// <param name="Objects">How many objects were lost, unfound or outdated at the search. The names no longer hold if PGs
/// report another number.</param>
/// <param name="Volumes">Whole names, without snapshots.</param>
/// <param name="Buckets">Names.</param>
public sealed record NamedDamage(long Objects, IReadOnlyList<string> Volumes, IReadOnlyList<string> Buckets);
