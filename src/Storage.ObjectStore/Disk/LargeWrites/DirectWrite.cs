namespace Storage.ObjectStore.Disk;

/// <summary>The part of a Write step that went straight to newly allocated space; Blocks is 0 if none did.</summary>
/// <param name="FirstBlock">First block of the object.</param>
/// <param name="Blocks">Blocks.</param>
/// <param name="RunStart">Its first run.</param>
/// <param name="RunCount">Its runs.</param>
/// <param name="ChecksumStart">The checksum of its first block that is not compressed.</param>
/// <param name="Job">Its compression, which begins once the transaction is applied; null if it stays plain.</param>
/// <param name="IsSideWrite">See <see cref="JournalBatch.PendingSideWrites"/>.</param>
internal readonly record struct DirectWrite(
    long FirstBlock,
    int Blocks,
    int RunStart,
    int RunCount,
    int ChecksumStart,
    PackJob? Job,
    bool IsSideWrite
);

/// <summary>Units one behind the other: as many blocks, or one blob.</summary>
/// <param name="Start">The first unit.</param>
/// <param name="Count">Units.</param>
/// <param name="Blob">What lies there, if it is compressed.</param>
/// <param name="PackedAt">Where in the write's packed bytes.</param>
internal readonly record struct DirectRun(long Start, uint Count, Blob? Blob = null, int PackedAt = 0)
{
    /// <summary>Blocks of the object that it holds.</summary>
    public int Blocks => Blob?.Blocks ?? (int)Count;

    /// <summary>Of the blocks that go to some plain runs, those from a unit on; empty if no run has it.</summary>
    public static ReadOnlySpan<byte> Find(ReadOnlySpan<DirectRun> runs, ReadOnlySpan<byte> blocks, long unit)
    {
        long before = 0;
        foreach (ref readonly DirectRun run in runs)
        {
            if ((ulong)(unit - run.Start) < run.Count)
            {
                return blocks[((int)(before + unit - run.Start) * StoreLimits.BlockSize)..];
            }

            before += run.Count;
        }

        return default;
    }
}
