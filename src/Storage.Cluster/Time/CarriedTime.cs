namespace Storage.Cluster;

/// <summary>Carries the last reading of the cluster's time on by the monotonic clock, so that a step of the wall clock
/// changes nothing. One thread calls <see cref="Take"/>; any thread may read.</summary>
/// <param name="machine">This machine's clocks.</param>
public sealed class CarriedTime(TimeProvider machine)
{
    private static readonly TimeSpan s_confirmedFor = TimeSpan.FromMinutes(1);

    private readonly long _origin = machine.GetTimestamp();
    private volatile Anchor? _anchor;

    /// <summary>The monotonic clock.</summary>
    public TimeSpan Running => machine.GetElapsedTime(_origin);

    /// <summary>Returns the reading for this moment. It counts as unconfirmed a minute after it was taken.</summary>
    public TimeReading Read() => Read(_anchor, Running);

    /// <summary>Takes a reading. One whose state is unknown changes nothing.</summary>
    /// <param name="reading">What a monitor has said.</param>
    /// <param name="askedAt">When the monitor was asked, by <see cref="Running"/>.</param>
    public void Take(TimeReading reading, TimeSpan askedAt)
    {
        TimeSpan now = Running;
        if (reading.State == TimeState.Unknown || askedAt < TimeSpan.Zero || askedAt > now)
        {
            return;
        }

        // The monitor read its clock at some moment of the round trip. The time moves no further than that proves
        // necessary, so a slow answer does no harm, and a machine with a right clock keeps exactly its own time.
        DateTimeOffset own = Read(_anchor, now).Kept;
        DateTimeOffset latest = reading.Kept + (now - askedAt);
        DateTimeOffset kept =
            own < reading.Kept ? reading.Kept
            : own > latest ? latest
            : own;
        _anchor = new Anchor(reading with { Kept = kept }, now, askedAt + s_confirmedFor);
    }

    private TimeReading Read(Anchor? anchor, TimeSpan now)
    {
        if (anchor is null)
        {
            return new TimeReading(TimeState.Unknown, machine.GetUtcNow());
        }

        (TimeReading taken, TimeSpan passed) = (anchor.Reading, now - anchor.TakenAt);
        return taken with
        {
            State = now < anchor.ConfirmedUntil ? taken.State : TimeState.Unconfirmed,
            Kept = taken.Kept + passed,
            Wait = taken.Wait > passed ? taken.Wait - passed : TimeSpan.Zero,
        };
    }

    private sealed record Anchor(TimeReading Reading, TimeSpan TakenAt, TimeSpan ConfirmedUntil);
}
