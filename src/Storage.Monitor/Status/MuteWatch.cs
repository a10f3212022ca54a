using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Status;

/// <summary>Ends a mute when its time is over, and, unless it is sticky, when its check clears or gets worse. It runs
/// on the leader.</summary>
/// <param name="leader">Takes the changes of the map.</param>
/// <param name="state">The replicated state.</param>
/// <param name="name">This monitor's name in the cluster log.</param>
internal sealed class MuteWatch(MapLeader leader, MapState state, string name)
{
    // The daemons of a node stop one after the other, and a mute that was given in advance is meant for all of them.
    private static readonly TimeSpan s_gathering = TimeSpan.FromMinutes(1);

    // By code: when this leader first saw all that the mute is meant for, or more.
    private readonly Dictionary<string, TimeSpan> _seenAt = [];
    private TimeSpan _due;

    /// <summary>For how long a new leader takes PGs for unknown.</summary>
    public static TimeSpan UntilReported { get; } = TimeSpan.FromSeconds(10);

    /// <summary>For how long a new leader misses problems that it has to poll for.</summary>
    public static TimeSpan UntilInformed { get; } = TimeSpan.FromMinutes(5);

    /// <summary>Does the same for the mutes of whole causes.</summary>
    public CauseMuteWatch OfCauses { get; } = new(leader, state, name);

    /// <summary>This monitor has begun to lead.</summary>
    public void Clear()
    {
        _seenAt.Clear();
        OfCauses.Clear();
    }

    /// <summary>What a mute that is given now is meant for.</summary>
    public MuteScope Begin(string code, QuorumView quorum, TimeSpan now)
    {
        _seenAt.Remove(code);
        if (Findings(quorum, now).FirstOrDefault(finding => finding.Code == code) is not { } raised)
        {
            return MuteScope.InAdvance;
        }

        _seenAt[code] = now;
        return MuteScope.Of(raised);
    }

    /// <summary>Time has passed.</summary>
    public void Tick(Func<QuorumView> quorum, TimeSpan now)
    {
        if (!leader.IsLeading || leader.Map is not { } map)
        {
            return;
        }

        OfCauses.Tick(quorum, now);
        IReadOnlyList<HealthFinding>? findings = null;
        foreach (string code in HealthMutes.CodesOf(map))
        {
            if (HealthMutes.EndOf(map, code) is not { } end || (end != 0 && end <= leader.ClockMilliseconds))
            {
                Change(map, code, null, null);
            }
            else if (now >= _due && HealthMutes.ScopeOf(map, code) is { } scope)
            {
                findings ??= Findings(quorum(), now);
                Judge(map, code, scope, findings.FirstOrDefault(finding => finding.Code == code), now);
            }
        }

        // The report goes through all PGs, so a large cluster is judged less often.
        _due = findings is null ? _due : now + TimeSpan.FromMilliseconds(map.Pools.Sum(pool => (long)pool.PgCount));
    }

    private IReadOnlyList<HealthFinding> Findings(QuorumView quorum, TimeSpan now) =>
        HealthReport.Make(state, leader.Statistics, quorum, leader.Policy, now);

    private void Judge(ClusterMap map, string code, MuteScope scope, HealthFinding? finding, TimeSpan now)
    {
        TimeSpan led = now - leader.LeadingSince;
        if (finding is not null && (finding.Count >= scope.Count || !scope.Covers(finding)) && led >= UntilReported)
        {
            _seenAt.TryAdd(code, now);
        }

        if (!_seenAt.TryGetValue(code, out TimeSpan seenAt) && (scope.IsInAdvance || led < UntilInformed))
        {
            return;
        }

        if (finding is null || !scope.Covers(finding))
        {
            Change(map, code, null, finding is null ? "has cleared" : "has got worse");
        }
        else if (scope.IsInAdvance ? now - seenAt >= s_gathering : scope.IsWiderThan(finding))
        {
            Change(map, code, MuteScope.Of(finding), null);
        }
    }

    // Without a scope, the mute ends.
    private void Change(ClusterMap map, string code, MuteScope? scope, string? reason) =>
        leader.Request(
            new MapChange(
                (draft, _) =>
                {
                    if (!HealthMutes.IsSame(draft, map, code))
                    {
                        return Verdict.NoChange; // an operator has ended or renewed it meanwhile
                    }

                    HealthMutes.Set(draft, code, scope is null ? null : HealthMutes.EndOf(map, code), scope);
                    if (reason is not null)
                    {
                        draft.Log(EventLevel.Info, name, $"health check {code} {reason}, so its mute ends");
                    }

                    return Verdict.Drafted;
                }
            ),
            ("mute", code)
        );
}
