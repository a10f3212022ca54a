namespace Storage.ObjectStore.Disk;

/// <summary>
/// What a write to a place of its own costs on the data device, as write-back has measured it. What the kernel says of
/// a device is no guide: most virtual disks claim to rotate. Loop only.
/// </summary>
internal sealed class DiskSpeed
{
    private const double SlowSeconds = 0.001; // flash takes a tenth of this, a hard disk several times as long
    private const double LeastSeconds = 1e-6;
    private const double Weight = 0.25; // of a new sample
    private const double MostGrowth = 4; // of a sample over the mean: one stall of the process is no slow disk
    private const int LeastFlushedBlocks = 256; // a flush of fewer costs mostly what an empty flush costs
    private const int RememberedCommits = 64;
    private static readonly TimeSpan s_slowCommit = TimeSpan.FromMilliseconds(4); // a turn of the fastest hard disks
    private int _fastCommits; // up with a fast one, down with a slow one
    private double _writeSeconds;
    private double _flushSeconds;
    private long _unflushedBlocks;

    /// <summary>False until the first blocks have returned to their places.</summary>
    public bool IsMeasured => _writeSeconds > 0;

    /// <summary>Scattered writes that the disk makes in a second; 0 until that is measured.</summary>
    public double WritesPerSecond => IsMeasured ? 1 / (_writeSeconds + _flushSeconds) : 0;

    /// <summary>True if the disk behaves like a hard disk.</summary>
    public bool IsSlow => _writeSeconds + _flushSeconds >= SlowSeconds;

    /// <summary>True if the journal lies on this device, and most of its last writes were too fast for a hard
    /// disk.</summary>
    public bool CommitsFast => _fastCommits > RememberedCommits / 2;

    /// <summary>True if the disk has shown that seeks are cheap.</summary>
    public bool IsFlash => IsMeasured ? !IsSlow : CommitsFast;

    /// <summary>Reads and writes for clients that the data device was given since the store was opened.</summary>
    public long ClientOperations { get; private set; }

    /// <summary>The data device is given a read or a write for a client.</summary>
    public void CountClientOperation() => ClientOperations++;

    /// <summary>Write-back has written blocks, which the disk may still hold in its cache.</summary>
    public void CountUnflushed(int blocks) => _unflushedBlocks += blocks;

    /// <summary>So many scattered writes took so long together.</summary>
    public void OnScattered(int writes, TimeSpan elapsed)
    {
        double sample = Math.Max(LeastSeconds, elapsed.TotalSeconds / writes);
        _writeSeconds = IsMeasured
            ? _writeSeconds + ((Math.Min(sample, _writeSeconds * MostGrowth) - _writeSeconds) * Weight)
            : sample;
    }

    /// <summary>A commit on this device took so long.</summary>
    public void OnCommitted(TimeSpan elapsed) =>
        _fastCommits = Math.Clamp(_fastCommits + (elapsed < s_slowCommit ? 1 : -1), 0, RememberedCommits);

    /// <summary>A flush took so long. A disk with a write cache does the writes' work only then.</summary>
    public void OnFlushed(TimeSpan elapsed)
    {
        _flushSeconds = elapsed.TotalSeconds / Math.Max(LeastFlushedBlocks, _unflushedBlocks);
        _unflushedBlocks = 0;
    }
}
