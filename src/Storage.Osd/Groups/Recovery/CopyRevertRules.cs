using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Whole copies go back to the newest version that any one member has whole.</summary>
/// <param name="state">The group's.</param>
/// <param name="faults">Knows which copies are wrong or cannot be read.</param>
internal sealed class CopyRevertRules(GroupState state, ObjectFaults faults) : RevertRules
{
    // Where nothing else is left to go back to, a copy that a scrub has proven wrong in some place is better than none.
    public override void OnOrdered()
    {
        foreach (ObjectId id in state.Unfound.Where(id => !HasOlderVersion(id)))
        {
            foreach (PeerState peer in state.Peers.Values)
            {
                if (peer.IsActivated && !peer.Missing.ContainsKey(id) && faults.IsBlamed(peer.Osd, id))
                {
                    peer.Held[id] = state.Missing[id];
                }
            }
        }
    }

    public override bool HasOlderVersion(ObjectId id) =>
        faults.BaseVersionOf(id) != PgVersion.Zero || state.Peers.Values.Any(peer => peer.Held.ContainsKey(id));

    public override (PgVersion Version, OsdId Source)? FindLeftOver(ObjectId id)
    {
        (OsdId source, PgVersion best) = (OsdId.None, faults.BaseVersionOf(id));
        foreach (PeerState peer in state.Peers.Values)
        {
            if (peer.IsActivated && peer.Held.GetValueOrDefault(id, PgVersion.Zero) is var held && held > best)
            {
                (source, best) = (peer.Osd, held);
            }
        }

        return source.IsSome ? (best, source) : null;
    }

    public override bool CanSpread(ObjectId id, PgVersion own) => true;

    // What the others hold of the object and its clones may be anything, and counts as missing or goes.
    public override IEnumerable<PeerState> ListEntryOnly(ObjectId head, PgVersion? older) => state.Peers.Values;
}
