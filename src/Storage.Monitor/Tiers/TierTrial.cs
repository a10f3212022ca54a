using Storage.Cluster;
using Storage.Crush;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;

namespace Storage.Monitor.Tiers;

/// <summary>Drafts a change of several steps wholly or not at all: it is tried on a draft of its own first.</summary>
internal static class TierTrial
{
    /// <summary>Tries an edit, lets the caller judge the map that it gives, and then makes it.</summary>
    /// <param name="draft">The leader's draft.</param>
    /// <param name="change">Takes the refusal.</param>
    /// <param name="edit">Runs twice, and must do the same again. May throw a <see cref="RefusedException"/>.</param>
    /// <param name="judge">Gets the map as it will be, also if nothing changes. It may throw too.</param>
    public static Verdict Draft(MapDraft draft, MapChange change, Action<MapDraft> edit, Action<ClusterMap> judge)
    {
        // The trial starts from the committed map, so it would not see what is drafted beside it. A request that waits
        // is the first of the next epoch.
        if (!draft.IsEmpty)
        {
            return Verdict.Again;
        }

        try
        {
            var trial = new MapDraft(draft.Base, draft.UnixMilliseconds, draft.ClockMilliseconds);
            edit(trial);
            ClusterMapIncrement? increment = trial.Build();
            judge(increment is null ? draft.Base : draft.Base.Apply(increment));
            if (increment is null)
            {
                return Verdict.NoChange;
            }
        }
        catch (RefusedException e)
        {
            return change.Refuse(e.Reason, e.Message);
        }
        catch (Exception e) when (e is ArgumentException or CrushFormatException)
        {
            return CrushEdits.Refuse(change, e);
        }

        edit(draft);
        return Verdict.Drafted;
    }
}
