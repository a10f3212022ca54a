using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Objects whose newest version no copy has that is at hand. Operations on them wait, until a copy comes back or an
/// operator gives them up: then what becomes of them is a log entry like any write, so that no member ever thinks
/// otherwise. An object of which some blocks are left goes to the <see cref="Salvager"/>. Others may leave
/// <see cref="LossMarks"/>.
/// </summary>
internal sealed class UnfoundObjects
{
    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly ObjectFaults _faults;
    private readonly SnapshotClones _snapshots;
    private readonly ScrubFindings _findings;
    private readonly RecoveryOperations _operations;
    private readonly Recovery _recovery;
    private readonly WriteGate _gate;
    private readonly IEntryWriter _writer;
    private readonly IRecoveryEvents _events;
    private readonly Salvager _salvager;
    private readonly LossMarks _marks;
    private readonly RevertRules _rules;

    // The last order, as far as it has not been carried out. It ends with its interval.
    private readonly HashSet<ObjectId> _ordered = [];
    private (Epoch Interval, bool Reverts) _order;

    public UnfoundObjects(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        ObjectFaults faults,
        SnapshotClones snapshots,
        ScrubFindings findings,
        RecoveryOperations operations,
        Recovery recovery,
        Salvager salvager,
        WriteGate gate,
        IEntryWriter writer,
        IRecoveryEvents events
    )
    {
        _host = host;
        _state = state;
        _store = store;
        _faults = faults;
        _snapshots = snapshots;
        _findings = findings;
        _operations = operations;
        _recovery = recovery;
        _salvager = salvager;
        _marks = new LossMarks(host, state);
        _rules = RevertRules.For(host, state, faults);
        _gate = gate;
        _writer = writer;
        _events = events;
    }

    /// <summary>Gives all unfound objects up. There are some, and the group takes writes.</summary>
    /// <param name="revert">Go back to the newest version that any member has whole; else, or where none has one, the
    /// object is gone.</param>
    /// <param name="text">What was done, or why nothing was.</param>
    /// <returns>Whether it was done.</returns>
    public bool TryGiveUp(bool revert, out string text)
    {
        List<OsdId> holders = _state.UnaskedHolders();
        if (holders.Count > 0)
        {
            text =
                $"{_state.Unfound.Count} objects of pg {_state.Id} may be on {string.Join(", ", holders)}, which "
                + "could not be asked: start them, or declare them lost";
            return false;
        }

        _ordered.UnionWith(_state.Unfound);
        _order = (_state.Interval, revert);
        if (revert)
        {
            _rules.OnOrdered();
        }

        GivenUp given = CarryOutOrder();
        text = $"pg {_state.Id}: {given.Reverted} objects are back at an older version, {given.Deleted} are gone";
        if (given.Waiting > 0)
        {
            text +=
                $"; {given.Waiting} follow when what is left of them has been saved: repeat the command if they "
                + "stay unfound";
        }

        return true;
    }

    /// <summary>Goes on with the objects that had to wait when they were given up.</summary>
    public void Tick()
    {
        if (_ordered.Count > 0)
        {
            _ordered.RemoveWhere(id => _order.Interval != _state.Interval || !_state.Unfound.Contains(id));
        }

        if (_ordered.Count > 0 && _state.CanWrite && _state.UnaskedHolders().Count == 0)
        {
            CarryOutOrder();
        }
    }

    private GivenUp CarryOutOrder()
    {
        var given = default(GivenUp);
        foreach (
            IGrouping<ObjectId, ObjectId> versions in _state
                .Unfound.Order()
                .GroupBy(id => id.WithSnapshot(ObjectId.NoSnapshot))
                .ToArray()
        )
        {
            ObjectId[] wholly = [.. versions.Where(id => _ordered.Contains(id) && !TryLeaveToSalvager(id))];
            if (wholly.Length < versions.Count())
            {
                given.Waiting++;
                continue;
            }

            // Users keep the bytes that the lost writes have not touched in any case.
            bool goesBack = _order.Reverts || _marks.AreKeptFor(versions.Key);
            if (goesBack)
            {
                FetchLeftOvers(wholly);
            }

            GiveUp(versions.Key, goesBack, ref given);
        }

        _recovery.Continue();
        _events.OnEnded(goesOn: false);
        _host.StateChanged();
        return given;
    }

    // False once it is known that the object is to be given up as a whole.
    private bool TryLeaveToSalvager(ObjectId id)
    {
        if (_salvager.Find(id) is not { } survey)
        {
            return _salvager.Urge(id);
        }

        bool goesBack = _order.Reverts && _rules.HasOlderVersion(id);
        bool isSalvaged =
            survey.CanBeWritten
            && (survey is { HasEnoughHolders: true, HasSoundData: true } || (!goesBack && _marks.AreKeptFor(id)));
        if (isSalvaged)
        {
            _salvager.Order(id);
        }

        return isSalvaged;
    }

    // What goes back goes back to the newest version that any member has whole, which need not be the primary.
    private void FetchLeftOvers(ObjectId[] objects)
    {
        foreach (ObjectId id in objects)
        {
            if (_rules.FindLeftOver(id) is { } older && !_operations.Operations.ContainsKey(id))
            {
                _host.Reached(RarePath.LeftOverFetched);
                _operations.FetchLeftOver(id, older.Version, older.Source);
            }
        }
    }

    // Whether what this OSD has of an unfound object can become its next version. A copy that was still arriving from
    // another tier may be half written, and so is nothing that the object ever was.
    private bool CanRevert(ObjectId id) =>
        !_state.Damaged.Contains(id)
        && !_store.HasGarbledMap(id)
        && (_order.Reverts || !_faults.IsBlamed(_state.Self, id))
        && !_snapshots.Peek(id).Record.IsArriving
        && _rules.CanSpread(id, _store.VersionOf(id));

    private struct GivenUp
    {
        public int Reverted;
        public int Deleted;
        public int Waiting;
    }

    // Gives up what is unfound of one object and its clones. Lost writes may have made clones that are not lost, or
    // removed clones that the version which is left still names: what becomes of the object names the clones that there
    // are.
    private void GiveUp(ObjectId head, bool revert, ref GivenUp given)
    {
        if (!CanGiveUp(head))
        {
            given.Waiting++;
            return;
        }

        InFlightWrite write = _writer.Rent();
        PgVersion version = _state.NextVersion;
        bool isLost = _state.Unfound.Contains(head);
        bool stays = _store.VersionOf(head) != PgVersion.Zero && (!isLost || (revert && CanRevert(head)));
        var effects = new List<CloneEffect>();
        SnapSet set = WithClonesThatAreLeft(head, stays, revert, write.Transaction, version, effects);
        bool isMarked =
            isLost && (!stays || (set.IsTombstone && set.Record.Forward == default)) && _marks.AreKeptFor(head);
        set = isMarked ? set.WithTombstone(false).WithRecord(_marks.RecordOf(set)) : set;
        bool stands = !set.IsEmpty || set.Record.OutlivesObject(_state.IsDirectory);
        if (isMarked)
        {
            _marks.Replace(write.Transaction, head);
        }
        else if (isLost && !set.IsTombstone && _marks.AreKeptFor(head))
        {
            _marks.MarkWrittenSince(write.Transaction, head, _store.VersionOf(head), _order.Reverts);
        }
        else if (isLost && stays && _marks.IsVouched(head))
        {
            _marks.StopVouching(write.Transaction, head);
        }
        else if (stands && (!stays || set.IsTombstone))
        {
            write.Transaction.Remove(_state.Collection, head);
            write.Transaction.Touch(_state.Collection, head);
        }
        else if (stays && set.Sequence > _snapshots.Peek(head).Sequence)
        {
            _rules.KeepBesideNewerClones(head, write, set.Sequence);
        }

        if (isLost && stays && !set.IsTombstone && _marks.IsMarkedIfOlder(head))
        {
            _marks.MarkOlder(write.Transaction, head);
        }

        if (stands)
        {
            if (set.Sequence > 0 || set.Record != default)
            {
                write.Transaction.SetAttribute(_state.Collection, head, SnapSet.Attribute, set.Encode());
            }

            _store.SetVersion(write.Transaction, head, version);
        }
        else
        {
            write.Transaction.Remove(_state.Collection, head);
        }

        PgVersion prior = isLost ? _state.Missing[head] : _store.VersionOf(head);
        write.Entry = new PgLogEntry(
            version,
            prior,
            head,
            stands ? LogEntryKind.Modify : LogEntryKind.Delete,
            default,
            [],
            [.. effects]
        )
        {
            IsLost = true,
        };
        PgVersion? older = isLost && stays ? _store.VersionOf(head) : null;
        OsdId[] entryOnly = [.. _rules.ListEntryOnly(head, older).Select(peer => peer.Osd)];
        write.EntryOnly.AddRange(entryOnly);

        ObjectId[] lost = [.. _state.Unfound.Where(id => StoredIds.IsOf(head, id)).Order()];
        bool[] damaged = [.. lost.Select(_state.Damaged.Contains)];
        PgVersion[] needs = [.. lost.Select(id => _state.Missing[id])];
        foreach (ObjectId id in lost)
        {
            _faults.ClearMissing(id);
            _operations.Receiver.Forget(id); // what a source had sent before it went
        }

        int gone =
            effects.Count(effect => effect.Kind == LogEntryKind.Delete) + (isLost && !stays && !isMarked ? 1 : 0);
        if (!_writer.TryCommit(write, -gone, 0, null))
        {
            for (int i = 0; i < lost.Length; i++)
            {
                _faults.RestoreMissing(lost[i], needs[i], damaged[i]);
                _state.Unfound.Add(lost[i]);
            }

            _writer.Recycle(write);
            given.Waiting++;
            return;
        }

        _host.Reached(RarePath.UnfoundGivenUp);
        NoteGivenUp(_state, head, write.Entry.VersionAfter, entryOnly);
        foreach (CloneEffect effect in effects)
        {
            NoteGivenUp(
                _state,
                head.WithSnapshot(effect.Snapshot),
                effect.Kind == LogEntryKind.Delete ? PgVersion.Zero : version,
                entryOnly
            );
        }

        if (set.Record == TierRecord.Placeholder)
        {
            _host.Tiers.Policy.OnEmptied(_state, head); // another tier may have the object
        }

        gone += lost.Count(id => LostRanges.Of(_host.Store, _state.Collection, id).IsSameAs(LostRanges.All));
        given.Deleted += gone;
        given.Reverted += lost.Length - Math.Min(gone, lost.Length);
        foreach (ObjectId id in lost)
        {
            _findings.Forget(id);
            _events.OnReady(id);
        }

        _events.OnReady(head);
    }

    // What is left of the object, and of its clones, has to be here before it can be told what it will be.
    private bool CanGiveUp(ObjectId head)
    {
        foreach (ObjectId id in _state.Missing.Keys)
        {
            if (StoredIds.IsOf(head, id) && !_state.Unfound.Contains(id))
            {
                return false;
            }
        }

        foreach (ObjectId id in _operations.Operations.Keys)
        {
            if (StoredIds.IsOf(head, id))
            {
                return false;
            }
        }

        if (ClonesOf(head).Append(head).Any(id => !_state.Unfound.Contains(id) && _faults.MarkIfGarbled(id)))
        {
            return false;
        }

        return !_gate.IsGathered(head) && (_state.Unfound.Contains(head) || _gate.IsOpen(head));
    }

    // What the object's snapshot set has to say. Of a clone that only a lost version named it is not known which
    // snapshots it shows: all that nothing else does since the clone before it.
    private SnapSet WithClonesThatAreLeft(
        ObjectId head,
        bool stays,
        bool revert,
        Storage.ObjectStore.Transaction transaction,
        PgVersion version,
        List<CloneEffect> effects
    )
    {
        SnapSet known = _snapshots.Peek(head).ToSet();
        var left = new List<SnapClone>();
        ulong before = 0;
        foreach (ObjectId id in ClonesOf(head))
        {
            bool isLost = _state.Unfound.Contains(id);
            bool isThere = _store.VersionOf(id) != PgVersion.Zero && (!isLost || (revert && CanRevert(id)));
            ulong[] shown =
                isThere || (isLost && _marks.AreKeptFor(id)) ? SnapshotsShownBy(known, id.Snapshot, before) : [];
            PgVersion prior = isLost ? _state.Missing[id] : _store.VersionOf(id);
            if (shown.Length == 0)
            {
                transaction.Remove(_state.Collection, id);
                effects.Add(new CloneEffect(id.Snapshot, LogEntryKind.Delete, prior));
            }
            else if (!isThere)
            {
                _marks.Replace(transaction, id);
                _store.SetVersion(transaction, id, version);
                left.Add(new SnapClone(id.Snapshot, 0, shown));
                effects.Add(new CloneEffect(id.Snapshot, LogEntryKind.Modify, prior));
            }
            else
            {
                Invariant.Holds(
                    _state.Content.TryStat(_state.Collection, id, out long size),
                    "a clone that is there has no length"
                );
                left.Add(new SnapClone(id.Snapshot, size, shown));
                if (isLost)
                {
                    _store.SetVersion(transaction, id, version);
                    effects.Add(new CloneEffect(id.Snapshot, LogEntryKind.Modify, prior));
                }
            }

            before = id.Snapshot;
        }

        return new SnapSet(
            Math.Max(known.Sequence, left.Count > 0 ? left[^1].Id : 0),
            !stays || known.IsTombstone,
            [.. left],
            known.Record
        );
    }

    private ulong[] SnapshotsShownBy(SnapSet known, ulong clone, ulong before)
    {
        if (Array.Find(known.Clones, candidate => candidate.Id == clone) is { } named)
        {
            return named.Snapshots;
        }

        var shown = new List<ulong>();
        for (
            ulong snapshot = clone;
            snapshot > Math.Max(before, clone > known.Sequence ? known.Sequence : 0);
            snapshot--
        )
        {
            if (
                !_state.Pool.RemovedSnapshots.Contains(snapshot)
                && !_state.Pool.PurgedSnapshots.Contains(snapshot)
                && !Array.Exists(known.Clones, other => Array.IndexOf(other.Snapshots, snapshot) >= 0)
            )
            {
                shown.Add(snapshot);
            }
        }

        return [.. shown];
    }

    // All clones of an object that are here or should be, oldest first.
    private SortedSet<ObjectId> ClonesOf(ObjectId head)
    {
        var clones = new SortedSet<ObjectId>(
            _state.Unfound.Where(id => id.Snapshot != ObjectId.NoSnapshot && StoredIds.IsOf(head, id))
        );
        var listed = new List<ObjectId>();
        ObjectId? from = head.WithSnapshot(0);
        while (from is not null)
        {
            listed.Clear();
            bool more = _host.Store.ListObjects(_state.Collection, from, 64, listed);
            clones.UnionWith(
                listed.Where(id =>
                    StoredIds.IsOf(head, id) && id.Snapshot != ObjectId.NoSnapshot && StoredIds.IsContent(id)
                )
            );
            from =
                more && StoredIds.IsOf(head, listed[^1]) && listed[^1].Snapshot != ObjectId.NoSnapshot
                    ? listed[^1].WithSnapshot(listed[^1].Snapshot + 1)
                    : null;
        }

        return clones;
    }

    /// <summary>Notes that only the members which got the entry alone miss its object.</summary>
    public static void NoteGivenUp(GroupState state, ObjectId id, PgVersion version, OsdId[] entryOnly)
    {
        foreach (PeerState peer in state.Peers.Values)
        {
            if (!peer.IsActivated)
            {
                continue;
            }

            if (!peer.Info.Covers(id))
            {
                peer.Backfill?.NoteStale(id);
                peer.Missing.Remove(id);
            }
            else if (version != PgVersion.Zero && entryOnly.Contains(peer.Osd))
            {
                peer.Missing[id] = version;
            }
            else
            {
                peer.Missing.Remove(id);
                peer.Held.Remove(id);
                peer.Damaged.Remove(id);
            }
        }
    }
}
