using Storage.Cluster;
using Storage.Invariants;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// From the chosen log to the first operation: up_thru, older leases, the members. A member that has not started the
/// interval gets no writes.
/// </summary>
internal sealed class Activation
{
    private readonly IGroupMessages _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly LogMerger _merger;
    private readonly ShardChoice? _shards;
    private readonly Survivors _survivors;
    private readonly Adoption _adoption;
    private readonly ReadLease _lease;
    private readonly IPeeringEvents _events;
    private TimeSpan _activateSentAt;
    private bool _selfActivated;
    private LostLog _lostLog;
    private (PgInfo Info, bool IsSure)? _authority;
    private (PgInfo Info, LogSegment Segment)? _chosen;

    public Activation(
        IGroupMessages host,
        GroupState state,
        GroupStore store,
        LogMerger merger,
        ShardChoice? shards,
        Survivors survivors,
        Adoption adoption,
        ReadLease lease,
        IPeeringEvents events
    )
    {
        _host = host;
        _state = state;
        _store = store;
        _merger = merger;
        _shards = shards;
        _survivors = survivors;
        _adoption = adoption;
        _lease = lease;
        _events = events;
    }

    /// <summary>Until when an older primary may hold a lease.</summary>
    public TimeSpan LeaseWaitUntil { get; private set; }

    /// <summary>An erasure-coded PG takes the chosen log in the transaction that starts the interval. A copy that has
    /// undone writes must show that it is of a later interval than those that still have them.</summary>
    public void MergeAtStart(PgInfo authority, LogSegment segment) => _chosen = (authority, segment);

    /// <summary>A log is chosen. What it may lack is judged now, because witnesses may leave later.</summary>
    public void OnChosen(PgInfo authority)
    {
        _lostLog = new LostLogCheck(_host, _state).Judge(authority);
        _authority = (authority, _survivors.AreSure);
    }

    /// <summary>Invariants 2 and 5: not before the map has our up_thru, nor while an older primary may still hold a
    /// lease.</summary>
    public void TryActivate()
    {
        if (!_adoption.TryPrepare(_authority!.Value.Info) || !_state.HasUpThru)
        {
            return;
        }

        TimeSpan until = _lease.EndOfOlderLeases();
        bool waitedBefore = LeaseWaitUntil == until;
        LeaseWaitUntil = until;
        if (until > _host.Now)
        {
            if (!waitedBefore)
            {
                _host.Reached(RarePath.LeaseWaitedOut);
            }

            _events.Wake(until - _host.Now + TimeSpan.FromMilliseconds(1));
            return;
        }

        Activate();
    }

    private void Activate()
    {
        Invariant.Holds(_state.HasUpThru, "a PG goes active before the map has its primary's up_thru for the interval");
        Invariant.Holds(_state.Info.IsComplete, "a PG is activated by a primary that is still being backfilled");
        Invariant.Holds(
            _survivors.BlockedBy.Count == 0,
            "a PG goes active though an earlier interval that may have accepted writes has no survivor"
        );
        Invariant.Holds(
            _shards is null || _state.Acting.DistinctBy(_shards.ShardOf).Count() >= _state.Layout!.DataShards,
            "an erasure-coded PG goes active with fewer than k different shards"
        );
        _state.Phase = GroupPhase.Activating;
        if (_chosen is var (authority, segment))
        {
            _chosen = null;
            Invariant.Holds(
                segment.Head >= _state.Info.UndoAfter || authority.LastEpochStarted > _state.Info.LastEpochStarted,
                "a primary undoes a write that it knows to have reached all members"
            );
            Invariant.Holds(_merger.TryMerge(segment), "a PG's log no longer meets the one that it has chosen");
            _state.Info.TakeCounts(authority.Objects, authority.Bytes, authority.CountsEstimated);
        }

        _state.Info.TakeShard(_shards?.ShardOf(_state.Self) ?? PgInfo.NoShard);
        _adoption.Begin(_authority!.Value.IsSure);
        _state.History.LostLog = _lostLog.Supersedes(_state.History.LostLog) ? _lostLog : _state.History.LostLog;
        if (_state.HasEnough)
        {
            // Fewer members accept no writes. Were their interval to count as started, its copies would be needed for
            // ever, and one disk that is lost afterwards would leave the PG incomplete though nothing was written to it
            // alone.
            _state.Info.NoteStarted(_state.Interval);
        }

        _store.PersistInfo();
        _store.PersistHistory();
        _store.SubmitMeta(CommitKind.PrimaryActivated);
        _activateSentAt = _host.Now;
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (_state.IsTarget(peer.Osd))
            {
                SendActivate(peer);
            }
        }

        _host.StateChanged();
    }

    /// <summary>Has a member start the interval, unless it has to wait for the others.</summary>
    public void SendActivate(PeerState peer)
    {
        if (_adoption.HoldsBack(peer.Osd))
        {
            return;
        }

        // An up member outside the acting set is filled; it goes on where it was if the log reaches back to it.
        bool overlaps = peer.Info.LastUpdate >= _state.Info.LogTail;
        int shard = _shards?.ShardOf(peer.Osd) ?? PgInfo.NoShard;
        bool goesOn = peer.Exists && overlaps && !peer.Info.IsComplete && peer.Info.Shard == shard;
        bool reset = !_state.IsActing(peer.Osd) && !goesOn;
        LogSegment segment = reset
            ? _state.Log.NewestEntries(
                _host.Options.LogEntries / 4,
                _host.Options.DuplicateEntries,
                _state.Info.LogTail
            )
            : _state.Log.Since(peer.Info.LastUpdate, _state.Info.LogTail);
        WireWriter body = _state.Begin();
        body.WriteBoolean(reset);
        body.WriteUInt32(_state.Info.LastEpochStarted.Value);
        body.WriteInt64(_state.Info.Objects);
        body.WriteInt64(_state.Info.Bytes);
        body.WriteBoolean(_state.Info.CountsEstimated);
        _state.History.Encode(body);
        segment.Encode(body);
        if (shard != PgInfo.NoShard)
        {
            body.WriteByte((byte)shard);
        }

        if (shard != PgInfo.NoShard && reset)
        {
            body.WriteVersion(_state.Log.NewestUpTo(peer.Info.LastUpdate, _state.Info.LogTail));
        }

        if (reset && _state.Map.Level >= FormatLevel.LateRepetitions)
        {
            _state.Log.ForgottenBefore(segment).Encode(body);
        }

        _host.Send(peer.Osd, OsdMessageType.Activate, body);
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        (_selfActivated, _chosen, _authority) = (false, null, null);
        _adoption.Abandon();
    }

    /// <summary>Whether all members have started the interval that do not have to wait for the others.</summary>
    public bool HaveOthersStarted()
    {
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (_state.IsTarget(peer.Osd) && !peer.IsActivated && !_adoption.HoldsBack(peer.Osd))
            {
                return false;
            }
        }

        return _selfActivated;
    }

    /// <summary>The start of the interval is on this OSD's disk.</summary>
    public void OnPrimaryActivated()
    {
        _selfActivated = true;
        TryBecomeActive();
    }

    /// <summary>A member has started the interval, or cannot.</summary>
    /// <returns>False if its log does not meet this one: who serves is to be decided again.</returns>
    public bool HandleReply(OsdId from, ref WireReader reader)
    {
        if (
            _state.Phase != GroupPhase.Activating
            || !_state.Peers.TryGetValue(from, out PeerState? peer)
            || peer.IsActivated
        )
        {
            return true;
        }

        bool active = reader.ReadBoolean();
        peer.Info = PgInfo.Decode(ref reader);
        peer.Missing = reader.ReadMissing();
        peer.Held.Clear();
        foreach (ObjectId id in peer.Missing.Keys)
        {
            if (reader.ReadPgVersion() is var held && held != PgVersion.Zero)
            {
                peer.Held.Add(id, held);
            }
        }

        if (!active)
        {
            return false;
        }

        Invariant.Holds(
            peer.Info.LastUpdate == _state.Info.LastUpdate,
            "a member started the interval with another log than the primary's"
        );
        _events.OnMemberStarted(from, ref reader);
        peer.IsActivated = true;
        TryBecomeActive();
        return true;
    }

    private void TryBecomeActive()
    {
        if (_state.Phase != GroupPhase.Activating || !HaveOthersStarted() || _adoption.Unfinished.IsSome)
        {
            return;
        }

        if (_adoption.IsPending)
        {
            PeerState[] keepers =
            [
                .. _state.Peers.Values.Where(peer => _state.IsTarget(peer.Osd) && !peer.IsActivated),
            ];
            _adoption.Settle();
            Array.ForEach(keepers, SendActivate);
            if (keepers.Length > 0)
            {
                return;
            }
        }

        _state.Phase = GroupPhase.Active;
        foreach (PeerState peer in _state.Peers.Values)
        {
            peer.LeaseAgreedAt = peer.IsActivated ? _activateSentAt : GroupState.Never;
            peer.Durable = _state.Info.LastUpdate;
        }

        _events.OnActive(_activateSentAt);
        _state.History.LastEpochStarted = _state.HasEnough ? _state.Interval : _state.History.LastEpochStarted;
        if (!GroupState.Same(_state.Up, _state.Acting))
        {
            _host.Reached(RarePath.PgTempServed);
        }

        ShareHistory();
        _events.OnServing();
        _host.StateChanged();
    }

    /// <summary>An operator accepts the <see cref="OutdatedObjects"/> as they are.</summary>
    /// <returns>What was done.</returns>
    public string AcceptOutdated()
    {
        _state.History.Outdated = _state.History.Outdated.Accept();
        ShareHistory();
        _host.StateChanged();
        return $"pg {_state.Id} keeps its outdated objects as they are, and no longer names them";
    }

    /// <summary>Tells the members what is known of the past.</summary>
    public void ShareHistory()
    {
        _store.PersistHistory();
        _store.SubmitMeta();
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (peer.IsActivated)
            {
                WireWriter body = _state.Begin();
                _state.History.Encode(body);
                _host.Send(peer.Osd, OsdMessageType.HistoryUpdate, body);
            }
        }
    }
}
