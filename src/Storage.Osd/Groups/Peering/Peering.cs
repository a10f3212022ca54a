using Storage.Cluster;
using Storage.Invariants;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Peering: the primary finds out what was written, and who should serve.</summary>
internal sealed class Peering
{
    private static readonly TimeSpan s_retry = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_askAgain = TimeSpan.FromSeconds(5);

    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly LogMerger _merger;
    private readonly Survivors _survivors;
    private readonly PeeringMember _member;
    private readonly ReadLease _lease;
    private readonly ScrubFindings _findings;
    private readonly IPeeringEvents _events;
    private readonly ActingChoice _choice;
    private readonly ShardChoice? _shards;
    private readonly Adoption _adoption;
    private TimeSpan _peeringSentAt;
    private TimeSpan _askedAt;

    public Peering(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        ObjectFaults faults,
        LogMerger merger,
        Survivors survivors,
        PeeringMember member,
        ReadLease lease,
        ScrubFindings findings,
        IPeeringEvents events
    )
    {
        _host = host;
        _state = state;
        _store = store;
        _merger = merger;
        _survivors = survivors;
        _member = member;
        _lease = lease;
        _findings = findings;
        _events = events;
        _choice = new ActingChoice(host, state);
        _shards = state.Layout is null ? null : new ShardChoice(host, state, _choice, faults);
        _adoption = new Adoption(host, state, store, merger, _choice);
        Activation = new Activation(host, state, store, merger, _shards, survivors, _adoption, lease, events);
    }

    /// <summary>Has the members start the interval.</summary>
    public Activation Activation { get; }

    /// <summary>Who is left of earlier intervals.</summary>
    public Survivors Survivors => _survivors;

    /// <summary>Whose log counts, once that is chosen.</summary>
    public OsdId Authority { get; private set; } = OsdId.None;

    /// <summary>Who should serve.</summary>
    public OsdId[] Wanted { get; private set; } = [];

    /// <summary>An interval begins in which this OSD is the primary.</summary>
    public void Start()
    {
        _state.Phase = GroupPhase.GetInfo;
        _state.Peers.Clear();
        Authority = OsdId.None;
        Activation.Abandon();
        _peeringSentAt = _host.Now;
        _askedAt = _host.Now;
        Continue();
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        Activation.Abandon();
        Authority = OsdId.None;
        Wanted = [];
    }

    /// <summary>Goes on as far as what is known allows.</summary>
    public void Continue()
    {
        switch (_state.Phase)
        {
            case GroupPhase.GetInfo or GroupPhase.Down or GroupPhase.Incomplete:
                TryChoose();
                break;
            case GroupPhase.WaitActivate:
                Activation.TryActivate();
                break;
            default:
                break;
        }
    }

    private void TryChoose()
    {
        GroupPhase before = _state.Phase;
        _survivors.ClearBlockers();
        if (!_survivors.ProbeAll() || !_member.IsSettled)
        {
            _state.Phase = GroupPhase.GetInfo;
        }
        else if (_state.History.HasGap && !_survivors.TryCoverGap())
        {
            _state.Phase = _survivors.BlockedBy.Count > 0 ? GroupPhase.Down : GroupPhase.GetInfo;
        }
        else if (_survivors.IsBlockedByPast())
        {
            _state.Phase = GroupPhase.Down;
        }
        else
        {
            Choose();
        }

        if (_state.Phase != before)
        {
            if (_state.Phase is GroupPhase.Down or GroupPhase.Incomplete)
            {
                _host.Reached(_state.Phase == GroupPhase.Down ? RarePath.GroupDown : RarePath.GroupIncomplete);
            }

            _host.StateChanged();
        }
    }

    private void Choose()
    {
        OsdId authority = _choice.ChooseAuthority();
        if (!authority.IsSome)
        {
            _state.Phase = GroupPhase.Incomplete;
            return;
        }

        Authority = authority;
        OsdId[] wanted = _shards?.ChooseActing(authority) ?? _choice.ChooseActing(authority);
        Wanted = wanted = LeadWithoutRoom.Keep(_state, _choice, authority, wanted);
        if (wanted.Length == 0)
        {
            _state.Phase = GroupPhase.Incomplete;
            return;
        }

        PgInfo best = _choice.InfoOf(authority);
        if (_survivors.IsBlockedByDoubt(best))
        {
            _state.Phase = GroupPhase.Down;
            return;
        }

        if (!GroupState.Same(wanted, _state.Acting))
        {
            _state.Phase = GroupPhase.WaitActing;
            AskForActing();
            return;
        }

        Activation.OnChosen(best);
        foreach (
            (OsdId osd, PgInfo copy) in _choice
                .Infos()
                .Where(copy => copy.Osd == _state.Self || _state.IsTarget(copy.Osd))
        )
        {
            _adoption.ReportIfInDoubt(osd, copy);
        }

        if (authority != _state.Self && best.LastUpdate != _state.Info.LastUpdate)
        {
            _state.Phase = GroupPhase.GetLog;
            SendLogRequest();
            return;
        }

        if (best.LastEpochStarted > _state.Info.LastEpochStarted)
        {
            _state.Info.NoteStarted(best.LastEpochStarted); // our log is the authority's
            _store.PersistInfo();
            _store.SubmitMeta();
        }

        WaitToActivate();
    }

    private void AskForActing()
    {
        _peeringSentAt = _host.Now;
        if (!GroupState.Same(Wanted, _state.Up))
        {
            _host.Reached(RarePath.PgTempRequested);
        }

        _host.RequestPgTemp(_state.Id, GroupState.Same(Wanted, _state.Up) ? [] : Wanted);
    }

    // Only the start of an interval adopts writes. Any other members begin one, whose peering then chooses anew.
    private void AskForNewInterval(OsdId keeper)
    {
        Wanted = _state.IsActing(keeper)
            ? [.. _state.Acting.Where(osd => osd != keeper)]
            : [.. _state.Acting.Take(_state.Pool.Size - 1), keeper];
        _survivors.NoteKeeper(keeper, isKeeper: true);
        AskForActing();
    }

    private void SendLogRequest()
    {
        WireWriter body = _state.Begin();
        body.WriteVersion(_state.Info.LastUpdate);
        _host.Send(Authority, OsdMessageType.LogRequest, body);
    }

    public void HandleInfoReply(OsdId from, ref WireReader reader)
    {
        if (!_state.Peers.TryGetValue(from, out PeerState? peer) || peer.HasInfo)
        {
            return;
        }

        peer.Exists = reader.ReadBoolean();
        peer.Info = PgInfo.Decode(ref reader);
        PgHistory history = PgHistory.Decode(ref reader);
        peer.DiskSince = reader.ReadEpoch();
        peer.PromisedUntil = _host.Now + TimeSpan.FromMilliseconds(reader.ReadInt32());
        peer.LacksObjects = reader.ReadBoolean();
        peer.NewestLacking = reader.Remaining > 0 ? reader.ReadPgVersion() : PgVersion.Zero;
        peer.DiskTrust = reader.Remaining > 0 ? DiskTrust.Decode(ref reader) : default;
        peer.HasInfo = true;
        bool isOfUse = peer.Exists || _state.History.HasGap;
        if (isOfUse && _state.History.Merge(history) && _state.Phase >= GroupPhase.Activating)
        {
            // One who was asked late. What is learned before is written down when the interval starts.
            _store.PersistHistory();
            _store.SubmitMeta();
        }

        Continue();
        if (_state.IsClean && !_state.IsTarget(from) && peer.Exists)
        {
            SendRemove(from, peer.Info);
        }
        else if (_state.Phase == GroupPhase.Active && _state.Unfound.Count > 0)
        {
            _state.Unfound.Clear(); // one more who may have it
            _events.OnSourceFound();
        }
    }

    public void HandleLogReply(OsdId from, ref WireReader reader)
    {
        if (_state.Phase != GroupPhase.GetLog || from != Authority)
        {
            return;
        }

        PgInfo info = PgInfo.Decode(ref reader);
        LogSegment segment = LogSegment.Decode(ref reader);
        if (_shards is not null && _merger.CanMerge(segment))
        {
            _host.Reached(RarePath.AuthoritativeLogFetched);
            Activation.MergeAtStart(info, segment);
            WaitToActivate();
            return;
        }

        if (!_merger.TryMerge(segment))
        {
            // Our log shares nothing with the one that counts: this copy must be filled anew, and somebody else serves.
            _host.Reached(RarePath.LogGap);
            _merger.Reset(new LogSegment(PgVersion.Zero, [], []));
            _store.SubmitMeta();
            Start();
            return;
        }

        _host.Reached(RarePath.AuthoritativeLogFetched);
        _state.Info.NoteStarted(info.LastEpochStarted);
        _state.Info.TakeCounts(info.Objects, info.Bytes, info.CountsEstimated);
        _store.PersistInfo();
        _store.SubmitMeta();
        WaitToActivate();
    }

    private void WaitToActivate()
    {
        _state.Phase = GroupPhase.WaitActivate;
        _peeringSentAt = _host.Now;
        if (!_state.HasUpThru)
        {
            _host.RequestUpThru(_state.Interval);
        }

        Activation.TryActivate();
    }

    public void HandleListing(OsdId from, ref WireReader reader)
    {
        _adoption.HandleListing(from, ref reader);
        Continue();
    }

    public void HandleActivateReply(OsdId from, ref WireReader reader)
    {
        if (!Activation.HandleReply(from, ref reader))
        {
            Start();
        }
    }

    /// <summary>A stray tells of its copy, as it does every few seconds.</summary>
    /// <param name="from">The stray.</param>
    /// <param name="reader">The message.</param>
    /// <param name="lacksRoom">Whether the PG's backfill waits for room.</param>
    public void HandleNotify(OsdId from, ref WireReader reader, bool lacksRoom)
    {
        PgInfo info = PgInfo.Decode(ref reader);
        PgHistory history = PgHistory.Decode(ref reader);
        bool isKeeper = _state.History.FindFork(info) is not null;
        _survivors.NoteKeeper(from, isKeeper);
        if (_state.Phase is GroupPhase.GetInfo or GroupPhase.Down or GroupPhase.Incomplete)
        {
            // It may know a past that we do not, and hold a copy that we did not know to ask for.
            _state.History.Merge(history);
            _survivors.Probe(from);
            Continue();
        }
        else if (isKeeper && _state.Phase == GroupPhase.Active)
        {
            _host.Reached(RarePath.KeeperWasStray);
            AskForNewInterval(from);
        }
        else if ((_state.IsClean || (lacksRoom && IsSurplus(from))) && !_state.IsTarget(from))
        {
            SendRemove(from, info);
        }
        else if (_state.Phase == GroupPhase.Active && !_state.Peers.ContainsKey(from))
        {
            _survivors.Probe(from); // a further source for objects that are not found elsewhere
        }
    }

    /// <summary>The map changed within the interval, so not for its members: others may have gone, or come back with
    /// what they have now.</summary>
    public void ForgetEndedLives()
    {
        bool chosen = false;
        foreach (PeerState peer in _state.Peers.Values.ToArray())
        {
            if (
                !_state.IsTarget(peer.Osd)
                && !(_state.Map.FindOsd(peer.Osd) is { IsUp: true } record && record.UpFrom == peer.UpFrom)
            )
            {
                _state.Peers.Remove(peer.Osd);
                _lease.Keep(peer.PromisedUntil); // what it promised holds
                chosen |= peer.Osd == Authority || Array.IndexOf(Wanted, peer.Osd) >= 0;
            }
        }

        if (chosen && _state.Phase is GroupPhase.GetLog or GroupPhase.WaitActing)
        {
            _host.Reached(RarePath.AuthorityGone);
            _state.Phase = GroupPhase.GetInfo;
        }
    }

    /// <summary>The connection to an OSD is new: what it owes is asked again.</summary>
    public void Resend(OsdId osd)
    {
        if (!_state.Peers.TryGetValue(osd, out PeerState? peer))
        {
            return;
        }

        if (peer is { HasInfo: false, RewoundTo: { } common })
        {
            WireWriter body = _state.Begin();
            body.WriteVersion(common);
            _host.Send(osd, OsdMessageType.Rewind, body);
        }
        else if (!peer.HasInfo)
        {
            _host.Send(osd, OsdMessageType.InfoRequest, _state.Begin());
        }
        else if (_state.Phase == GroupPhase.GetLog && osd == Authority)
        {
            SendLogRequest();
        }
        else if (_state.Phase == GroupPhase.Activating && _state.IsTarget(osd) && !peer.IsActivated)
        {
            Activation.SendActivate(peer);
        }
        else
        {
            _adoption.Resend(osd);
        }
    }

    public void Tick()
    {
        if (_state.Phase is GroupPhase.WaitActivate or GroupPhase.WaitActing && _host.Now - _peeringSentAt >= s_retry)
        {
            _peeringSentAt = _host.Now;
            if (_state.Phase == GroupPhase.WaitActing)
            {
                AskForActing();
            }
            else if (!_state.HasUpThru)
            {
                _host.RequestUpThru(_state.Interval);
            }
        }

        if (
            (
                _state.Phase is GroupPhase.GetInfo or GroupPhase.GetLog or GroupPhase.Activating
                || _adoption.Awaited.IsSome
            )
            && _host.Now - _askedAt >= s_askAgain
        )
        {
            // A connection that breaks is noticed. Who could not make anything of a question when it came, for want of
            // maps, says nothing.
            _askedAt = _host.Now;
            foreach (PeerState peer in _state.Peers.Values.ToArray())
            {
                if (_state.Map.IsUp(peer.Osd))
                {
                    Resend(peer.Osd);
                }
            }
        }

        if (_adoption.Unfinished.IsSome && Activation.HaveOthersStarted() && _host.Now - _peeringSentAt >= s_retry)
        {
            _host.Reached(RarePath.AdoptionContinued);
            AskForNewInterval(_adoption.Unfinished);
        }

        if (_shards is not null && _state.Phase == GroupPhase.Active && _state.Unfound.Count > 0)
        {
            RewindStrays();
        }

        // The return of a stray begins no interval, and writes would wait until another OSD is filled.
        if (
            _state.Phase == GroupPhase.Active
            && _state.Acting.Length < _state.Pool.MinSize
            && _host.Now - _peeringSentAt >= s_retry
            && _shards?.FindStandIn() is { IsSome: true } standIn
        )
        {
            Wanted = [.. _state.Acting, standIn];
            AskForActing();
        }

        // Neither does a member that becomes sick or sound again, or a primary that runs out of room.
        if (
            _state.Phase == GroupPhase.Active
            && _host.Now - _peeringSentAt >= s_retry
            && (LeadWithoutRoom.HandOver(_state) ?? LeaderChoice.OrderOf(_state)) is var order
            && !GroupState.Same(order, _state.Acting)
        )
        {
            Wanted = order;
            AskForActing();
        }

        Continue();
    }

    // Activation undoes torn writes on members alone, and a stray may have the shard that an object lacks under such
    // a write. Until it answers it counts as not asked, so that nothing is given up; then the search begins again.
    private void RewindStrays()
    {
        foreach (PeerState peer in _state.Peers.Values)
        {
            PgVersion common = _state.Log.NewestUpTo(peer.Info.LastUpdate, _state.Info.LogTail);
            if (
                peer is { HasInfo: true, Exists: true, RewoundTo: null }
                && !_state.IsTarget(peer.Osd)
                && common < peer.Info.LastUpdate
            )
            {
                (peer.HasInfo, peer.RewoundTo) = (false, common);
                Resend(peer.Osd);
            }
        }
    }

    /// <summary>All copies of the present members are whole: the up set takes over from stand-ins, or the past may be
    /// forgotten.</summary>
    public void CheckClean()
    {
        if (_state.Phase != GroupPhase.Active || _state.IsClean || _state.HasMissing)
        {
            return;
        }

        if (!_state.IsPlaced)
        {
            // All of the up set is whole now; stand-ins stay only where it is too small.
            Wanted = _shards?.AfterBackfill()
                ??
                [
                    .. _state
                        .Up.Concat(_state.Acting.Except(_state.Up))
                        .Take(Math.Max(_state.Pool.Size, _state.Up.Length)),
                ];
            Wanted = LeaderChoice.SoundFirst(_state.Map, Wanted, among: _state.Up.Length);
            if (!GroupState.Same(Wanted, _state.Acting) && _host.Now - _peeringSentAt >= s_retry)
            {
                AskForActing();
            }

            return;
        }

        if (_state.Acting.Length < _state.Pool.Size)
        {
            return;
        }

        _state.IsClean = true;
        _state.History.LastEpochClean = _state.Interval;
        _state.History.Prune();
        Invariant.Holds(_state.History.Past.Count == 0, "a PG is clean and still remembers earlier intervals");
        _findings.ForgetOthers();
        Activation.ShareHistory();
        _findings.ShareSoon();
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (peer.HasInfo && peer.Exists && !_state.IsTarget(peer.Osd))
            {
                SendRemove(peer.Osd, peer.Info);
            }
        }

        _events.OnClean();
        _host.StateChanged();
    }

    // Deletions do not reach a stray. If strays always stayed until their PGs are clean, two PGs could each wait for
    // the room that the other's stray takes. A full acting set that lacks nothing is as safe as a clean one.
    private bool IsSurplus(OsdId stray) =>
        _state is { Phase: GroupPhase.Active, HasEnough: true, Info.ScrubErrors: 0 }
        && _state is { MissingCopies: 0, LostInFlight: 0, FetchedInFlight: 0 }
        && _state.Acting.Length >= _state.Pool.Size
        && _state.Peers.TryGetValue(stray, out PeerState? peer)
        && peer.HasInfo;

    private void SendRemove(OsdId osd, PgInfo copy)
    {
        if (_state.History.FindFork(copy) is not null)
        {
            return; // its next note begins the interval that adopts its writes
        }

        _adoption.ReportIfInDoubt(osd, copy);
        Invariant.Holds(
            (_state.IsClean || IsSurplus(osd)) && !_state.IsTarget(osd) && osd != _state.Self,
            "a copy is removed that the PG still needs"
        );
        _host.Send(osd, OsdMessageType.Remove, _state.Begin());
        if (_state.Peers.TryGetValue(osd, out PeerState? peer))
        {
            peer.Exists = false; // nothing more is to be had from it, nor would it answer
        }
    }

    /// <summary>Says what the group waits for; nothing if it does not.</summary>
    public string DescribeWait()
    {
        switch (_state.Phase)
        {
            case GroupPhase.GetInfo:
                string silent = string.Join(
                    ", ",
                    _state
                        .Peers.Values.Where(peer => !peer.HasInfo && _state.Map.IsUp(peer.Osd))
                        .Select(peer => peer.Osd)
                );
                return silent.Length > 0 ? $"info from {silent}"
                    : _state.History.HasGap
                        ? $"someone who knows this group's past before epoch {_state.History.KnownFrom}; soon every "
                            + "OSD is asked"
                    : "";
            case GroupPhase.Down when _survivors.IsBlockedByGap:
                return $"{string.Join("; ", _survivors.GapBlockers().Select(blocker => blocker.Why))}: nobody knows "
                    + "who served "
                    + $"in epochs {_state.History.GapStart}..{_state.History.KnownFrom}, because "
                    + "maps were skipped; start these OSDs or declare them lost (osd lost), which gives up what only "
                    + "they have";
            case GroupPhase.Down:
                return string.Join("; ", _survivors.Blockers().Select(blocker => blocker.Why))
                    + ": start one OSD of each interval, or declare them lost (osd lost), which gives up what only "
                    + "they have";
            case GroupPhase.Incomplete when _shards is not null && Authority.IsSome:
                return $"{_state.Layout!.DataShards} shards with the newest writes, of which {_shards.Holders} are "
                    + "there: "
                    + (
                        _state.UnaskedHolders() is { Count: > 0 } others
                            ? $"start {string.Join(", ", others)}, or declare them lost (osd lost), which gives up "
                                + "what cannot be decoded without them"
                            : "no other OSD is known to have one. Import a shard from a stopped OSD (store import-pg), "
                                + "or give the PG's data up by removing the shards that are left (store remove-pg)"
                    );
            case GroupPhase.Incomplete:
                return "a complete copy as new as the newest interval that was active";
            case GroupPhase.WaitActing:
                return $"the map to let {string.Join(", ", Wanted)} act";
            case GroupPhase.GetLog:
                return $"the log from {Authority}";
            case GroupPhase.WaitActivate when _adoption.Awaited.IsSome:
                return $"the list of objects from {_adoption.Awaited}, which has writes that the others have forgotten";
            case GroupPhase.WaitActivate:
                return _state.HasUpThru
                    ? "an older primary's read lease to run out"
                    : $"the map to record up_thru {_state.Interval}";
            case GroupPhase.Activating:
                string waiting = string.Join(
                    ", ",
                    _state
                        .Peers.Values.Where(peer => _state.IsTarget(peer.Osd) && !peer.IsActivated)
                        .Select(peer => peer.Osd)
                );
                return waiting.Length > 0 ? $"{waiting} to start the interval" : "this disk";
            case GroupPhase.Active when _state.LackingSite is { } site:
                return $"a member at site {site}: start one, or take its dead OSDs out; reads and writes wait";
            case GroupPhase.Active when _state.Acting.Length < _state.Pool.MinSize:
                return $"{_state.Pool.MinSize - _state.Acting.Length} more members: {_state.Acting.Length} are there "
                    + "and min_size is "
                    + $"{_state.Pool.MinSize}; {(_state.HasEnough ? "writes" : "reads and writes")} wait";
            case GroupPhase.Active when !_lease.IsHeld:
                return "a read lease from its members";
            default:
                return "";
        }
    }
}
