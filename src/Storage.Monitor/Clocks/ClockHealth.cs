using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Quorum;
using Storage.Monitor.Status;

namespace Storage.Monitor.Clocks;

/// <summary>What the leader knows of the clocks, and the health checks that follow from it.</summary>
internal sealed record ClockHealth
{
    /// <summary>The cluster's time.</summary>
    public TimeReading Time { get; init; }

    /// <summary>What the monitors' wall clocks show, by the monitors' names.</summary>
    public IReadOnlyList<(string Name, DateTimeOffset Shown)> Monitors { get; init; } = [];

    /// <summary>Whether most monitors have answered, and no majority of them agrees.</summary>
    public bool IsDisputed { get; init; }

    /// <summary>The other daemons and the commands whose clocks are far off, and how far these are ahead.</summary>
    public IReadOnlyList<(string Name, TimeSpan Error)> Others { get; init; } = [];

    /// <summary>Takes stock.</summary>
    public static ClockHealth Of(
        MonitorContext context,
        MonitorRoster roster,
        ClockSurvey survey,
        ReportedClocks others
    )
    {
        SortedDictionary<ulong, DateTimeOffset> shown = survey.Read();
        return new ClockHealth
        {
            Time = context.Carried.Read(),
            Monitors = [.. roster.Monitors.Where(one => shown.ContainsKey(one.Id)).Select(m => (m.Name, shown[m.Id]))],
            IsDisputed = survey.FindAgreed(out bool areMostHeard) is null && areMostHeard,
            Others = others.FindWrong(context.Loop.Now),
        };
    }

    /// <summary>Adds the checks.</summary>
    /// <param name="findings">Where to.</param>
    /// <param name="leader">The leading monitor's name.</param>
    /// <param name="skewAllowed">The difference between two monitors' clocks that is not reported.</param>
    public void Judge(List<HealthFinding> findings, string leader, TimeSpan skewAllowed)
    {
        const string FollowServers = "let the nodes' clocks follow the same time servers (chrony, ntpd)";
        JudgeSkew(findings, leader, skewAllowed, FollowServers);
        (string Name, TimeSpan Error)[] wrong =
        [
            .. Monitors
                .Select(monitor => (Name: "mon." + monitor.Name, Error: Time.ErrorOf(monitor.Shown)))
                .Where(monitor => monitor.Error.Duration() > ClusterClock.Tolerance)
                .Concat(Others.Where(other => !Time.MayLag || other.Error < TimeSpan.Zero))
                .DistinctBy(one =>
                    one.Name.StartsWith("mon.", StringComparison.Ordinal)
                        ? one.Name.Split(' ')[0]
                        : $"{one.Name} {ClusterClock.Describe(one.Error)}"
                ),
        ];
        HealthReport.Add(
            findings,
            HealthCodes.ClockWrong,
            wrong.Length == 1 ? $"the clock of {wrong[0].Name} is wrong" : $"{wrong.Length} clocks are wrong",
            [
                .. wrong.Select(one =>
                    $"the clock of {one.Name} is {ClusterClock.Describe(one.Error)} the cluster's time"
                ),
            ],
            $"{FollowServers}. Until then, programs on those machines let nothing expire"
        );
        HealthReport.Add(
            findings,
            HealthCodes.ClockDisputed,
            "no majority of the monitors agrees on the time, so nothing expires",
            [
                .. from monitor in IsDisputed ? Monitors : []
                select string.Create(
                    CultureInfo.InvariantCulture,
                    $"the clock of mon.{monitor.Name} shows {monitor.Shown:yyyy-MM-dd HH:mm} UTC"
                ),
            ],
            $"{FollowServers}, and start the monitors that are down"
        );
        JudgeLeap(findings);
    }

    private void JudgeLeap(List<HealthFinding> findings)
    {
        const string Confirm = "run 'storage mon confirm-time'";
        string leapt = string.Join(
            ", ",
            Monitors
                .Where(monitor => (monitor.Shown - Time.Kept).Duration() > ClusterClock.Tolerance)
                .Select(monitor => "mon." + monitor.Name)
        );
        (string summary, string remedy) =
            Time.IsContradicted
                ? (
                    $"the time has leapt on {leapt}, but not on the other daemons, so nothing expires",
                    $"set the clock of {leapt}. Only if all the other clocks are the wrong ones, {Confirm}"
                )
            : Time.IsHeld
                ? (
                    "the monitors' clocks have leapt back, so nothing expires",
                    $"if their clocks are wrong, set them. If they are right, {Confirm}"
                )
            : (
                "the monitors' clocks have leapt, or no monitor ran for long, so nothing expires for now",
                $"if their clocks are wrong, set them before then. If they are right, wait, or {Confirm}"
            );
        HealthReport.Add(
            findings,
            HealthCodes.ClockLeap,
            summary,
            Time.Leap == TimeSpan.Zero ? [] : [ClusterClock.DescribeLeap(Time)],
            remedy
        );
    }

    // The measure is the clock that most others are near to, since the leader's may be the wrong one.
    private void JudgeSkew(List<HealthFinding> findings, string leader, TimeSpan allowed, string remedy)
    {
        (string Name, DateTimeOffset Shown) measure = Monitors
            .OrderByDescending(one => Monitors.Count(other => (other.Shown - one.Shown).Duration() <= allowed))
            .ThenBy(one => Time.ErrorOf(one.Shown).Duration() > ClusterClock.Tolerance)
            .ThenBy(one => one.Name != leader)
            .FirstOrDefault();
        (string Name, TimeSpan Skew)[] skewed =
        [
            .. Monitors
                .Select(monitor => (monitor.Name, Skew: monitor.Shown - measure.Shown))
                .Where(monitor => monitor.Skew.Duration() > allowed)
                .OrderBy(monitor => monitor.Name, StringComparer.Ordinal),
        ];
        HealthReport.Add(
            findings,
            HealthCodes.MonClockSkew,
            $"clock skew on {string.Join(", ", skewed.Select(monitor => "mon." + monitor.Name))}",
            [
                .. skewed.Select(monitor =>
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"mon.{monitor.Name}'s clock is {monitor.Skew.Duration().TotalSeconds:0.000} s "
                            + $"{(monitor.Skew > TimeSpan.Zero ? "ahead of" : "behind")} mon.{measure.Name}'s"
                    )
                ),
            ],
            remedy
        );
    }
}
