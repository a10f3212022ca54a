using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;

namespace Storage.Osd;

// For the simulator: what is still on the books once everything has ended.
internal sealed partial class PlacementGroup
{
    /// <summary>Lists what has not ended. The PG is clean and no client waits: what stays here will never
    /// end.</summary>
    /// <param name="left">Gets what it is.</param>
    public void ListLeftovers(List<string> left)
    {
        if (_state.IsRemoved)
        {
            return;
        }

        foreach ((string what, int count) in Books())
        {
            if (count > 0)
            {
                left.Add($"pg {_state.Id} has {what}");
            }
        }

        foreach (PeerState peer in _state.Peers.Values)
        {
            if (
                _state.Phase == GroupPhase.Active
                && peer.IsActivated
                && (peer.Missing.Count > 0 || peer.Backfill is not null)
            )
            {
                left.Add($"pg {_state.Id} thinks that {peer.Osd} lacks something");
            }
        }
    }

    /// <summary>Compares the number of objects and bytes that this primary gives with what is there; nobody
    /// writes.</summary>
    /// <returns>The difference, or null: also where it is known to be an estimate.</returns>
    public string? FindWrongCount()
    {
        if (_state.Phase != GroupPhase.Active || _state.Info.CountsEstimated)
        {
            return null;
        }

        long objects = 0,
            bytes = 0;
        var ids = new List<ObjectId>();
        _host.Store.ListObjects(_state.Collection, null, int.MaxValue, ids);
        foreach (ObjectId id in ids)
        {
            if (
                StoredIds.IsContent(id)
                && !(id.Snapshot == ObjectId.NoSnapshot && _snapshots.Peek(id).IsTombstone)
                && _state.Content.TryStat(_state.Collection, id, out long size)
            )
            {
                objects++;
                bytes += size;
            }
        }

        return objects == _state.Info.Objects && bytes == _state.Info.Bytes
            ? null
            : $"pg {_state.Id} counts {_state.Info.Objects} objects of {_state.Info.Bytes} bytes and has {objects} "
                + $"of {bytes}";
    }

    private IEnumerable<(string What, int Count)> Books() =>
        [
            ("operations that wait for the PG", _operations.ForActive),
            ("objects that operations wait for", _operations.ForObjects),
            ("operations that wait for a lease", _operations.ForLease),
            ("writes in flight", _replication.InFlight),
            ("objects being written", _replication.BeingWritten.Count),
            ("answers held back", _replication.Deferred),
            ("commits awaited", _store.PendingCommits),
            ("writes that wait for an earlier one", _replicaWrites.Stalled),
            ("steps in a transaction that nobody submitted", _store.Transaction.Count),
            ("objects missing", _state.Missing.Count),
            ("unfound objects", _state.Unfound.Count),
            ("damaged objects", _state.Damaged.Count),
            ("objects being recovered", _recoveries.Operations.Count),
            ("objects to be recovered first", _recovery.Urgent),
            ("objects to be recovered", _recovery.Queued),
            ("objects being received", _receiver.Parts),
            ("pieces that wait for their turn", _receiver.Waiting),
            ("slots for recovery", _recovery.Reservation.Stage == ReservationStage.None ? 0 : 1),
            ("slots for backfill", _backfiller.Reservation.Stage == ReservationStage.None ? 0 : 1),
            ("slots given to the primary", _targetSlots.Count),
            ("undo objects", _store.Erasure?.Undo.Count ?? _store.Removed.Count),
            ("objects whose rows are being gathered", _store.Erasure?.Reader.Held ?? 0),
            ("cached stripes", _store.Erasure?.Cache.Count ?? 0),
            ("scrubs", _scrubber.IsBusy || _scrubMember.IsBusy ? 1 : 0),
            ("slots for scrub", _scrubMember.IsReserved ? 1 : 0),
            ("objects being repaired", _findings.Repairing),
            ("no receipt that holds", _state.IsPrimary && _receipts.Proof.State != ProofState.Verified ? 1 : 0),
            ("objects being trimmed", _trimming.Trimming),
            ("earlier intervals remembered", _state.Phase == GroupPhase.Active ? _state.History.Past.Count : 0),
        ];
}
