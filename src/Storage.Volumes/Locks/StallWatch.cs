using Storage.Block;

namespace Storage.Volumes;

/// <summary>A time in which a gateway was frozen or cut off.</summary>
/// <param name="Start">The timestamp at which it began.</param>
/// <param name="End">The timestamp at which it ended.</param>
/// <param name="Before">Who was known to have the volume open before it.</param>
internal readonly record struct Stall(long Start, long End, VolumeOpeners Before);

/// <summary>Remembers when a gateway was frozen or cut off. A guest's write may have waited through that time for the
/// volume's lock, or unread in its connection.</summary>
/// <param name="time">The loop's clock.</param>
/// <param name="times">The pace.</param>
/// <param name="atOpening">Who had the volume open first. The opening itself may stall, before any sign of life.
/// </param>
internal sealed class StallWatch(TimeProvider time, VolumeLockTimes times, VolumeOpeners atOpening)
{
    private long _beatenAt = time.GetTimestamp();
    private VolumeOpeners _known = atOpening;
    private Stall? _stall;

    private Stall? Recent =>
        _stall is { } stall && time.GetElapsedTime(stall.End) < LockWaiters.LongestDelay ? stall : null;

    /// <summary>The gateway has shown a sign of life.</summary>
    /// <param name="known">Who has the volume open, as far as the gateway knows.</param>
    public void OnBeaten(VolumeOpeners known)
    {
        if (time.GetElapsedTime(_beatenAt) >= times.PathSilence)
        {
            Note(_beatenAt);
        }

        (_beatenAt, _known) = (time.GetTimestamp(), known);
    }

    /// <summary>The gateway has stalled from a timestamp until now.</summary>
    public void Note(long since) =>
        _stall = new Stall(Math.Min(since, Recent?.Start ?? since), time.GetTimestamp(), Recent?.Before ?? _known);

    /// <summary>The lock was taken: returns a recent stall, and forgets it.</summary>
    public Stall? Take()
    {
        OnBeaten(_known); // after a stall, the lock may be faster than the next sign of life
        Stall? recent = Recent;
        _stall = null;
        return recent;
    }
}
