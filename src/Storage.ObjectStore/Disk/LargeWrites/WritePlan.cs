using System.Runtime.InteropServices;

namespace Storage.ObjectStore.Disk;

/// <summary>What goes straight to newly allocated space of each Write step of one transaction, new or replayed. Used
/// again for the next one.</summary>
internal sealed class WritePlan
{
    private readonly List<DirectWrite> _writes = [];
    private readonly List<DirectRun> _runs = [];
    private readonly List<uint> _checksums = [];
    private int _runStart; // of the step that is being added
    private int _checksumStart;

    /// <summary>One for each Write step, in order.</summary>
    public ReadOnlySpan<DirectWrite> Writes => CollectionsMarshal.AsSpan(_writes);

    /// <summary>The journal has the data of the large writes too. See <see cref="WriteStaging"/>.</summary>
    public bool IsStaged { get; set; }

    /// <summary>All runs.</summary>
    public ReadOnlySpan<DirectRun> Runs => CollectionsMarshal.AsSpan(_runs);

    /// <summary>The runs of the step that is being added.</summary>
    public ReadOnlySpan<DirectRun> NewRuns => Runs[_runStart..];

    /// <summary>The checksums of the step that is being added.</summary>
    public ReadOnlySpan<uint> NewChecksums => CollectionsMarshal.AsSpan(_checksums)[_checksumStart..];

    public ReadOnlySpan<DirectRun> RunsOf(in DirectWrite write) => Runs.Slice(write.RunStart, write.RunCount);

    /// <summary>From that of a write's first block on; there is one for each that is not compressed.</summary>
    public ReadOnlySpan<uint> ChecksumsFrom(in DirectWrite write) =>
        CollectionsMarshal.AsSpan(_checksums)[write.ChecksumStart..];

    /// <summary>Adds the blocks of the side writes to a list.</summary>
    public void ListSideBlocks(List<(long Unit, uint Checksum)> blocks)
    {
        foreach (DirectWrite write in _writes.Where(write => write.IsSideWrite))
        {
            int next = write.ChecksumStart;
            foreach (DirectRun run in RunsOf(in write))
            {
                for (long unit = run.Start; unit < run.Start + run.Count; unit++)
                {
                    blocks.Add((unit, _checksums[next++]));
                }
            }
        }
    }

    public void Clear()
    {
        _writes.Clear();
        _runs.Clear();
        _checksums.Clear();
        _runStart = _checksumStart = 0;
        IsStaged = false;
    }

    /// <summary>Adds units to the step that is being added.</summary>
    public void AddRun(in DirectRun run) => _runs.Add(run);

    /// <summary>Adds a block's checksum to the step that is being added.</summary>
    public void AddChecksum(uint checksum) => _checksums.Add(checksum);

    /// <summary>Ends the step that is being added.</summary>
    /// <param name="firstBlock">First block of the object.</param>
    /// <param name="blocks">Blocks; 0 if it has no such part.</param>
    /// <param name="job">Its compression; null if it stays plain.</param>
    /// <param name="isSideWrite">See <see cref="JournalBatch.PendingSideWrites"/>.</param>
    public void EndWrite(long firstBlock, int blocks, PackJob? job = null, bool isSideWrite = false)
    {
        _writes.Add(
            new DirectWrite(firstBlock, blocks, _runStart, _runs.Count - _runStart, _checksumStart, job, isSideWrite)
        );
        (_runStart, _checksumStart) = (_runs.Count, _checksums.Count);
    }
}

/// <summary>Where the next Write step finds its data while a transaction is applied.</summary>
/// <param name="batch">The batch that has the inline data.</param>
/// <param name="dataOffset">Where in it.</param>
/// <param name="plan">The rest.</param>
internal ref struct ApplyCursor(JournalBatch batch, int dataOffset, WritePlan plan)
{
    private int _next;

    public readonly JournalBatch Batch => batch;

    public readonly WritePlan Plan => plan;

    public int DataOffset { get; set; } = dataOffset;

    public DirectWrite TakeDirect() => plan.Writes[_next++];
}
