using System.Collections.Immutable;
using Storage.Rpc.Admin;

namespace Storage.Observability;

/// <summary>A time during which a health check was raised.</summary>
/// <param name="Code">The check's code.</param>
/// <param name="Severity">The worst that it was.</param>
/// <param name="Summary">What it said when it was last seen with that severity.</param>
/// <param name="Began">When it was first seen.</param>
/// <param name="Ended">When it was first seen to be gone; null while it lasts.</param>
public sealed record PastAlert(
    string Code,
    HealthStatus Severity,
    string Summary,
    DateTimeOffset Began,
    DateTimeOffset? Ended
);

/// <summary>The health checks that a monitor has seen. One writer; readers get lists that never change.</summary>
public sealed class AlertHistory
{
    /// <summary>How many alerts that have ended are kept.</summary>
    public const int MostEnded = 200;

    /// <summary>The alerts, in the order in which they began.</summary>
    public ImmutableList<PastAlert> All { get; set; } = [];

    /// <summary>Notes the checks that are raised at a time, and ends the alerts of all others.</summary>
    public void Add(IEnumerable<HealthCheck> raised, DateTimeOffset time)
    {
        Dictionary<string, HealthCheck> fresh = raised.DistinctBy(one => one.Code).ToDictionary(one => one.Code);
        List<PastAlert> all = [];
        foreach (PastAlert alert in All)
        {
            all.Add(
                alert.Ended is not null ? alert
                : !fresh.Remove(alert.Code, out HealthCheck? check) ? alert with { Ended = time }
                : check.Severity < alert.Severity ? alert
                : alert with { Severity = check.Severity, Summary = check.Summary }
            );
        }

        all.AddRange(fresh.Values.Select(one => new PastAlert(one.Code, one.Severity, one.Summary, time, null)));
        HashSet<PastAlert> forgotten =
        [
            .. all.Where(alert => alert.Ended is not null).OrderBy(alert => alert.Ended).SkipLast(MostEnded),
        ];
        All = [.. all.Where(alert => !forgotten.Contains(alert))];
    }
}
