using Storage.Cluster;
using Storage.Invariants;

namespace Storage.Osd;

// What must hold between events.
internal sealed partial class PlacementGroup
{
    /// <summary>Asserts what must hold between events.</summary>
    public void CheckInvariants()
    {
        Invariant.Holds(_state.Info.LogTail <= _state.Info.LastUpdate, "a PG's log begins after its newest entry");
        Invariant.Holds(
            _state.Info.Acknowledged <= _state.Info.LastUpdate,
            "a write counts as acknowledged that the log lacks"
        );
        Invariant.Holds(
            _state.Log.Count == 0
                ? _state.Info.LastUpdate == _state.Info.LogTail
                : _state.Log.Newest == _state.Info.LastUpdate,
            "a PG's info names another newest write than its log ends with"
        );
        Invariant.Holds(
            _state.Log.Count == 0 || _state.Log.Entries.VersionAt(0) > _state.Info.LogTail,
            "a PG's log has entries from before its tail"
        );
        Invariant.Holds(
            _state.Info.LastEpochStarted <= _state.History.SameIntervalSince || _state.History.IntervalUncertain,
            "a copy was started in an interval that has not begun"
        );
        Invariant.Holds(
            _state.Phase == GroupPhase.Replica || _state.IsPrimary,
            "an OSD that is not a PG's primary does a primary's work"
        );
        foreach (PastInterval interval in _state.History.Past)
        {
            Invariant.Holds(
                interval.Last >= _state.History.LastEpochClean,
                "a PG remembers intervals that ended before it was last clean"
            );
        }

        foreach ((ObjectId id, _) in _state.Missing)
        {
            Invariant.Holds(_state.Info.Covers(id), "an object counts as missing that backfill has not reached");
            Invariant.Holds(_state.Holds(id.Hash), "an object counts as missing that belongs to another PG");
        }

        _store.Erasure?.Undo.CheckInvariants();
        CheckPrimaryInvariants();
    }

    private void CheckPrimaryInvariants()
    {
        Invariant.Holds(
            _state.Phase == GroupPhase.Active || _replication.InFlight == 0,
            "writes are in flight in a PG that is not active"
        );
        if (_state.Phase != GroupPhase.Active)
        {
            return;
        }

        // Invariant 2: nothing of this interval without up_thru in the map, and none of it without all members'
        // consent.
        Invariant.Holds(
            _state.Map.FindOsd(_state.Self) is { } self && self.UpThru >= _state.Interval,
            "a PG is active before the map has its primary's up_thru for the interval"
        );
        Invariant.Holds(
            _state.Info.LastEpochStarted == _state.Interval || !_state.HasEnough,
            "a PG is active and its primary has not written down that the interval started"
        );
        Invariant.Holds(_state.Info.IsComplete, "the primary of an active PG is still being backfilled");
        Invariant.Holds(
            _peering.Activation.LeaseWaitUntil <= _host.Now,
            "a PG is active while an older primary may still hold a read lease"
        );
        Invariant.Holds(
            _survivors.BlockedBy.Count == 0,
            "a PG is active though an earlier interval that may have accepted writes has no survivor"
        );
        foreach (ObjectId id in _state.Unfound)
        {
            Invariant.Holds(_state.Missing.ContainsKey(id), "an object counts as unfound that the primary has");
        }

        foreach (OsdId osd in _state.Acting)
        {
            Invariant.Holds(
                osd == _state.Self
                    || (_state.Peers.TryGetValue(osd, out PeerState? peer) && peer.IsActivated && peer.Info.IsComplete),
                "a PG is active with an acting member that has not started the interval or is still being backfilled"
            );
        }

        _replication.CheckInvariants();
    }
}
