namespace Storage.Services;

/// <summary>Measures for how long a job's record has shown no sign of life. It compares no clocks of two machines.
/// </summary>
/// <param name="time">The observer's clock.</param>
/// <param name="interval">The usual time between two readings.</param>
internal sealed class RunnerWatch(TimeProvider time, TimeSpan interval)
{
    private (ulong Owner, ulong Renewals, int Attempts, bool HasRunner)? _seen;
    private long _lastReading;

    /// <summary>For how long the record has been read without a change.</summary>
    public TimeSpan Silence { get; private set; }

    /// <summary>Whether a runner has shown a sign of life since the first reading.</summary>
    public bool HasSeenLife { get; private set; }

    /// <summary>Notes one reading.</summary>
    public void Note(StoredJob job)
    {
        var now = (job.Record.Owner, job.Record.Renewals, job.Job.Attempts, job.HasRunner);
        HasSeenLife |= _seen is not null && _seen != now && job.HasRunner;

        // While the record could not be read, the runner could not renew it either. That time does not count.
        TimeSpan gap = time.GetElapsedTime(_lastReading);
        Silence = _seen != now ? TimeSpan.Zero : Silence + (gap < interval * 2 ? gap : interval * 2);
        (_seen, _lastReading) = (now, time.GetTimestamp());
    }
}
