namespace Storage.Volumes;

/// <summary>Counts what clients do with an open volume. Lives on the client's loop.</summary>
/// <param name="time">The loop's clock.</param>
public sealed class VolumeLoad(TimeProvider time)
{
    private LoadCounts _now;
    private LoadCounts _taken;
    private long _last = time.GetTimestamp();

    /// <summary>All that was counted.</summary>
    internal LoadCounts Total => _now;

    /// <summary>A read was answered.</summary>
    /// <param name="bytes">Its length.</param>
    /// <param name="took">From its arrival to its answer.</param>
    public void NoteRead(long bytes, TimeSpan took)
    {
        _now.Reads++;
        _now.ReadBytes += bytes;
        _now.ReadTime += took;
    }

    /// <summary>A write, or what zeroes or discards, was answered.</summary>
    /// <param name="bytes">Bytes that were written; 0 if none were sent.</param>
    /// <param name="took">From its arrival to its answer.</param>
    public void NoteWrite(long bytes, TimeSpan took)
    {
        _now.Writes++;
        _now.WriteBytes += bytes;
        _now.WriteTime += took;
    }

    /// <summary>A request was held back by the volume's limits.</summary>
    /// <param name="waited">For how long.</param>
    internal void NoteHeldBack(TimeSpan waited) => _now.HeldBack += waited;

    /// <summary>What was counted since the last call.</summary>
    /// <returns>The counts, and the time since then.</returns>
    internal (LoadCounts Counts, TimeSpan Period) Take()
    {
        (LoadCounts, TimeSpan) since = (_now.Since(_taken), time.GetElapsedTime(_last));
        _taken = _now;
        _last = time.GetTimestamp();
        return since;
    }
}

/// <summary>What clients did with a volume.</summary>
public record struct LoadCounts
{
    /// <summary>Reads answered.</summary>
    public long Reads { get; set; }

    /// <summary>Writes, zeroes and discards answered.</summary>
    public long Writes { get; set; }

    /// <summary>Bytes that clients have read.</summary>
    public long ReadBytes { get; set; }

    /// <summary>Bytes that clients have written.</summary>
    public long WriteBytes { get; set; }

    /// <summary>What the reads took, all together.</summary>
    public TimeSpan ReadTime { get; set; }

    /// <summary>What the writes took, all together.</summary>
    public TimeSpan WriteTime { get; set; }

    /// <summary>The part of both that requests waited because of limits.</summary>
    public TimeSpan HeldBack { get; set; }

    /// <summary>What came since an earlier count.</summary>
    internal readonly LoadCounts Since(LoadCounts earlier) =>
        new()
        {
            Reads = Reads - earlier.Reads,
            Writes = Writes - earlier.Writes,
            ReadBytes = ReadBytes - earlier.ReadBytes,
            WriteBytes = WriteBytes - earlier.WriteBytes,
            ReadTime = ReadTime - earlier.ReadTime,
            WriteTime = WriteTime - earlier.WriteTime,
            HeldBack = HeldBack - earlier.HeldBack,
        };
}
