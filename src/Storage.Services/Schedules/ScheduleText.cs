using Storage.Contracts;

namespace Storage.Services;

/// <summary>How commands and pages write a schedule's settings.</summary>
public static class ScheduleText
{
    /// <summary>The time between two runs as one would type it, such as <c>6h</c>.</summary>
    public static string Interval(Schedule schedule) =>
        schedule.EverySeconds switch
        {
            long seconds when seconds % TimeSpan.SecondsPerDay == 0 => $"{seconds / TimeSpan.SecondsPerDay}d",
            long seconds when seconds % TimeSpan.SecondsPerHour == 0 => $"{seconds / TimeSpan.SecondsPerHour}h",
            long seconds when seconds % 60 == 0 => $"{seconds / 60}m",
            long seconds => $"{seconds}s",
        };

    /// <summary>Says what has come of asking for a run, given the reply.</summary>
    public static string AfterAsking(Schedule schedule) =>
        $"schedule {schedule.Name}: a {schedule.Kind} is "
        + (schedule.Running ? "under way, so no other was added" : "due now");

    /// <summary>The state for a reader, in which <c>running</c> stands for an active schedule with a run under way.
    /// </summary>
    public static string State(Schedule schedule) =>
        schedule switch
        {
            { Running: true, State: "active" } => "running",
            { Running: true, State: "paused" } => "paused, running",
            _ => schedule.State,
        };

    /// <summary>Which snapshots or backups stay, such as <c>24 last, 7 daily</c>, or <c>all</c>.</summary>
    public static string Keeps(Schedule schedule)
    {
        BackupRetention keep = schedule.Keep ?? new();
        (string Rule, int Count)[] rules =
        [
            ("last", keep.Last),
            ("hourly", keep.Hourly),
            ("daily", keep.Daily),
            ("weekly", keep.Weekly),
            ("monthly", keep.Monthly),
        ];
        return string.Join(
            ", ",
            rules.Where(one => one.Count > 0).Select(one => $"{one.Count} {one.Rule}").DefaultIfEmpty("all")
        );
    }

    /// <summary>Writes what a user has typed for the time between two runs into a change: a duration or a cron line.
    /// </summary>
    /// <param name="request">The change.</param>
    /// <param name="every">The text.</param>
    /// <param name="warn">Told of a text that may not be read as it was meant.</param>
    /// <exception cref="Coding.OperatorException">It is neither.</exception>
    public static void SetEvery(UpdateScheduleRequest request, string every, Action<string> warn)
    {
        if (CronLines.LooksLikeOne(every))
        {
            request.Cron = every;
        }
        else
        {
            request.EverySeconds = (long)Coding.Durations.Parse(every, warn: warn).TotalSeconds;
        }
    }
}
