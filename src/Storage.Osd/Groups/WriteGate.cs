using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// Whether an object's copies may change: only while all of them are at hand, and none is being copied or compared.
/// </summary>
/// <param name="state">The group's, with what members lack.</param>
/// <param name="scrubber">Closes ranges that it looks at.</param>
/// <param name="recoveries">Closes objects that it sends.</param>
/// <param name="shards">Holds objects that it gathers; null for whole copies.</param>
internal sealed class WriteGate(GroupState state, Scrubber scrubber, RecoveryOperations recoveries, ShardReader? shards)
{
    /// <summary>Whether rows of an object are being gathered. It may be cloned meanwhile, but not changed.</summary>
    public bool IsGathered(ObjectId id) =>
        shards is null ? state.ReadOnPeers.Count > 0 && state.ReadOnPeers.ContainsKey(id) : shards.IsHeld(id);

    /// <summary>Whether the clone of a removed snapshot may go. Nobody has to recover it for that.</summary>
    public bool MayDropClone(ObjectId clone) => !IsGathered(clone) && (IsOpen(clone) || MayPassMissing(clone));

    /// <summary>Whether a client may remove an object that other members miss. That is only done while they have no
    /// room for it: if peering undoes the removal, the object has to wait for a member that has kept it.</summary>
    public bool MayRemoveMissed(ObjectId id) =>
        state.RecoveryLacksRoom && !state.Missing.ContainsKey(id) && MayPassMissing(id);

    public bool IsOpen(ObjectId id)
    {
        if (state.Missing.ContainsKey(id) || scrubber.IsClosed(id) || recoveries.IsBeingCopied(id))
        {
            return false;
        }

        foreach (PeerState peer in state.Peers.Values)
        {
            if (peer.IsActivated && peer.Missing.ContainsKey(id))
            {
                return false;
            }
        }

        return true;
    }

    private bool MayPassMissing(ObjectId id) =>
        state.Map.Level >= FormatLevel.MissedRemovals
        && !scrubber.IsClosed(id)
        && !recoveries.Operations.ContainsKey(id);
}
