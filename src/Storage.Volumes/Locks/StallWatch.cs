using Storage.Block;

namespace Storage.Volumes;

/// <summary>Remembers when a gateway was frozen or cut off. A guest's write may have waited through that time for the
/// volume's lock, or unread in its connection.</summary>
internal sealed class StallWatch(TimeProvider time, VolumeLockTimes times)
{
    private long _beatenAt = time.GetTimestamp();
    private VolumeOpeners _known = VolumeOpeners.None;
    private (long End, VolumeOpeners Before)? _stall;

    private (long End, VolumeOpeners Before)? Recent =>
        _stall is { } stall && time.GetElapsedTime(stall.End) < LockWaiters.LongestDelay ? stall : null;

    /// <summary>The gateway has shown a sign of life.</summary>
    /// <param name="known">Who has the volume open, as far as the gateway knows.</param>
    public void OnBeaten(VolumeOpeners known)
    {
        if (time.GetElapsedTime(_beatenAt) >= times.PathSilence)
        {
            Note();
        }

        (_beatenAt, _known) = (time.GetTimestamp(), known);
    }

    /// <summary>The gateway has stalled until now.</summary>
    public void Note() => _stall = (time.GetTimestamp(), Recent?.Before ?? _known);

    /// <summary>The lock was taken: returns the timestamp at which a recent stall ended and the openers that were known
    /// before it, and forgets that stall.</summary>
    public (long End, VolumeOpeners Before)? Take()
    {
        OnBeaten(_known); // after a stall, the lock may be faster than the next sign of life
        (long End, VolumeOpeners Before)? recent = Recent;
        _stall = null;
        return recent;
    }
}
