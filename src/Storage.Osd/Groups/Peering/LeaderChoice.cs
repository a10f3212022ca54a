using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Keeps sick OSDs from leading PGs. Placement does not know of sickness, because older clients must compute
/// the same primary. So a PG asks for another order of its members, as it does for stand-ins.</summary>
internal static class LeaderChoice
{
    /// <summary>The OSDs with the first one that is not sick in front; the same array if no other order is
    /// better.</summary>
    /// <param name="map">Says who is sick.</param>
    /// <param name="osds">The OSDs.</param>
    /// <param name="among">Only so many of the first ones may lead.</param>
    public static OsdId[] SoundFirst(ClusterMap map, OsdId[] osds, int among = int.MaxValue)
    {
        int first = 0;
        while (first < osds.Length && map.IsSick(osds[first]))
        {
            first++;
        }

        return first == 0 || first >= Math.Min(among, osds.Length)
            ? osds
            : [osds[first], .. osds[..first], .. osds[(first + 1)..]];
    }

    /// <summary>The order in which the members of an active PG should act.</summary>
    public static OsdId[] OrderOf(GroupState state)
    {
        OsdId[] up = SoundFirst(state.Map, state.Up);
        if (state.IsPlaced && !state.HasMissing)
        {
            return up;
        }

        // Peering gives the lead to the first of the up set. If even that one is sick, a stand-in would hand it back.
        return up.Length > 0 && state.Map.IsSick(up[0]) ? state.Acting : SoundFirst(state.Map, state.Acting);
    }

    /// <summary>Whether two sets have the same OSDs, in whatever order.</summary>
    public static bool HaveSameMembers(OsdId[] one, OsdId[] other) =>
        one.Length == other.Length && !one.AsSpan().ContainsAnyExcept(other);
}
