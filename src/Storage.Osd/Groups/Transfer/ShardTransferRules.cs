using Storage.Cluster;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Transfers shards. The sender gathers the receiver's shard from whoever can read its rows, and takes only
/// the metadata from its own disk. So an OSD whose own shard is damaged can still send.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="store">Knows which block maps cannot be read.</param>
/// <param name="shards">Gathers the rows.</param>
internal sealed class ShardTransferRules(IGroupEnvironment host, GroupState state, GroupStore store, ShardReader shards)
    : TransferRules
{
    // A gather has already looked for each row of a shard by itself.
    public override bool UsesMender => false;

    // This OSD's own shard of an unfound object may be at hand, which does not help.
    public override bool MayRecover(ObjectId id) => !state.Unfound.Contains(id);

    public override ITransferSource SourceOfPush(ObjectId id, OsdId target) =>
        new ShardTransfer(host, state, shards, id, new ShardOrder(state.Peers[target].Info.Shard, null));

    public override bool MayPullFrom(PeerState peer, ObjectId id) => true;

    public override void EncodePull(ObjectId id, WireWriter body) =>
        ShardOrder.ToRebuild(state.Info.Shard, id, shards).Encode(body);

    public override ITransferSource SourceOfPull(ObjectId id, ref WireReader reader) =>
        new ShardTransfer(host, state, shards, id, ShardOrder.Decode(ref reader, state.Layout!));

    public override bool CanAnswerPull(ObjectId id, bool isLeftOver) => true;

    public override bool RefusesAsDamaged(ObjectId id) => state.Damaged.Contains(id) && store.HasGarbledMap(id);

    // The repair of a damaged shard has overtaken a write that this full disk could not take yet.
    public override bool RefusesUnexpectedPush(PgVersion version) => version > state.Info.LastUpdate;
}
