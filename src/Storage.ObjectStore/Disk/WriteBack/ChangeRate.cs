namespace Storage.ObjectStore.Disk;

/// <summary>How many blocks a second small writes change at the moment: the load that write-back goes beside. Loop
/// only.</summary>
internal struct ChangeRate
{
    // Longer than the pauses of a client that is busy.
    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(250);
    private TimeSpan _since;
    private long _changes;
    private double _last;

    /// <summary>Counts changed blocks.</summary>
    public void Add(int blocks) => _changes += blocks;

    /// <summary>Changes a second in the last whole period.</summary>
    /// <param name="now">The loop's time; asked for after each commit.</param>
    public double PerSecond(TimeSpan now)
    {
        TimeSpan passed = now - _since;
        if (passed >= s_period)
        {
            // Each commit asks, so after two periods without a question the last one had no change.
            _last = passed < 2 * s_period ? _changes / passed.TotalSeconds : 0;
            _changes = 0;
            _since = now;
        }

        return _last;
    }
}
