using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Decides whether a live object is recovered ahead of its turn so that its clones can be trimmed. Such a copy
/// may pass the limit for background work, so it has to be worth its room. It is needed only if the primary itself
/// misses the object, or while an upgrade is not finished.</summary>
internal static class TrimRoom
{
    /// <summary>Whether each member that misses an object may be given it.</summary>
    /// <param name="host">Knows the members' room.</param>
    /// <param name="state">The group's.</param>
    /// <param name="id">The live object.</param>
    /// <param name="dropped">Its clones that the trim would remove.</param>
    public static bool Justifies(IPlacementGroupHost host, GroupState state, ObjectId id, List<ulong> dropped)
    {
        (OsdId Osd, Dictionary<ObjectId, PgVersion> Missing)[] members =
        [
            (state.Self, state.Missing),
            .. state.Peers.Values.Where(peer => peer.IsActivated).Select(peer => (peer.Osd, peer.Missing)),
        ];

        // Beside a full member clients are stopped already, and only deleting helps them.
        if (members.Any(member => host.RoomOf(member.Osd).Growth <= 0))
        {
            return true;
        }

        // A member that holds one of the clones gets room back for the copy.
        host.Store.TryStat(state.Collection, id, out long bytes);
        return members.All(member =>
            !member.Missing.ContainsKey(id)
            || (!state.RecoveryLacksRoom && bytes <= host.BackgroundRoomOf(member.Osd))
            || (
                bytes < host.RoomOf(member.Osd).Growth
                && dropped.Exists(clone => !member.Missing.ContainsKey(id.WithSnapshot(clone)))
            )
        );
    }
}
