namespace Storage.Cluster;

/// <summary>The time, and whether anything may be destroyed or unlocked by it.</summary>
/// <param name="Now">The time that was judged. Decide by this one: a second reading may come after a leap.</param>
/// <param name="Doubt">Why such work has to wait, and what to do, as a part of a message; null if it may run.</param>
public readonly record struct TimeVerdict(DateTimeOffset Now, string? Doubt)
{
    /// <summary>Whether a moment has come for certain: false while the time is in doubt.</summary>
    public bool HasReached(DateTimeOffset moment) => Doubt is null && moment <= Now;
}

/// <summary>Questions to a clock that may be a <see cref="ClusterClock"/>.</summary>
public static class ClusterTime
{
    /// <summary>Asks whether something may be destroyed or unlocked by time now. Long work asks again for each thing.
    /// A clock that belongs to no cluster has no doubts.</summary>
    public static TimeVerdict Judge(this TimeProvider time) =>
        time is ClusterClock clock ? clock.Judge() : new TimeVerdict(time.GetUtcNow(), null);

    /// <summary>Whether a lease holds. One that would hold for far longer than it can was written by a wrong clock,
    /// and does not.</summary>
    /// <param name="now">The time.</param>
    /// <param name="until">When the lease ends.</param>
    /// <param name="longest">For how long such a lease is given at most.</param>
    public static bool IsWithinLease(this DateTimeOffset now, DateTimeOffset until, TimeSpan longest) =>
        until > now && until - now <= longest + ClusterClock.Tolerance;

    /// <summary>Returns the time for judging the dates that outsiders have signed: this machine's, unless the monitors
    /// contradict it. After a leap that is the new time at once, so a correction of all clocks locks nobody out.
    /// </summary>
    public static DateTimeOffset GetCheckedWallTime(this TimeProvider time) =>
        time is ClusterClock clock && clock.Error.Duration() <= ClusterClock.Tolerance
            ? clock.Machine.GetUtcNow()
            : time.GetUtcNow();

    /// <summary>Returns the earliest time that it may be. It differs from the clock's only during a leap.</summary>
    public static DateTimeOffset GetEarliestTime(this TimeProvider time) =>
        time is ClusterClock clock ? clock.Earliest : time.GetUtcNow();

    /// <summary>Returns this machine's own clocks, for dealings with programs outside of the cluster.</summary>
    public static TimeProvider OfMachine(this TimeProvider time) => time is ClusterClock clock ? clock.Machine : time;
}
