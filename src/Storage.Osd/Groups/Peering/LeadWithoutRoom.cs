using Storage.Cluster;

namespace Storage.Osd;

/// <summary>A primary can neither read nor remove an object that it misses. So one that has no room for its recovery
/// hands the lead to a member that misses nothing, and that member keeps it until the recovery has ended.</summary>
internal static class LeadWithoutRoom
{
    /// <summary>The order in which the members of an active PG should act; null if room is no reason to change
    /// it.</summary>
    public static OsdId[]? HandOver(GroupState state)
    {
        if (!state.RecoveryLacksRoom || state.Missing.Count == 0 || state.Map.Level < FormatLevel.MissedRemovals)
        {
            return null;
        }

        foreach (OsdId osd in state.Acting.AsSpan(1))
        {
            if (state.Peers[osd].Missing.Count == 0 && !state.Map.IsSick(osd))
            {
                return InFront(osd, state.Acting);
            }
        }

        return null;
    }

    /// <summary>The members that peering has chosen, led by this OSD if their first one still misses objects.</summary>
    public static OsdId[] Keep(GroupState state, ActingChoice choice, OsdId authority, OsdId[] wanted) =>
        state.Map.Level >= FormatLevel.MissedRemovals
        && Array.IndexOf(wanted, state.Self) > 0
        && choice.LacksObjects(wanted[0])
        && state.Missing.Count == 0
        && !state.Map.IsSick(state.Self)
        && !choice.IsKeeper(state.Info, choice.InfoOf(authority))
        && state.Info.LastUpdate >= choice.InfoOf(authority).LogTail
        && Array.TrueForAll(wanted, osd => choice.InfoOf(osd).LastUpdate >= state.Info.LogTail)
            ? InFront(state.Self, wanted)
            : wanted;

    private static OsdId[] InFront(OsdId first, OsdId[] osds) => [first, .. osds.Where(osd => osd != first)];
}
