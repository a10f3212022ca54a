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

    /// <summary>Returns this machine's own clocks, for dealings with programs outside of the cluster.</summary>
    public static TimeProvider OfMachine(this TimeProvider time) => time is ClusterClock clock ? clock.Machine : time;
}
