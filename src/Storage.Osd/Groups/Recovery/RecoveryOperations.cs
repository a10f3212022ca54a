using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Copies objects that members lack, the primary's own first. An object is fetched from one holder or sent to
/// all that lack it; while that goes on it does not change.
/// </summary>
internal sealed class RecoveryOperations : ISendingOrders, IPullOrders, IMendingOrders
{
    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly ObjectFaults _faults;
    private readonly ScrubFindings _findings;
    private readonly IRecoveryEvents _events;
    private readonly StoredVersions _versions;
    private readonly Dictionary<ObjectId, RecoveryOperation> _operations = [];
    private readonly RepairLimit _repairs;

    // Objects that this disk fails to read again after each repair, and the sendings of them that wait for a tick.
    private readonly HashSet<ObjectId> _unreadable = [];
    private readonly List<(RecoveryOperation Recovery, OsdId Target)> _resting = [];
    private bool _isChoosing;

    public RecoveryOperations(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        ObjectFaults faults,
        ScrubFindings findings,
        IRecoveryEvents events,
        StoreReads reads,
        RepairLimit repairs
    )
    {
        _host = host;
        _state = state;
        _store = store;
        _faults = faults;
        _findings = findings;
        _events = events;
        _repairs = repairs;
        var changes = new ObjectChanges(state);
        _versions = new StoredVersions(host, state, faults);
        Refused = new RefusedCopies(host, state);
        Rules = TransferRules.For(host, state, store, reads);
        Sender = new ObjectSender(host, state, store, faults, changes, Rules, this);
        Receiver = new ObjectReceiver(host, state, store, faults, Rules, this);
        Mender = new Mender(host, state, store, faults, changes, reads, Rules, Receiver, this);
    }

    /// <summary>How this PG's copies or shards are transferred.</summary>
    public TransferRules Rules { get; }

    /// <summary>Sends objects; on members too, where the primary fetches them.</summary>
    public ObjectSender Sender { get; }

    /// <summary>Takes objects; on members too, where the primary sends them.</summary>
    public ObjectReceiver Receiver { get; }

    /// <summary>What members have had no room for.</summary>
    public RefusedCopies Refused { get; }

    /// <summary>Puts damaged copies together.</summary>
    public Mender Mender { get; }

    /// <summary>Objects that are being copied or mended.</summary>
    public IReadOnlyDictionary<ObjectId, RecoveryOperation> Operations => _operations;

    /// <summary>Whether an object must not change because it is being sent.</summary>
    public bool IsBeingCopied(ObjectId id) =>
        _operations.TryGetValue(id, out RecoveryOperation? recovery) && !recovery.Source.IsSome;

    /// <summary>Whether an object, a clone of it or its live object is being copied or mended.</summary>
    public bool IsNameBusy(ObjectId id) => _operations.Keys.Any(other => StoredIds.IsOf(id, other));

    /// <summary>A lane's turn has come: an object is chosen for it.</summary>
    /// <returns>Whether the turn is over at once: there was nothing left to do.</returns>
    public bool Run(Lane lane, Action<Lane> choose)
    {
        if (_state.Phase != GroupPhase.Active)
        {
            return true;
        }

        _isChoosing = true;
        choose(lane);
        _isChoosing = false;
        if (lane.Current is null)
        {
            _events.OnIdle();
        }

        return lane.Current is null;
    }

    /// <summary>Fetches an object, or sends it to all that lack it. Without a lane it is for a client, and nothing of
    /// it waits for a turn.</summary>
    public void Start(ObjectId id, Lane? lane)
    {
        if (_operations.TryGetValue(id, out RecoveryOperation? known))
        {
            if (lane is null)
            {
                Promote(known);
            }

            return;
        }

        if (!Rules.MayRecover(id))
        {
            return;
        }

        if (lane is null && Refused.ExceedsReserve(id))
        {
            return; // whoever waits for it asks again after a pause
        }

        if (_state.Missing.TryGetValue(id, out PgVersion need))
        {
            RecoveryOperation pull = Occupy(new RecoveryOperation(id, need), lane);
            _operations.Add(id, pull);
            _events.OnCopying(id, _state.Damaged.Contains(id) ? ReceiptCause.Repair : ReceiptCause.Recovery);
            PullNext(pull);
            return;
        }

        var push = new RecoveryOperation(id, _store.VersionOf(id));
        if (push.Version != PgVersion.Zero && AddTargets(push))
        {
            _operations.Add(id, Occupy(push, lane));
            _events.OnCopying(id, ReceiptCause.Recovery);
            SendToTargets(push);
        }
    }

    private static RecoveryOperation Occupy(RecoveryOperation recovery, Lane? lane)
    {
        recovery.Lane = lane;
        recovery.IsUrgent = lane is null;
        if (lane is not null)
        {
            lane.Current = recovery;
        }

        return recovery;
    }

    // A client waits for an object that is being copied: no piece of it waits for a turn any more, wherever it is.
    private void Promote(RecoveryOperation recovery)
    {
        if (recovery.IsUrgent)
        {
            return;
        }

        recovery.IsUrgent = true;
        if (recovery.Source.IsSome && recovery.Mending is null)
        {
            SendUrge(recovery.Source, recovery.Object);
        }

        foreach (OsdId target in recovery.Targets)
        {
            SendUrge(target, recovery.Object);
            Sender.Promote(target, recovery.Object);
        }
    }

    private void SendUrge(OsdId to, ObjectId id)
    {
        WireWriter body = _state.Begin();
        id.Encode(body);
        _host.Send(to, OsdMessageType.Urge, body);
    }

    // Asks the next one who may hold the object: members first, then anybody else who has a copy of the PG.
    private void PullNext(RecoveryOperation recovery)
    {
        if (recovery.IsLeftOver)
        {
            End(recovery); // the operator asks again, and then another one may be the best there is
            return;
        }

        ObjectId id = recovery.Object;
        OsdId source = OsdId.None;
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (
                recovery.Tried.Contains(peer.Osd)
                || !_state.MayHoldObjects(peer)
                || _faults.IsBlamed(peer.Osd, id)
                || !Rules.MayPullFrom(peer, id)
            )
            {
                continue;
            }

            if (!source.IsSome || (_state.IsActing(peer.Osd) && !_state.IsActing(source)))
            {
                source = peer.Osd;
            }
        }

        if (!source.IsSome)
        {
            if (Rules.UsesMender && Mender.TryStart(recovery))
            {
                return;
            }

            End(recovery);
            _state.Unfound.Add(id);
            _host.Reached(RarePath.ObjectUnfound);
            _events.OnUnfound(id);
            _host.StateChanged();
            return;
        }

        recovery.Source = source;
        SendPull(recovery);
    }

    private void SendPull(RecoveryOperation recovery)
    {
        WireWriter body = _state.Begin();
        recovery.Object.Encode(body);
        body.WriteVersion(recovery.Version);
        body.WriteByte(
            (byte)((recovery.IsUrgent ? PullFlags.Urgent : 0) | (recovery.IsLeftOver ? PullFlags.LeftOver : 0))
        );
        body.WriteVersion(_faults.BaseVersionOf(recovery.Object));
        Rules.EncodePull(recovery.Object, body);
        if (recovery.RefusedBases < 2)
        {
            HeldVersion.EncodeList(body, _versions.ListBases(recovery.Object, clonesOnly: recovery.RefusedBases > 0));
        }

        _host.Send(recovery.Source, OsdMessageType.Pull, body);
    }

    /// <summary>Fetches an older version that a member has left.</summary>
    public void FetchLeftOver(ObjectId id, PgVersion version, OsdId source)
    {
        RecoveryOperation fetch = Occupy(new RecoveryOperation(id, version) { IsLeftOver = true }, null);
        fetch.Source = source;
        _operations.Add(id, fetch);
        _events.OnCopying(id, ReceiptCause.Repair);
        SendPull(fetch);
    }

    /// <summary>Copies an object to an OSD that is being filled.</summary>
    public void Fill(PeerState peer, Backfill backfill, ObjectId id, Lane lane)
    {
        var recovery = new RecoveryOperation(id, _store.VersionOf(id)) { Backfilling = peer, Lane = lane };
        lane.Current = recovery;
        recovery.Targets.Add(peer.Osd);
        _operations.Add(id, recovery);
        _events.OnCopying(id, ReceiptCause.Backfill);
        backfill.OnPushing();
        _state.Begun.Backfills++;
        StartSending(peer.Osd, recovery);
    }

    private bool AddTargets(RecoveryOperation recovery)
    {
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (peer.IsActivated && peer.Missing.ContainsKey(recovery.Object))
            {
                recovery.Targets.Add(peer.Osd);
            }
        }

        return recovery.Targets.Count > 0;
    }

    private void SendToTargets(RecoveryOperation recovery)
    {
        foreach (OsdId target in recovery.Targets.ToArray())
        {
            // The first sending may find this OSD's copy damaged, which ends the operation at once.
            if (ReferenceEquals(_operations.GetValueOrDefault(recovery.Object), recovery))
            {
                StartSending(target, recovery);
            }
        }
    }

    private void StartSending(OsdId target, RecoveryOperation recovery)
    {
        if (_unreadable.Contains(recovery.Object))
        {
            _resting.Remove((recovery, target));
            _resting.Add((recovery, target));
            return;
        }

        if (_faults.MarkIfBlamed(recovery.Object))
        {
            _findings.ShareSoon();
            ((ISendingOrders)this).OnSourceDamaged(recovery.Object);
            return;
        }

        if (_state.Peers.TryGetValue(target, out PeerState? peer) && peer.Damaged.Contains(recovery.Object))
        {
            WireWriter body = _state.Begin();
            recovery.Object.Encode(body);
            body.WriteVersion(recovery.Version);
            _host.Send(target, OsdMessageType.ShardDamaged, body);
        }

        Sender.Start(
            target,
            recovery.Object,
            recovery.Version,
            recovery.Backfilling is null ? WorkClass.Recovery : WorkClass.Backfill,
            recovery.IsUrgent,
            recovery.Lane
        );
    }

    PgVersion ISendingOrders.VersionAt(OsdId target, ObjectId id)
    {
        if (!_state.Peers.TryGetValue(target, out PeerState? peer))
        {
            return PgVersion.Zero;
        }

        if (!peer.Info.Covers(id) && peer.Backfill?.IsDone(id) != true)
        {
            return peer.Backfill?.HeldVersion(id) ?? PgVersion.Zero;
        }

        return peer.Missing.ContainsKey(id) ? peer.Held.GetValueOrDefault(id, PgVersion.Zero)
            : _state.Missing.TryGetValue(id, out PgVersion newest) ? newest
            : _store.VersionOf(id);
    }

    bool IPullOrders.IsExpected(OsdId from, ObjectId id, PgVersion version) =>
        _operations.TryGetValue(id, out RecoveryOperation? recovery)
        && recovery.Source == from
        && recovery.Version == version
        && _state.Missing.ContainsKey(id);

    bool IPullOrders.IsLeftOver(ObjectId id) =>
        _operations.TryGetValue(id, out RecoveryOperation? recovery) && recovery.IsLeftOver;

    void IPullOrders.OnRefused(OsdId from, ObjectId id, PgVersion version, bool damaged)
    {
        if (
            !_operations.TryGetValue(id, out RecoveryOperation? recovery)
            || recovery.Source != from
            || recovery.Version != version
            || !_state.Missing.ContainsKey(id)
        )
        {
            return; // what is here already is only waited for until it is on disk
        }

        _host.Reached(RarePath.PullRefused);
        recovery.Tried.Add(from);
        if (recovery.IsLeftOver)
        {
            _state.Peers[from].Held.Remove(id);
        }
        else if (damaged && _state.Peers.TryGetValue(from, out PeerState? peer) && peer.IsActivated)
        {
            peer.Missing[id] = version; // repaired once we have a good copy
            _events.OnMissing(id);
        }

        PullNext(recovery);
    }

    void IPullOrders.OnOtherBase(ObjectId id)
    {
        _host.Reached(RarePath.ChangesRefused);
        RecoveryOperation recovery = _operations[id];
        recovery.RefusedBases++;
        SendPull(recovery);
    }

    void IPullOrders.OnNotTaken(ObjectId id)
    {
        if (_operations.TryGetValue(id, out RecoveryOperation? recovery))
        {
            End(recovery); // the next tick begins anew
            _events.OnReady(id);
        }
    }

    void IPullOrders.OnReceived(ObjectId id) => OnReceived(id);

    // Our own copy is whole again.
    private void OnReceived(ObjectId id)
    {
        if (_faults.TryAcquit(id))
        {
            _findings.Persist();
            _findings.ShareSoon();
        }

        if (_operations.TryGetValue(id, out RecoveryOperation? leftOver) && leftOver.IsLeftOver)
        {
            End(leftOver);
            return;
        }

        _host.Reached(RarePath.ObjectPulled);
        _findings.Resolve(id);
        if (_operations.TryGetValue(id, out RecoveryOperation? recovery))
        {
            recovery.Source = OsdId.None;
            if (AddTargets(recovery))
            {
                _events.OnReady(id); // reads can go on
                SendToTargets(recovery);
                return;
            }

            Finish(recovery);
        }
    }

    void ISendingOrders.OnSent(OsdId target, ObjectId id, bool done)
    {
        if (!_operations.TryGetValue(id, out RecoveryOperation? recovery) || !recovery.Targets.Remove(target))
        {
            return;
        }

        if (done && _state.Peers.TryGetValue(target, out PeerState? peer))
        {
            peer.Missing.Remove(id);
            peer.Held.Remove(id);
            peer.Damaged.Remove(id);
            _findings.Resolve(id);
        }

        if (recovery.Backfilling?.Backfill is { } backfill)
        {
            backfill.OnPushed(id, done);
        }

        if (recovery.Targets.Count == 0)
        {
            Finish(recovery, goOn: done);
        }
    }

    public void OnNoRoom(ObjectId id)
    {
        if (!_operations.TryGetValue(id, out RecoveryOperation? recovery))
        {
            return;
        }

        if (recovery.Backfilling is null)
        {
            // Only a copy without a lane was urgent from its first piece on.
            Refused.Add(id, isUrgent: recovery.Lane is null);
        }
        else
        {
            _events.OnTargetFull();
        }
    }

    // While we sent an object our copy turned out to be damaged.
    void ISendingOrders.OnSourceDamaged(ObjectId id)
    {
        if (!_repairs.TryBegin(_state.Self, id))
        {
            _unreadable.Add(id);
        }

        StopSending(id);
        _faults.MarkDamaged(id);
        _events.OnWanted(id);
        _events.OnReady(id); // whoever waited for the end of the copying, where nothing of it is left to be recovered
    }

    /// <summary>Fewer than k shards of an object are at hand. It counts as missing here and as unfound, though this
    /// OSD's own shard may be whole; that shard stays a source.</summary>
    public void OnUndecodable(ObjectId id, bool isDamaged)
    {
        if (_state.Missing.ContainsKey(id) || (_operations.GetValueOrDefault(id)?.Source.IsSome ?? false))
        {
            return; // the fetch that follows from that will tell
        }

        StopSending(id);
        if (isDamaged)
        {
            _faults.MarkDamaged(id);
        }
        else
        {
            _faults.SetMissing(id, _store.VersionOf(id));
            _store.SubmitMeta();
        }

        _state.Unfound.Add(id);
        _host.Reached(RarePath.ObjectUnfound);
        _host.StateChanged();
    }

    private void StopSending(ObjectId id)
    {
        Sender.CancelObject(id);
        if (_operations.TryGetValue(id, out RecoveryOperation? recovery))
        {
            End(recovery);
            recovery.Backfilling?.Backfill?.OnPushed(id, false);
        }
    }

    void IMendingOrders.OnMended(RecoveryOperation recovery, OsdId holder)
    {
        ObjectId id = recovery.Object;
        _host.Reached(RarePath.ObjectMended);
        recovery.Mending = null;
        recovery.Source = OsdId.None;
        if (holder == _state.Self)
        {
            OnReceived(id);
            return;
        }

        if (_state.Peers.TryGetValue(holder, out PeerState? peer))
        {
            peer.Missing.Remove(id);
        }

        recovery.Tried.Remove(holder);
        _findings.Resolve(id);
        PullNext(recovery);
    }

    void IMendingOrders.OnNotMended(RecoveryOperation recovery)
    {
        recovery.Mending = null;
        recovery.Source = OsdId.None;
        PullNext(recovery);
    }

    private void Finish(RecoveryOperation recovery, bool goOn = true)
    {
        End(recovery);
        _events.OnReady(recovery.Object);
        _events.OnEnded(goOn && !_isChoosing); // after a refusal the next tick tries again
    }

    // Takes a recovery off the books, whatever became of it.
    private void End(RecoveryOperation recovery)
    {
        if (_operations.TryGetValue(recovery.Object, out RecoveryOperation? known) && ReferenceEquals(known, recovery))
        {
            _operations.Remove(recovery.Object);
        }

        if (recovery.Lane is { } lane)
        {
            recovery.Lane = null;
            lane.Current = null;
            _host.Finish(lane);
        }
    }

    /// <summary>Tries again to send the objects whose repairs have not held.</summary>
    public void Tick()
    {
        _unreadable.Clear();
        (RecoveryOperation, OsdId)[] rested = [.. _resting];
        _resting.Clear();
        foreach ((RecoveryOperation recovery, OsdId target) in rested)
        {
            if (
                ReferenceEquals(_operations.GetValueOrDefault(recovery.Object), recovery)
                && recovery.Targets.Contains(target)
            )
            {
                StartSending(target, recovery);
            }
        }
    }

    /// <summary>The connection to an OSD is new: what it owes is asked again.</summary>
    public void Resend(OsdId osd)
    {
        if (_state.Phase != GroupPhase.Active)
        {
            return;
        }

        foreach (RecoveryOperation recovery in _operations.Values.ToArray())
        {
            if (recovery.Source == osd || recovery.Targets.Contains(osd))
            {
                _host.Reached(RarePath.RecoveryResent);
            }

            if (recovery.Source == osd)
            {
                if (_state.Missing.ContainsKey(recovery.Object))
                {
                    // Else it came and is not on disk yet; writes go on, so that the source has another version now.
                    SendPull(recovery);
                }
            }
            else if (recovery.Targets.Contains(osd))
            {
                StartSending(osd, recovery);
            }
        }

        Mender.Resend(osd);
    }

    /// <summary>The map changed within the interval: a source may be gone.</summary>
    public void OnMap()
    {
        foreach (RecoveryOperation recovery in _operations.Values.ToArray())
        {
            if (
                recovery.Source.IsSome
                && recovery.Mending is null
                && !_state.Peers.ContainsKey(recovery.Source)
                && _state.Missing.ContainsKey(recovery.Object)
            )
            {
                PullNext(recovery);
            }
        }

        Mender.OnMap();
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        _operations.Clear();
        Refused.Abandon();
        Sender.Cancel();
    }
}
