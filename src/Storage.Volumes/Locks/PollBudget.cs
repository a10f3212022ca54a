namespace Storage.Volumes;

/// <summary>Lengthens the pauses between a gateway's looks at contended locks when many of its volumes look, so that
/// together they send about 2000 reads a second. A few volumes are not slowed down. Used on the client's loop.
/// </summary>
/// <param name="time">The loop's clock.</param>
internal sealed class PollBudget(TimeProvider time)
{
    private static readonly TimeSpan s_costOfLook = TimeSpan.FromMicroseconds(500);

    private TimeSpan _debt;
    private long _charged;

    /// <summary>Charges one look, and gives the pause before it.</summary>
    /// <param name="wanted">The pause of a volume that looks alone.</param>
    /// <param name="longest">No pause is longer, whatever the looks cost.</param>
    public TimeSpan Charge(TimeSpan wanted, TimeSpan longest)
    {
        long left = Math.Max(0, (_debt - time.GetElapsedTime(_charged)).Ticks);
        _debt = TimeSpan.FromTicks(Math.Min(left + s_costOfLook.Ticks, longest.Ticks));
        _charged = time.GetTimestamp();
        return TimeSpan.FromTicks(Math.Min(Math.Max(wanted.Ticks, left), longest.Ticks));
    }
}
