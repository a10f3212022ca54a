using Storage.Cluster;
using Storage.Invariants;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Fills copies that the log cannot bring up to date: object by object in their order, in batches, behind a durable
/// cursor.
/// </summary>
internal sealed class Backfiller
{
    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly RecoveryOperations _operations;
    private readonly IRecoveryEvents _events;
    private readonly Lanes _lanes;
    private readonly StaleObjectSweep _sweep;

    // On a target: how far the primary has said that it is filled, until that is written down.
    private (bool IsComplete, ObjectId? Cursor)? _progress;

    public Backfiller(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        RecoveryOperations operations,
        IRecoveryEvents events
    )
    {
        _host = host;
        _state = state;
        _store = store;
        _operations = operations;
        _events = events;
        _sweep = new StaleObjectSweep(host, state, store, operations, SendScan);
        Action<Lane> choose = Choose;
        _lanes = new Lanes(host, state, WorkClass.Backfill, lane => operations.Run(lane, choose));
        Reservation = new Reservation(host, host, state, SlotKind.Backfill, Continue);
    }

    /// <summary>Slots here and on those that are filled.</summary>
    public Reservation Reservation { get; }

    /// <summary>Where it stands, as operators know it; somebody is being filled.</summary>
    public string StateWord =>
        Reservation.IsGranted ? "backfilling"
        : Reservation.Stage == ReservationStage.TooFull ? "backfill_toofull"
        : "backfill_wait";

    /// <summary>The interval has started: whoever is not complete is filled, from where it was.</summary>
    public void Begin()
    {
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (peer.IsActivated && !peer.Info.IsComplete)
            {
                _host.Reached(peer.Info.BackfillCursor is null ? RarePath.BackfillStarted : RarePath.BackfillResumed);
                peer.Backfill = new Backfill();
            }
        }

        Continue();
    }

    // Copies that are only in the wrong place may be told to stay there.
    private bool IsAllowed() =>
        (_state.Map.Flags & ClusterFlags.NoBackfill) == 0
        && ((_state.Map.Flags & ClusterFlags.NoRebalance) == 0 || _state.Acting.Length < _state.Pool.Size);

    /// <summary>Goes on with everybody who is being filled, as far as it is their turn.</summary>
    public void Continue()
    {
        if (_state.Phase != GroupPhase.Active || !_state.IsBackfilling)
        {
            return;
        }

        if (!IsAllowed())
        {
            Reservation.Release();
            return;
        }

        if (Reservation.Stage == ReservationStage.TooFull)
        {
            _sweep.StartIfDue();
        }

        if (_sweep.IsRunning || !Reservation.TryReserve())
        {
            _host.Reached(RarePath.BackfillWaited);
            return;
        }

        foreach (PeerState peer in _state.Peers.Values)
        {
            if (peer.Backfill is { } backfill)
            {
                Step(peer, backfill);
            }
        }
    }

    private void Step(PeerState peer, Backfill backfill)
    {
        if (backfill.Scanning || backfill.Advancing)
        {
            return;
        }

        if (!backfill.InBatch)
        {
            backfill.Scanning = true;
            SendScan(peer);
            return;
        }

        _lanes.Start(backfill.Pending, _operations.Sender.TypicalObjectBytes);
        if (backfill.IsBatchDone)
        {
            // From here on writes to the batch's objects go with their data: the target has what they build on.
            peer.Info.AdvanceBackfill(backfill.End);
            backfill.EndBatch();
            backfill.Advancing = true;
            SendProgress(peer);
        }
    }

    private void Choose(Lane lane)
    {
        if (!Reservation.IsGranted)
        {
            return;
        }

        foreach (PeerState peer in _state.Peers.Values)
        {
            if (lane.Current is not null || peer.Backfill is not { InBatch: true } backfill)
            {
                continue;
            }

            for (
                int rounds = backfill.Pending;
                rounds > 0
                    && lane.Current is null
                    && backfill.TryTake(
                        id => !_operations.IsNameBusy(id) && !_state.Unfound.Contains(id),
                        out ObjectId? id
                    );
                rounds--
            )
            {
                if (_state.Missing.ContainsKey(id))
                {
                    backfill.AddPending(id); // our own copy first
                    _operations.Start(id, lane);
                }
                else
                {
                    _operations.Fill(peer, backfill, id, lane);
                }
            }
        }
    }

    private void SendScan(PeerState peer) => SendScan(peer.Osd, peer.Info.BackfillCursor);

    private void SendScan(OsdId target, ObjectId? cursor)
    {
        WireWriter body = _state.Begin();
        body.WriteCursor(cursor);
        _host.Send(target, OsdMessageType.Scan, body);
    }

    public void HandleScan(OsdId from, ref WireReader reader)
    {
        ObjectId? cursor = reader.ReadCursor();
        if (from != _state.Primary || !_state.IsReplicaActive)
        {
            return;
        }

        var objects = new List<(ObjectId Id, PgVersion Version)>();
        bool more = ListAfter(cursor, objects);
        WireWriter body = _state.Begin();
        body.WriteCursor(cursor);
        body.WriteBoolean(more);
        body.WriteInt32(objects.Count);
        foreach ((ObjectId id, PgVersion version) in objects)
        {
            id.Encode(body);
            body.WriteVersion(version);
        }

        _host.Answer(from, OsdMessageType.ScanReply, body);
    }

    // The objects after a cursor with their versions, in order.
    private bool ListAfter(ObjectId? cursor, List<(ObjectId Id, PgVersion Version)> objects)
    {
        var ids = new List<ObjectId>();
        bool more = _host.Store.ListObjects(_state.Collection, cursor, _host.Options.BackfillBatchObjects + 1, ids);
        foreach (ObjectId id in ids)
        {
            if (StoredIds.IsContent(id) && (cursor is null || id > cursor))
            {
                objects.Add((id, _store.OwnVersionOf(id)));
            }
        }

        // A page may hold nothing that counts; its end still bounds what was looked at.
        if (more && objects.Count == 0)
        {
            return ListAfter(ids[^1], objects);
        }

        return more;
    }

    public void HandleScanReply(OsdId from, ref WireReader reader)
    {
        if (
            _state.Phase != GroupPhase.Active
            || !_state.Peers.TryGetValue(from, out PeerState? peer)
            || peer.Backfill is not { } backfill
        )
        {
            return;
        }

        ObjectId? cursor = reader.ReadCursor();
        bool theirMore = reader.ReadBoolean();
        var theirs = new SortedDictionary<ObjectId, PgVersion>();
        for (int i = reader.ReadCount(28); i > 0; i--)
        {
            ObjectId id = ObjectId.Decode(ref reader);
            theirs[id] = reader.ReadPgVersion();
        }

        if (!backfill.Scanning)
        {
            _sweep.OnListed(peer, cursor, theirs, theirMore);
            return;
        }

        if (cursor != peer.Info.BackfillCursor)
        {
            return; // the second answer to a question that was asked again on another connection
        }

        var ours = new List<(ObjectId Id, PgVersion Version)>();
        bool ourMore = ListAfter(peer.Info.BackfillCursor, ours);
        ObjectId? end = ourMore ? ours[^1].Id : null;
        if (theirMore && theirs.Count > 0)
        {
            ObjectId last = theirs.Keys.Last();
            end = end is null || last < end ? last : end;
        }

        backfill.Scanning = false;
        backfill.BeginBatch(end);
        foreach ((ObjectId id, PgVersion version) in ours)
        {
            if (end is null || id <= end)
            {
                bool isThere = theirs.Remove(id, out PgVersion their);
                bool same =
                    isThere && their == version && !_state.Missing.ContainsKey(id) && !peer.Missing.ContainsKey(id);
                Note(id, same);
                if (isThere && !same)
                {
                    backfill.NoteHeld(id, their);
                }
            }
        }

        foreach (ObjectId id in theirs.Keys)
        {
            if (end is null || id <= end)
            {
                Note(id, false); // not ours: it goes
            }
        }

        foreach (ObjectId id in _state.Missing.Keys)
        {
            if ((end is null || id <= end) && !peer.Info.Covers(id))
            {
                Note(id, false); // it may be absent here while it is missing
            }
        }

        Continue();

        void Note(ObjectId id, bool same)
        {
            if (same)
            {
                backfill.MarkSame(id);
            }
            else
            {
                backfill.AddPending(id);
            }
        }
    }

    private void SendProgress(PeerState peer)
    {
        WireWriter body = _state.Begin();
        body.WriteBoolean(peer.Info.IsComplete);
        body.WriteCursor(peer.Info.BackfillCursor);
        _host.Send(peer.Osd, OsdMessageType.BackfillProgress, body);
    }

    public void HandleProgress(OsdId from, ref WireReader reader)
    {
        bool complete = reader.ReadBoolean();
        ObjectId? cursor = reader.ReadCursor();
        if (from == _state.Primary && _state.IsReplicaActive)
        {
            _progress = (complete, cursor);
            MoveCursor();
        }
    }

    /// <summary>On a target: moves the cursor as the primary has said, once the writes that came before are
    /// applied.</summary>
    public void MoveCursor()
    {
        if (_state.HasStalledWrites || _progress is not var (complete, cursor))
        {
            return;
        }

        _progress = null;
        if (!_state.Info.IsComplete)
        {
            Invariant.Holds(complete || cursor is not null, "a backfill cursor goes back to the start");
            _state.Info.AdvanceBackfill(complete ? null : cursor);
            _store.PersistInfo();
        }

        _store.SubmitMeta(CommitKind.BackfillProgress, _state.Primary, subject: _state.Info.BackfillCursor);
    }

    /// <summary>Tells how far it was when what is durable now was submitted: after a broken connection the next step
    /// may be under way already.</summary>
    public void AnswerProgress(OsdId primary, ObjectId? cursor)
    {
        WireWriter body = _state.Begin();
        body.WriteBoolean(cursor is null);
        body.WriteCursor(cursor);
        _host.Answer(primary, OsdMessageType.BackfillProgressReply, body);
    }

    public void HandleProgressReply(OsdId from, ref WireReader reader)
    {
        bool complete = reader.ReadBoolean();
        ObjectId? cursor = reader.ReadCursor();
        if (
            _state.Phase != GroupPhase.Active
            || !_state.Peers.TryGetValue(from, out PeerState? peer)
            || peer.Backfill is not { Advancing: true } backfill
            || complete != peer.Info.IsComplete
            || cursor != peer.Info.BackfillCursor
        )
        {
            return;
        }

        backfill.Advancing = false;
        if (complete)
        {
            _host.Reached(RarePath.BackfillFinished);
            peer.Backfill = null;
            _host.Reached(RarePath.BackfillFinished);
            _events.OnIdle();
            _events.OnEnded(goesOn: false);
            _host.StateChanged();
            return;
        }

        if (Reservation.IsGranted && _host.IsSlotWantedAbove(SlotKind.Backfill, Reservation.Priority))
        {
            // What the cursor covers is durable there: somebody who has fewer copies goes first.
            _host.Reached(RarePath.BackfillYielded);
            Reservation.Release();
        }

        Continue();
    }

    /// <summary>The connection to an OSD is new: what it owes is asked again.</summary>
    public void Resend(OsdId osd)
    {
        if (
            _state.Phase == GroupPhase.Active
            && _state.Peers.TryGetValue(osd, out PeerState? peer)
            && peer.Backfill is { } backfill
        )
        {
            _sweep.Resend(osd);
            if (backfill.Scanning)
            {
                SendScan(peer);
            }
            else if (backfill.Advancing)
            {
                SendProgress(peer);
            }
        }
    }

    /// <summary>Gives the slots back once nobody is filled.</summary>
    public void ReleaseIfDone()
    {
        if (Reservation.Stage != ReservationStage.None && !_state.IsBackfilling)
        {
            Reservation.Release();
        }
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        _lanes.Abandon();
        _sweep.Abandon();
        _progress = null;
    }
}
