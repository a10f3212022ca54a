using Storage.Crush;
using Storage.Monitor.Core;

namespace Storage.Monitor.Admin;

/// <summary>The checks and refusals that all requests share which change the CRUSH map.</summary>
internal static class CrushEdits
{
    /// <summary>Puts an edited CRUSH map into a draft, unless the edit fails or harms a pool.</summary>
    /// <param name="draft">The leader's draft.</param>
    /// <param name="change">The request, which takes the refusal.</param>
    /// <param name="edit">Makes the new map; refuses by <see cref="ArgumentException"/>.</param>
    /// <param name="confirmed">Whether the operator accepts that pools have too few places afterwards.</param>
    public static Verdict Draft(MapDraft draft, MapChange change, Func<CrushMap, CrushMap> edit, bool confirmed)
    {
        try
        {
            CrushMap next = edit(draft.Crush);
            if (next.Encode().AsSpan().SequenceEqual(draft.Crush.Encode()))
            {
                return Verdict.NoChange;
            }

            Sites.StretchLayout.Check(draft, next);
            if (!confirmed && PlacementRoom.Judge(draft, next) is { } cost)
            {
                return change.Refuse(RefusalReason.NotAllowedNow, $"{cost}; confirm (--yes-i-really-mean-it)");
            }

            Pools.PoolTrash.PurgeUnfit(draft, pool => next.GetRule(pool.RuleId) is null, "its CRUSH rule is removed");
            draft.SetCrush(next);
            return Verdict.Drafted;
        }
        catch (Exception e) when (e is ArgumentException or CrushFormatException)
        {
            return Refuse(change, e);
        }
    }

    /// <summary>Refuses a request with the error of a CRUSH map.</summary>
    public static Verdict Refuse(MapChange change, Exception e)
    {
        // The parameter's name means nothing to an operator.
        string text = e is ArgumentException { ParamName: { } parameter }
            ? e.Message.Replace($" (Parameter '{parameter}')", "", StringComparison.Ordinal)
            : e.Message;
        return change.Refuse(RefusalReason.InvalidRequest, "CRUSH map: " + text);
    }
}
