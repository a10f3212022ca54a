using System.Globalization;
using Storage.Coding;

namespace Storage.Cluster;

/// <summary>A clock that shows the time on which most monitors agree, whatever this machine's wall clock shows. Its
/// timers and timestamps are the machine's. Until a monitor has told the time, it shows the machine's time. Work that
/// destroys or unlocks by time asks <see cref="ClusterTime.Judge"/>. Any thread may use it.</summary>
/// <param name="machine">This machine's clocks.</param>
/// <param name="read">Returns what the monitors say at this moment.</param>
public sealed class ClusterClock(TimeProvider machine, Func<TimeReading> read) : TimeProvider
{
    /// <summary>Clocks that differ by more than this contradict each other.</summary>
    public static TimeSpan Tolerance { get; } = TimeSpan.FromMinutes(5);

    /// <summary>This machine's own clocks.</summary>
    public TimeProvider Machine => machine;

    /// <summary>How far this machine's wall clock is ahead; zero until a monitor has told the time.</summary>
    public TimeSpan Error => read().ErrorOf(machine.GetUtcNow());

    /// <inheritdoc/>
    public override long TimestampFrequency => machine.TimestampFrequency;

    /// <inheritdoc/>
    public override TimeZoneInfo LocalTimeZone => machine.LocalTimeZone;

    internal DateTimeOffset Earliest =>
        read() switch
        {
            { State: TimeState.Unknown } => machine.GetUtcNow(),
            var reading => reading.Leap < TimeSpan.Zero ? reading.Kept + reading.Leap : reading.Kept,
        };

    /// <summary>Says how far a clock is off, as in <c>40d 0h ahead of</c>.</summary>
    public static string Describe(TimeSpan error) =>
        Durations.Rough(TimeSpan.FromMinutes(Math.Round(error.Duration().TotalMinutes)))
        + (error > TimeSpan.Zero ? " ahead of" : " behind");

    /// <summary>Says how the monitors' clocks have leapt, and how long destructive work waits.</summary>
    public static string DescribeLeap(TimeReading reading)
    {
        DateTimeOffset shown = reading.Kept + reading.Leap;
        string witnesses = reading.IsContradicted ? ". The other daemons' clocks disagree with them" : "";
        string end = reading.IsHeld ? "the monitors' clocks are set right" : $"they show {Text(shown + reading.Wait)}";
        return $"the monitors' clocks show {Text(shown)}, which is {Describe(reading.Leap)} the time that the cluster "
            + $"has kept{witnesses}, so nothing expires until {end}";

        static string Text(DateTimeOffset time) =>
            string.Create(CultureInfo.InvariantCulture, $"{time:yyyy-MM-dd HH:mm} UTC");
    }

    /// <summary>Returns a clock with the same time, and with the timers of another provider.</summary>
    public ClusterClock On(TimeProvider timers) => timers as ClusterClock ?? new ClusterClock(timers, read);

    /// <inheritdoc/>
    public override DateTimeOffset GetUtcNow() => NowBy(read());

    /// <inheritdoc/>
    public override long GetTimestamp() => machine.GetTimestamp();

    /// <inheritdoc/>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        machine.CreateTimer(callback, state, dueTime, period);

    internal TimeVerdict Judge()
    {
        const string Causes =
            "they have no quorum, their clocks disagree, or they run release 1.5 or older; see 'storage health'";
        TimeReading reading = read();
        TimeSpan error = reading.ErrorOf(machine.GetUtcNow());
        string? doubt =
            reading.State == TimeState.Unknown ? $"the monitors have not told the time: {Causes}"
            : reading.Leap != TimeSpan.Zero
                ? $"{DescribeLeap(reading)}; if their clocks are right, run 'storage mon confirm-time'"
            : reading.State == TimeState.Unconfirmed
                ? $"no majority of the monitors has confirmed the time lately: {Causes}"
            : error.Duration() > Tolerance ? $"this machine's clock is {Describe(error)} the cluster's time; set it"
            : null;
        return new TimeVerdict(NowBy(reading), doubt);
    }

    // During a leap the later time counts, because a record that is dated too early expires too early. But if this
    // machine's clock has not leapt, it is a witness for the kept time.
    private DateTimeOffset NowBy(TimeReading reading) =>
        reading.State == TimeState.Unknown ? machine.GetUtcNow()
        : reading.MayLag ? (machine.GetUtcNow() is var own && own > reading.Kept ? own : reading.Kept)
        : reading.Leap > TimeSpan.Zero && (machine.GetUtcNow() - reading.Kept).Duration() > Tolerance
            ? reading.Kept + reading.Leap
        : reading.Kept;
}
