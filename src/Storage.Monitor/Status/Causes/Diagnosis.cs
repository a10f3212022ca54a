using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Status;

/// <summary>The cluster's health as an operator wants to hear it: what is wrong, and who suffers.</summary>
/// <param name="Headline">The first line; empty if no check is raised that is not muted.</param>
/// <param name="Causes">The most pressing first.</param>
/// <param name="Checks">All that are raised, in the order of their causes; muted ones last.</param>
public sealed record Diagnosis(string Headline, IReadOnlyList<Cause> Causes, IReadOnlyList<HealthFinding> Checks)
{
    /// <summary>Looks at a cluster, on its leading monitor.</summary>
    /// <param name="state">The replicated state.</param>
    /// <param name="statistics">What OSDs reported.</param>
    /// <param name="quorum">The quorum.</param>
    /// <param name="policy">The rules in effect.</param>
    /// <param name="now">Time on the loop.</param>
    public static Diagnosis Make(
        MapState state,
        ClusterStatistics statistics,
        QuorumView quorum,
        MonitorPolicy policy,
        TimeSpan now
    )
    {
        PgView[] views = state.Map is null ? [] : [.. statistics.Views(state.Map, now, policy.StaleAfter)];
        IReadOnlyList<HealthFinding> raised = HealthReport.Make(state, statistics, quorum, policy, views);
        if (raised.Count == 0)
        {
            return new Diagnosis("", [], []);
        }

        ClusterMap map = state.Map!.WithoutTrash;
        var states = new PoolStates(map, statistics, views, policy.FullRatio);
        var text = new CauseText(map, quorum, states);
        var places = new DaemonPlaces(map, state, statistics, quorum, now);
        AbsentSite? site = AbsentSite.Find(map, statistics, places, quorum.SiteView, now);
        var findings = new Findings([.. raised.Select(check => site?.Advise(check, places) ?? check)], places);
        List<Cause> found = new DaemonCauses(map, statistics, places, findings, text).Find(site);
        new CauseFinder(map, states, findings, found).Complete(quorum.UnixMilliseconds, quorum.Jobs);
        found.ForEach(cause => cause.Effect = text.Effect(cause.Pools));
        found.FindAll(Stops).ForEach(cause => cause.NextStep += text.WayToWrite(cause.Pools));
        if (Sites.SiteHealth.FindQuorumRisk(map, quorum.Absent) is { } risk)
        {
            found
                .FindAll(cause => cause.Checks.Any(check => check.Is(HealthCodes.MonDown)))
                .ForEach(cause => cause.NextStep += $". {risk}");
        }

        CauseMute.Apply(state.Records, found);

        // Causes of daemons were found first, and stay before others of the same weight.
        Cause[] causes =
        [
            .. found
                .OrderByDescending(Counts)
                .ThenByDescending(Stops)
                .ThenByDescending(cause => cause.Harm >= DataState.Damaged ? cause.Harm : DataState.Healthy)
                .ThenBy(cause => cause.IsMuted)
                .ThenByDescending(cause => IsSuspect(cause) ? HealthLevel.Error : cause.Level)
                .ThenBy(cause => cause.Own[0].Is(HealthCodes.PgDegraded, HealthCodes.PgAvailability))
                .ThenByDescending(cause => cause.Harm),
        ];
        return new Diagnosis(
            Tell([.. causes.Where(Counts)], text),
            causes,
            [.. causes.SelectMany(cause => cause.Checks).Distinct().OrderBy(check => check.IsMuted)]
        );
    }

    private static bool Stops(Cause cause) => cause is { Harm: >= DataState.ReadOnly, Osds.Count: > 0 };

    private static bool Counts(Cause cause) => !cause.HasMute && cause.Checks.Any(check => !check.IsMuted);

    // It stands before the damage, whose repair waits while that disk's OSD is down.
    private static bool IsSuspect(Cause cause) => cause.SuspectedOf is { } damage && Counts(damage);

    // Two failures that stop clients only together are both named. PGs that wait for no known reason, as while they
    // peer, would only lengthen the line.
    private static string Tell(Cause[] causes, CauseText text)
    {
        Cause[] stopping = [.. causes.Where(Stops)];
        Cause[] told = stopping.Length > 0 ? stopping : [.. causes.Take(1)];
        string effect = text.Effect(told.SelectMany(cause => cause.Pools));
        string damage = told.Any(IsSuspect) ? "; PGs with a copy there are inconsistent" : "";
        return CauseText.Join(told.Select(cause => cause.What)) + damage + (effect.Length > 0 ? "; " + effect : "");
    }
}
