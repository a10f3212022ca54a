using Storage.Cluster;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Transfers whole copies. An OSD sends what its own disk has, so it needs a sound copy.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="reads">Reads the data.</param>
internal sealed class CopyTransferRules(IGroupEnvironment host, GroupState state, StoreReads reads) : TransferRules
{
    public override bool UsesMender => true;

    public override bool MayRecover(ObjectId id) => true;

    public override ITransferSource SourceOfPush(ObjectId id, OsdId target) => SourceOf(id);

    public override bool MayPullFrom(PeerState peer, ObjectId id) => !peer.Missing.ContainsKey(id);

    public override void EncodePull(ObjectId id, WireWriter body) { } // all copies are the same

    public override ITransferSource SourceOfPull(ObjectId id, ref WireReader reader) => SourceOf(id);

    public override bool CanAnswerPull(ObjectId id, bool isLeftOver) =>
        isLeftOver ? !state.Damaged.Contains(id) : !state.Missing.ContainsKey(id);

    public override bool RefusesAsDamaged(ObjectId id) => state.Damaged.Contains(id);

    public override bool RefusesUnexpectedPush(PgVersion version) => false;

    private CopyTransfer SourceOf(ObjectId id) => new(host, state.Collection, reads, id);
}
