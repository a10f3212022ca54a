using Storage.Block;

namespace Storage.Volumes;

/// <summary>Remembers when a gateway was frozen or cut off. A guest's write may have waited through that time for the
/// volume's lock, or unread in its connection.</summary>
internal sealed class StallWatch(TimeProvider time, VolumeLockTimes times)
{
    // Linux pauses for up to two minutes before TCP repeats a packet.
    private static readonly TimeSpan s_remembered = TimeSpan.FromMinutes(3);

    private long? _beatenAt;
    private (long From, long To)? _stall;

    private (long From, long To)? Recent =>
        _stall is { } stall && time.GetElapsedTime(stall.To) < s_remembered ? stall : null;

    /// <summary>The gateway has shown a sign of life.</summary>
    public void OnBeaten()
    {
        if (_beatenAt is { } last && time.GetElapsedTime(last) >= times.PathSilence)
        {
            Note(last);
        }

        _beatenAt = time.GetTimestamp();
    }

    /// <summary>The gateway has stalled from a timestamp until now.</summary>
    public void Note(long from) => _stall = (Math.Min(from, Recent?.From ?? from), time.GetTimestamp());

    /// <summary>The lock was taken: returns the recent stall by the wall clock, if any, and forgets it.</summary>
    public (DateTimeOffset From, DateTimeOffset To)? Take()
    {
        OnBeaten(); // after a stall, the lock may be faster than the next sign of life
        (long From, long To)? recent = Recent;
        _stall = null;
        DateTimeOffset now = time.GetUtcNow();
        return recent is { } stall
            ? (now - time.GetElapsedTime(stall.From), now - time.GetElapsedTime(stall.To))
            : null;
    }
}
