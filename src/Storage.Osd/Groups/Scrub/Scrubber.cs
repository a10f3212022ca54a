using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Scrub: the primary walks the PG in object order, a bounded range at a time. While a range is looked at, writes to it
/// wait; one that comes too early makes the range begin anew, a few times. Nothing is kept across intervals but the
/// wish. Bad copies count as missing, durably, and recovery replaces them from good ones.
/// </summary>
internal sealed class Scrubber
{
    private const int MostPreemptions = 4;
    private const int PatientRefusals = 5;
    private static readonly TimeSpan s_reserve = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_retry = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_refusedRetry = TimeSpan.FromSeconds(1);

    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly ObjectFaults _faults;
    private readonly ScrubFindings _findings;
    private readonly ObjectCounts _counts;
    private readonly IScrubEvents _events;
    private readonly IEntryWriter _writer;
    private readonly ScrubSchedule _schedule;
    private readonly ScrubRules _rules;
    private readonly ScrubJudge _judge;
    private readonly ScrubMapBuilder _builder;
    private readonly ReceiptBook _receipts;
    private TimeSpan _verifyAt = GroupState.Never;
    private int _failedVerifications;
    private int _refusals; // since a scrub last got its places
    private ScrubWish _wish = ScrubWish.None;
    private FetchRounds? _rangeFetches;
    private ulong _lastSequence;
    private TimeSpan _retryAt = GroupState.Never;

    public Scrubber(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        ObjectFaults faults,
        ScrubFindings findings,
        ObjectCounts counts,
        IScrubEvents events,
        IEntryWriter writer,
        StoreReads reads,
        ReceiptBook receipts
    )
    {
        _receipts = receipts;
        _host = host;
        _state = state;
        _store = store;
        _faults = faults;
        _findings = findings;
        _counts = counts;
        _events = events;
        _writer = writer;
        _schedule = new ScrubSchedule(host, state);
        _rules = ScrubRules.For(state);
        _judge = new ScrubJudge(host, state, _rules);
        _builder = new ScrubMapBuilder(host, state, _rules, reads, (sequence, map) => OnMap(state.Self, sequence, map));
    }

    /// <summary>The scrub that this OSD leads, if one is under way.</summary>
    public Scrub? Current { get; private set; }

    /// <summary>Objects are being read for this OSD's map.</summary>
    public bool IsReading => _builder.IsBuilding;

    /// <summary>A scrub is under way, or a piece of work for one is left.</summary>
    public bool IsBusy => Current is not null || IsReading || _builder.HasTurn;

    /// <summary>A scrub was asked for and has not begun.</summary>
    public bool IsWanted => _wish.IsSome;

    /// <inheritdoc cref="ScrubFindings.Repaired"/>
    public long Repaired => _findings.Repaired;

    private bool IsVerificationDue =>
        _receipts.WantsComparison
        && !_receipts.AwaitsArrivals
        && !_store.IsTakingCopy
        && _host.Now >= _verifyAt
        && (_state.Map.Flags & ClusterFlags.NoDeepScrub) == 0;

    /// <summary>Asks for a scrub beyond the schedule; it begins once the PG is clean and members are free.</summary>
    public void Request(ScrubWish wish)
    {
        _wish = _wish.With(wish);
        _retryAt = GroupState.Never;
    }

    /// <summary>Whether a scrub should begin now, and how urgent it is: the lower the earlier.</summary>
    public bool IsDue(long nowUnixMilliseconds, out long urgency)
    {
        urgency = long.MaxValue;
        if (
            Current is not null
            || _state.Phase != GroupPhase.Active
            || !_state.IsClean
            || !_state.CanServe
            || _host.Now < _retryAt
            || _state.HasMissing
            || !_state.IsPlaced
        )
        {
            return false;
        }

        if (_wish.IsSome || IsVerificationDue)
        {
            urgency = _wish.IsSome ? 0 : 1;
            return true;
        }

        if (_schedule.IsDeepDue(nowUnixMilliseconds))
        {
            urgency = 1 + (_state.Info.LastDeepScrub / 7);
            return true;
        }

        urgency = 1 + _state.Info.LastScrub;
        return _schedule.IsShallowDue(nowUnixMilliseconds);
    }

    /// <summary>Begins a scrub that is due.</summary>
    public void Start(long nowUnixMilliseconds)
    {
        ScrubWish wish = _wish;
        _wish = ScrubWish.None;
        bool deep = wish.Deep || wish.Repair || (!wish.IsSome && _schedule.IsDeepDue(nowUnixMilliseconds));
        bool verifies = !deep && !wish.IsSome && IsVerificationDue;
        deep |= verifies;
        _state.Begun.DeepScrubs += deep && !wish.IsSome ? 1 : 0;
        _state.Begun.Scrubs += deep || wish.IsSome ? 0 : 1;
        _receipts.OnComparing();
        Current = new Scrub(wish, deep, wish.IsSome, [.. _state.Acting.Order()])
        {
            Since = _host.Now,
            Began = nowUnixMilliseconds,
            IsVerification = verifies,
            Places = verifies ? _receipts.Places : null,
            DoubtsBefore = _store.IsTakingCopy ? -1 : _receipts.Changes, // no receipt for what is not durable
        };
        _host.StateChanged();
        AskNextMember(Current);
    }

    // In one order, this OSD's own place in its turn. If all asked all others at once while they hold their own place,
    // as many would refuse each other, and again when they ask the next time: with few OSDs and many groups nothing
    // would be scrubbed for minutes. In one order whoever holds the highest place gets on.
    private void AskNextMember(Scrub scrub)
    {
        while (scrub.Next < scrub.Members.Length)
        {
            if (scrub.Members[scrub.Next] != _state.Self)
            {
                SendReserve(scrub.Members[scrub.Next], want: true);
                return;
            }

            if (!_host.TryReserveScrub(_state.Id))
            {
                Refuse();
                return;
            }

            scrub.Next++;
        }

        _refusals = 0;
        NextRange(scrub);
    }

    private void Refuse()
    {
        _host.Reached(RarePath.ScrubRefused);
        Abandon();
        _retryAt -= s_retry - s_refusedRetry; // another one is being scrubbed there, which is over soon

        // Members give their places to whoever asks first, so scheduled scrubs could keep moved data unverified.
        if (++_refusals >= PatientRefusals && _receipts.WantsComparison)
        {
            _retryAt = _host.Now + s_refusedRetry; // without the random part
        }
    }

    private void SendReserve(OsdId osd, bool want)
    {
        if (osd != _state.Self)
        {
            WireWriter body = _state.Begin();
            body.WriteUInt64(_lastSequence);
            body.WriteBoolean(want);
            _host.Send(osd, OsdMessageType.ScrubReserve, body);
        }
    }

    public void HandleReserveReply(OsdId from, ref WireReader reader)
    {
        ulong sequence = reader.ReadUInt64();
        bool granted = reader.ReadBoolean();
        if (
            Current is not { Step: ScrubStep.Reserving } scrub
            || sequence != _lastSequence
            || from != scrub.Members[scrub.Next]
        )
        {
            return;
        }

        if (granted)
        {
            scrub.Next++;
            AskNextMember(scrub);
        }
        else
        {
            Refuse();
        }
    }

    private void NextRange(Scrub scrub)
    {
        scrub.Step = ScrubStep.Pausing;
        scrub.Since = _host.Now;
        ClusterFlags forbidding = scrub.Deep ? ClusterFlags.NoDeepScrub : ClusterFlags.NoScrub;
        if ((!scrub.Requested && (_state.Map.Flags & forbidding) != 0) || _state.Unfound.Count > 0)
        {
            Abandon();
            return;
        }

        if (_state.HasMissing)
        {
            Pause(scrub, TimeSpan.FromMilliseconds(250)); // what was found is repaired first
            return;
        }

        ObjectId? end = scrub.SkipToPlace();
        _rangeFetches ??= new FetchRounds(() => _events.Wake(TimeSpan.Zero));
        if (
            !_rangeFetches.TryPass(scrub.Cursor, (after, wait) =>
                ScrubMapBuilder.FetchRange(_host, _state, after, wait)
            )
        )
        {
            scrub.ResumeAt = _host.Now; // the next tick comes here again
            return;
        }

        _builder.ListRange(
            scrub.Cursor,
            end,
            _host.Options.ScrubChunkObjects,
            scrub.Deep ? _host.Options.ScrubChunkBytes : long.MaxValue,
            out scrub.End
        );
        scrub.Step = ScrubStep.Draining;
        ContinueDraining();
    }

    private void Pause(Scrub scrub, TimeSpan delay)
    {
        scrub.Step = ScrubStep.Pausing;
        scrub.ResumeAt = _host.Now + delay;
        _events.Wake(delay);
    }

    /// <summary>Called when writes ended.</summary>
    public void ContinueDraining()
    {
        if (Current is not { Step: ScrubStep.Draining } scrub)
        {
            return;
        }

        foreach (ObjectId id in _writer.BeingWritten)
        {
            if (scrub.InRange(id))
            {
                return;
            }
        }

        scrub.Step = ScrubStep.Gathering;
        scrub.Since = _host.Now;
        scrub.Sequence = ++_lastSequence;
        scrub.Maps.Clear();
        foreach (OsdId osd in _state.Acting)
        {
            SendMapRequest(scrub, osd);
        }

        _builder.Start(scrub.Sequence, scrub.Deep, scrub.Cursor, scrub.End, urgent: HoldsWrites(scrub));
    }

    // A range that has given way often enough makes writes wait, and must then not wait for its own turns.
    private static bool HoldsWrites(Scrub scrub) => scrub.Preemptions >= MostPreemptions;

    private void SendMapRequest(Scrub scrub, OsdId osd)
    {
        if (osd != _state.Self)
        {
            WireWriter body = _state.Begin();
            body.WriteUInt64(scrub.Sequence);
            body.WriteBoolean(scrub.Deep);
            body.WriteCursor(scrub.Cursor);
            body.WriteCursor(scrub.End);
            body.WriteBoolean(HoldsWrites(scrub));
            _host.Send(osd, OsdMessageType.ScrubMapRequest, body);
        }
    }

    /// <summary>Whether writes to an object have to wait.</summary>
    public bool IsClosed(ObjectId id) => Current is { IsClosed: true } scrub && scrub.InRange(id);

    /// <summary>A client's write does not wait for a scrub that can as well look at the range later.</summary>
    public void Preempt(ObjectId id)
    {
        if (
            Current is not { Step: ScrubStep.Draining or ScrubStep.Gathering } scrub
            || !scrub.InRange(id)
            || HoldsWrites(scrub)
        )
        {
            return;
        }

        _host.Reached(RarePath.ScrubPreempted);
        scrub.Preemptions++;
        _builder.Drop();
        scrub.Sequence = ++_lastSequence; // maps that are on their way are void
        Pause(scrub, TimeSpan.FromMilliseconds(20 * (1 << scrub.Preemptions)));
    }

    public void HandleMapReply(OsdId from, ref WireReader reader)
    {
        ulong sequence = reader.ReadUInt64();
        if (_state.IsActing(from))
        {
            OnMap(from, sequence, ScrubMap.Decode(ref reader));
        }
    }

    private void OnMap(OsdId from, ulong sequence, ScrubMap map)
    {
        if (Current is not { Step: ScrubStep.Gathering } scrub || scrub.Sequence != sequence)
        {
            return;
        }

        scrub.Since = _host.Now;
        scrub.Maps[from] = map;
        if (scrub.Maps.Count == _state.Acting.Length)
        {
            List<ScrubFinding> found = _judge.Compare(scrub);
            TakeFindings(scrub, found);
            MarkBadCopies(scrub, found);
        }
    }

    private void FinishRange(Scrub scrub)
    {
        scrub.Preemptions = 0;
        if (!scrub.Advance())
        {
            Finish(scrub); // before the writes that waited, which no count would take in
            _events.OnRangeOpened();
            return;
        }

        Pause(scrub, _host.Options.ScrubPause);
        _events.OnRangeOpened();
    }

    private void RecordWhole(Scrub scrub)
    {
        if (scrub.Uncertain == 0 && _state.Info.CountsEstimated)
        {
            _state.Info.NoteCounted(scrub.Objects, scrub.Bytes);
            _counts.Restart();
        }

        if (scrub.Uncertain == 0 && (scrub.Objects != _state.Info.Objects || scrub.Bytes != _state.Info.Bytes))
        {
            _host.Reached(RarePath.ScrubStatisticsWrong);
            _host.Counters.StatisticsErrors++;
            _state.Info.NoteCounted(scrub.Objects, scrub.Bytes);
        }

        long now = _host.UnixMilliseconds;
        _state.Info.NoteScrubbed(now, scrub.Deep ? now : _state.Info.LastDeepScrub);
        _host.Counters.Scrubs++;
    }

    private void Finish(Scrub scrub)
    {
        if (scrub.Places is null)
        {
            RecordWhole(scrub);
        }

        if (_receipts.OnCompared(scrub))
        {
            _failedVerifications = 0;
        }
        else if (scrub.IsVerification)
        {
            // A disk that spoils each repair is not read without end.
            _verifyAt = _host.Now + TimeSpan.FromSeconds(1 << Math.Min(_failedVerifications++, 12));
        }

        if (scrub.Found > 0 && !scrub.Deep && _host.Options.ScrubAutoRepair)
        {
            Request(new ScrubWish(false, true, false, OsdId.None)); // it repairs what is certain
        }

        Current = null;
        Release();
        _findings.Persist();
        _findings.ShareSoon();
        _findings.Share();
        _host.StateChanged();
    }

    private void Release()
    {
        _builder.Drop();
        foreach (OsdId osd in _state.Acting)
        {
            SendReserve(osd, want: false);
        }

        _host.ReleaseScrub(_state.Id);
        _lastSequence++;
    }

    // It begins anew later: at once in a new interval if an operator asked for it, else when the schedule says so
    // again.
    private void Abandon()
    {
        if (Current is { } scrub)
        {
            Current = null;
            Release();
            _wish = scrub.Wish.With(_wish);
            _retryAt =
                _host.Now
                + s_retry
                + TimeSpan.FromMilliseconds((_state.Id.Seed * 7919 + _lastSequence * 104729) % 5000);
            _events.OnRangeOpened();
            _host.StateChanged();
        }
    }

    /// <summary>The interval is over.</summary>
    public void Interrupt()
    {
        if (Current is { } scrub)
        {
            _host.Reached(RarePath.ScrubInterrupted);
            Current = null;
            _host.ReleaseScrub(_state.Id);
            _wish = scrub.Wish.With(_wish);
            _lastSequence++;
        }

        if (_findings.Repairing > 0)
        {
            _findings.AbandonRepairs();
            _wish = _wish.With(new ScrubWish(false, true, false, OsdId.None)); // looks at what became of them
        }

        _builder.Drop();
    }

    public void Tick()
    {
        if (Current is not { } scrub)
        {
            _findings.Share();
            return;
        }

        TimeSpan limit = scrub.Step == ScrubStep.Reserving ? s_reserve : _host.Options.ScrubTimeout;
        if (scrub.Step == ScrubStep.Pausing && _host.Now >= scrub.ResumeAt)
        {
            NextRange(scrub);
        }
        else if (_host.Now - scrub.Since > limit && scrub.Step != ScrubStep.Draining)
        {
            _host.Reached(RarePath.ScrubTimedOut);
            Abandon();
        }
    }

    public void Resend(OsdId osd)
    {
        if (_state.Phase == GroupPhase.Active && _state.IsActing(osd))
        {
            _findings.ShareSoon();
        }

        if (Current is not { } scrub || !_state.IsActing(osd))
        {
            return;
        }

        if (scrub.Step == ScrubStep.Reserving && scrub.Members[scrub.Next] == osd)
        {
            SendReserve(osd, want: true);
        }
        else if (scrub.Step == ScrubStep.Gathering && !scrub.Maps.ContainsKey(osd))
        {
            SendMapRequest(scrub, osd);
        }
        else if (scrub.Step == ScrubStep.Marking && scrub.Unmarked.TryGetValue(osd, out List<ScrubMark>? marks))
        {
            SendMarks(scrub, osd, marks);
        }
    }

    private void TakeFindings(Scrub scrub, List<ScrubFinding> found)
    {
        bool changed = found.Count > 0;
        if (_faults.Findings.Count > 0)
        {
            foreach ((ObjectId id, ScrubFinding known) in _faults.Findings.ToArray())
            {
                if (scrub.InRange(id) && (scrub.Deep || !known.Deep))
                {
                    _faults.RemoveFinding(id);
                    changed = true;
                }
            }
        }

        foreach (ScrubFinding finding in found)
        {
            scrub.Found++;
            scrub.Uncertain += finding.IsCertain ? 0 : 1;
            _receipts.Doubt(finding.Object, ReceiptCause.Repair);
            _faults.SetFinding(finding);
        }

        if (found.Count > 0)
        {
            _host.Reached(RarePath.ScrubErrorFound);

            // At once, because members must stop answering reads of these objects. Also, this OSD may die when only
            // some marks have arrived, and the next primary has to know which shards it must not decode from.
            _findings.ShareSoon();
            _findings.Share();
        }

        if (changed)
        {
            _findings.Persist();
            _host.StateChanged();
        }
    }

    private void MarkBadCopies(Scrub scrub, List<ScrubFinding> found)
    {
        scrub.Unmarked.Clear();
        scrub.Marked.Clear();
        foreach (ScrubFinding one in found)
        {
            // Damaged copies or shards of one version may make a whole object together. Where they do not, it is
            // unfound until it is salvaged. OSDs that cannot salvage leave that risk to the operator.
            bool mends =
                !one.IsCertain
                && one.Bad.All(static bad => bad.Errors == ScrubErrors.ReadError)
                && (_state.Map.Level >= FormatLevel.LostRanges || (_rules.MendsWithoutSalvage && scrub.Wish.Repair));
            ScrubFinding finding = mends ? one with { Version = _store.VersionOf(one.Object) } : one;
            if (!(finding.IsCertain || mends) || !MayRepair(scrub, finding))
            {
                continue;
            }

            _findings.BeginRepair(finding.Object);
            foreach (BadCopy bad in finding.Bad)
            {
                // Blocks may be taken from a copy or a shard that is only damaged, but never from a wrong one.
                var mark = new ScrubMark(
                    finding.Object,
                    finding.Version,
                    IsDamaged: bad.Errors == ScrubErrors.ReadError
                );
                scrub.Marked.Add((bad.Osd, mark));
                if (!scrub.Unmarked.TryGetValue(bad.Osd, out List<ScrubMark>? marks))
                {
                    scrub.Unmarked.Add(bad.Osd, marks = []);
                }

                marks.Add(mark);
            }
        }

        if (scrub.Marked.Count == 0)
        {
            FinishRange(scrub);
            return;
        }

        scrub.Step = ScrubStep.Marking;
        scrub.Since = _host.Now;
        scrub.Sequence = ++_lastSequence;
        if (scrub.Unmarked.Remove(_state.Self, out List<ScrubMark>? own))
        {
            _faults.Mark(own);
            _store.SubmitMeta(); // in order before the copies that replace them
        }

        foreach ((OsdId osd, List<ScrubMark> marks) in scrub.Unmarked)
        {
            SendMarks(scrub, osd, marks);
        }

        EndMarking(scrub);
    }

    // By itself a scrub never removes anything, and not more than a few objects: so much damage is somebody's to look
    // at.
    private bool MayRepair(Scrub scrub, ScrubFinding finding) =>
        scrub.Wish.Repair
        || (
            scrub.Deep
            && _host.Options.ScrubAutoRepair
            && finding.Version != PgVersion.Zero
            && scrub.TryCountRepair(finding.Object, _host.Options.ScrubAutoRepairObjects)
        );

    private void SendMarks(Scrub scrub, OsdId osd, List<ScrubMark> marks)
    {
        WireWriter body = _state.Begin();
        body.WriteUInt64(scrub.Sequence);
        body.WriteInt32(marks.Count);
        foreach (ScrubMark mark in marks)
        {
            mark.Object.Encode(body);
            body.WriteVersion(mark.Need);
            body.WriteBoolean(mark.IsDamaged);
        }

        _host.Send(osd, OsdMessageType.ScrubMark, body);
    }

    public void HandleMarkReply(OsdId from, ref WireReader reader)
    {
        ulong sequence = reader.ReadUInt64();
        if (Current is { Step: ScrubStep.Marking } scrub && scrub.Sequence == sequence && scrub.Unmarked.Remove(from))
        {
            scrub.Since = _host.Now;
            EndMarking(scrub);
        }
    }

    private void EndMarking(Scrub scrub)
    {
        if (scrub.Unmarked.Count > 0)
        {
            return;
        }

        foreach ((OsdId osd, ScrubMark mark) in scrub.Marked)
        {
            if (osd != _state.Self && mark.Need != PgVersion.Zero)
            {
                _state.Peers[osd].Missing[mark.Object] = mark.Need;
            }
        }

        _state.IsClean = false;
        foreach ((_, ScrubMark mark) in scrub.Marked)
        {
            _findings.Resolve(mark.Object); // where nothing is to be copied
        }

        FinishRange(scrub);
        _events.OnCopiesMarked();
        _host.StateChanged();
    }
}
