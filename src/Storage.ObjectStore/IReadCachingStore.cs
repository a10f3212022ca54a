namespace Storage.ObjectStore;

/// <summary>A store that can keep copies of its disk's hot blocks on a faster device.</summary>
public interface IReadCachingStore
{
    /// <summary>The figures of its read cache; null if it has none.</summary>
    ReadCacheFigures? ReadCache { get; }

    /// <summary>Limits the read cache, within a second. Does nothing in a store without one.</summary>
    /// <param name="bytes">The most that it may take; 0 switches it off, and <see cref="long.MaxValue"/> is no
    /// limit.</param>
    void LimitReadCache(long bytes);
}

/// <summary>The state of a read cache, and what it has done since the store was opened.</summary>
public readonly record struct ReadCacheFigures
{
    /// <summary>What it may take at the moment.</summary>
    public long CapacityBytes { get; init; }

    /// <summary>The valid copies that it holds.</summary>
    public long HeldBytes { get; init; }

    /// <summary>The memory of its index.</summary>
    public long MemoryBytes { get; init; }

    /// <summary>Reads that found all their blocks in it. Scans and background work are not counted.</summary>
    public long Hits { get; init; }

    /// <summary>Reads that went to the disk. Scans and background work are not counted.</summary>
    public long Misses { get; init; }

    /// <summary>Bytes that it has served, to any kind of read.</summary>
    public long ReadBytes { get; init; }

    /// <summary>Bytes written to its device.</summary>
    public long WrittenBytes { get; init; }

    /// <summary>Operations of its device that have failed, and copies that did not match their checksums.</summary>
    public long Errors { get; init; }

    /// <summary>Whether it is off because of errors.</summary>
    public bool IsSuspended { get; init; }
}
