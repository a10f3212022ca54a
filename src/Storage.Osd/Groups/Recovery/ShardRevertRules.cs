using Storage.Cluster;

namespace Storage.Osd;

/// <summary>An erasure-coded object goes back to the newest version of which members have k shards.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="faults">Knows which shards are wrong or cannot be read.</param>
/// <param name="layout">The pool's.</param>
internal sealed class ShardRevertRules(
    IGroupEnvironment host,
    GroupState state,
    ObjectFaults faults,
    StripeLayout layout
) : RevertRules
{
    public override bool HasOlderVersion(ObjectId id) => DecodableVersionOf(id) != PgVersion.Zero;

    public override (PgVersion Version, OsdId Source)? FindLeftOver(ObjectId id)
    {
        PgVersion older = DecodableVersionOf(id);
        return older != PgVersion.Zero && older != faults.BaseVersionOf(id)
            ? (older, HoldersOf(id, older).First().Osd)
            : null;
    }

    public override bool CanSpread(ObjectId id, PgVersion own) => DecodableVersionOf(id) == own;

    // A lost write overwrote a block and kept its tag. A later one made a clone, which survives. The object goes back
    // to before both, and so has other bytes than that clone under the same tag. Recovery would build the one from the
    // other, and a list of changes would leave the block out.
    public override void KeepBesideNewerClones(ObjectId head, InFlightWrite write, ulong sequence)
    {
        write.Shards ??= new ShardSteps();
        write.Shards.Begin(state.Collection, head, new int[layout.Shards]);
        write.Shards.SetMap(BlockMap.Of(host.Store, state.Collection, head).WithTag(BlockMap.TagAfter(sequence)));
    }

    // Members get the write's steps, which only remove objects and change metadata, unless they lack the version that
    // the object goes back to.
    public override IEnumerable<PeerState> ListEntryOnly(ObjectId head, PgVersion? older) =>
        older is { } version ? state.Peers.Values.Except(HoldersOf(head, version)) : [];

    // The newest older version of a live object of which members have k shards; Zero if there is none. It is left
    // where a PG went on with k members, kept a write that only these had, and then lost one of them.
    private PgVersion DecodableVersionOf(ObjectId id)
    {
        PgVersion best = PgVersion.Zero;
        foreach (PeerState peer in state.Peers.Values)
        {
            PgVersion held = peer.Held.GetValueOrDefault(id, PgVersion.Zero);
            IEnumerable<int> shards = HoldersOf(id, held)
                .Select(holder => holder.Info.Shard)
                .Concat(faults.BaseVersionOf(id) == held ? [state.Info.Shard] : []);
            bool isOlder = id.Snapshot == ObjectId.NoSnapshot && held < state.Missing[id];
            best = isOlder && held > best && shards.Distinct().Count() >= layout.DataShards ? held : best;
        }

        return best;
    }

    private IEnumerable<PeerState> HoldersOf(ObjectId id, PgVersion version) =>
        state.Peers.Values.Where(peer =>
            peer.IsActivated && peer.Held.TryGetValue(id, out PgVersion held) && held == version
        );
}
