using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Status;

/// <summary>Ends the mute of a cause when its time is over, and, unless it is sticky, when the cause ends or gets
/// worse. It runs on the leader.</summary>
/// <param name="leader">Takes the changes.</param>
/// <param name="state">The replicated state.</param>
/// <param name="name">This monitor's name in the cluster log.</param>
internal sealed class CauseMuteWatch(MapLeader leader, MapState state, string name)
{
    // While PGs peer, a cause looks worse for a moment. Health shows that, but the mute outlives it.
    private static readonly TimeSpan s_settling = TimeSpan.FromSeconds(15);

    // By the ids of the causes that this leader has seen: when each was last within its mute.
    private readonly Dictionary<string, TimeSpan> _coveredAt = [];
    private TimeSpan _due;

    /// <summary>The mutes that are stored.</summary>
    public IEnumerable<CauseMute> All => CauseMute.AllOf(state.Records);

    /// <summary>This monitor has begun to lead.</summary>
    public void Clear() => _coveredAt.Clear();

    /// <summary>The causes that there are now.</summary>
    public IReadOnlyList<Cause> FindCauses(QuorumView quorum, TimeSpan now) =>
        Diagnosis.Make(state, leader.Statistics, quorum, leader.Policy, now).Causes;

    /// <summary>An operator mutes a cause that is there.</summary>
    public void Begin(string id, TimeSpan now) => _coveredAt[id] = now;

    /// <summary>Time has passed on the leader.</summary>
    public void Tick(Func<QuorumView> quorum, TimeSpan now)
    {
        IReadOnlyList<Cause>? causes = null;
        foreach (CauseMute mute in All)
        {
            if (mute.End != 0 && mute.End <= leader.ClockMilliseconds)
            {
                End(mute, "has been muted for the time that was given");
            }
            else if (now >= _due && !mute.IsSticky)
            {
                causes ??= FindCauses(quorum(), now);
                Judge(mute, causes.FirstOrDefault(cause => cause.Id == mute.Id), now);
            }
        }

        // A diagnosis goes through all PGs, so a large cluster is judged less often.
        _due = causes is null
            ? _due
            : now + TimeSpan.FromMilliseconds(state.Map!.Pools.Sum(pool => (long)pool.PgCount));
    }

    private void Judge(CauseMute mute, Cause? cause, TimeSpan now)
    {
        TimeSpan led = now - leader.LeadingSince;
        if (cause is null)
        {
            if (_coveredAt.ContainsKey(mute.Id) || led >= MuteWatch.UntilInformed)
            {
                End(mute, "has ended");
            }
        }
        else if (led < MuteWatch.UntilReported)
        {
            return;
        }
        else if (cause.HasMute || !_coveredAt.TryGetValue(mute.Id, out TimeSpan coveredAt))
        {
            _coveredAt[mute.Id] = now;
        }
        else if (now - coveredAt >= s_settling)
        {
            End(mute, "has got worse");
        }
    }

    private void End(CauseMute mute, string reason) =>
        leader.Request(
            new MapChange(
                (draft, _) =>
                {
                    string key = CauseMute.KeyOf(mute.Id);
                    if (!mute.Encode().AsSpan().SequenceEqual(draft.Private.Records.Find(key)))
                    {
                        return Verdict.NoChange; // an operator has ended or renewed it meanwhile
                    }

                    _coveredAt.Remove(mute.Id);
                    draft.Private.Set(key, null);
                    draft.Log(EventLevel.Info, name, $"cause {mute.Id} {reason}, so its mute ends");
                    return Verdict.Drafted;
                }
            ),
            ("mute of a cause", mute.Id)
        );
}
