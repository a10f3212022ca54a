using System.Numerics;
using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Closes the write hole. A write that fewer than k members have cannot be decoded, nor can what they had before if
/// they have overwritten it. So each member keeps what an entry replaces, in the entry's own transaction, until it
/// learns that all members have the entry. Peering then takes every member back to a log that k have.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's, with the log.</param>
/// <param name="store">Whose transaction the steps go into.</param>
internal sealed class UndoLog(IPlacementGroupHost host, GroupState state, GroupStore store)
{
    // After a start, so many entries and those of one tick are searched for undo objects.
    private const int MostUnnoted = 256;

    // All entries are undone in one transaction, which has the steps of their records and must fit a journal. Beyond
    // this, objects are kept whole: those come back by a change of name.
    private const int MostRecordBytes = 4 << 20;

    private readonly UndoRecord _records = new(host, state, store);
    private readonly List<UndoPlace> _saving = [];
    private Queue<UndoPlace>? _kept;
    private PgVersion _committed;
    private PgVersion _newestAtTick;

    /// <summary>Places in which something is kept.</summary>
    public int Count => Kept.Count;

    // In the order of their entries.
    private Queue<UndoPlace> Kept => _kept ??= Search();

    /// <summary>All members have every entry up to this one, in an interval that has started.</summary>
    public void OnCommitted(PgVersion version)
    {
        version = version < state.Info.LastUpdate ? version : state.Info.LastUpdate;
        _committed = version > _committed ? version : _committed;
    }

    /// <summary>Adds to the group's transaction, ahead of a write: what undoes it, and the removal of what
    /// is no longer needed. <see cref="OnSaved"/> follows if the store takes it.</summary>
    /// <param name="entry">The write's entry, which the log does not have yet.</param>
    /// <param name="steps">What this member does for it.</param>
    public void Save(in PgLogEntry entry, Transaction steps)
    {
        Invariant.Holds(entry.Version > _committed, "a write counts as being on all members before this one has it");
        (uint usedSlots, long recordBytes) = RemoveCommitted();
        _saving.Clear();
        if (steps.Count == 0)
        {
            return;
        }

        foreach (CloneEffect effect in entry.Clones)
        {
            ObjectId clone = entry.Object.WithSnapshot(effect.Snapshot);
            if (effect.Kind == LogEntryKind.Delete && host.Store.TryStat(state.Collection, clone, out _))
            {
                _saving.Add(new UndoPlace(entry.Version, StoredIds.UndoOfClone(clone)));
                store.Transaction.Move(state.Collection, clone, state.Collection, _saving[^1].Holder);
            }
        }

        int freeSlot = BitOperations.TrailingZeroCount(~usedSlots);
        if (_records.Save(in entry, steps, freeSlot, MostRecordBytes - recordBytes, store.Transaction) is { } place)
        {
            _saving.Add(place);
        }
    }

    public void OnSaved()
    {
        ForgetCommitted();
        foreach (UndoPlace saved in _saving)
        {
            Kept.Enqueue(saved);
        }
    }

    /// <summary>Removes what no write has taken along, and notes how far that has come.</summary>
    public void Tick()
    {
        bool isIdle = _newestAtTick == state.Info.LastUpdate;
        _newestAtTick = state.Info.LastUpdate;
        if (isIdle || _committed.Number >= state.Info.UndoAfter.Number + MostUnnoted)
        {
            NoteCommitted();
        }
    }

    /// <summary>Brings <see cref="PgInfo.UndoAfter"/> up to date, on the disk as well.</summary>
    public void NoteCommitted()
    {
        if (_committed > state.Info.UndoAfter)
        {
            RemoveCommitted();
            ForgetCommitted();
            state.Info.EndUndoUpTo(_committed);
            store.PersistInfo();
            store.SubmitMeta();
        }
    }

    /// <summary>The log is about to lose entries: their undo objects have to be known before.</summary>
    public void BeforeCut() => _kept ??= Search();

    /// <summary>Adds to the group's transaction that an object goes back to what it was before some entries.</summary>
    /// <param name="id">A live object or a clone.</param>
    /// <param name="prior">The version that it had; not Zero.</param>
    /// <param name="divergent">The entries that were cut off the log, oldest first.</param>
    /// <returns>False, with nothing added, if this copy has not kept what that takes.</returns>
    public bool TryRollBack(ObjectId id, PgVersion prior, List<PgLogEntry> divergent)
    {
        // A clone that was salvaged, or dropped alone, has an entry of its own, and goes back as a live object does.
        bool isTrimmed = id.Snapshot != ObjectId.NoSnapshot && store.VersionOf(id) == PgVersion.Zero;
        if (isTrimmed && !divergent.Exists(entry => entry.Object == id))
        {
            bool isKept = store.VersionOf(StoredIds.UndoOfClone(id)) == prior;
            if (isKept)
            {
                store.Transaction.Move(state.Collection, StoredIds.UndoOfClone(id), state.Collection, id);
            }

            return isKept;
        }

        isTrimmed = isTrimmed && host.Store.TryStat(state.Collection, StoredIds.UndoOfClone(id), out _);

        // The newest entries may have come by the log alone.
        List<PgLogEntry> own = divergent.FindAll(entry => entry.Object == id);
        PgVersion held = store.VersionOf(isTrimmed ? StoredIds.UndoOfClone(id) : id);
        int applied = own.FindIndex(entry => entry.VersionAfter == held) + 1;
        host.Store.TryGetAttribute(state.Collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> before);
        ReadOnlyMemory<byte> after = before;
        var steps = new Transaction();
        Invariant.Holds(own[0].Prior == prior, "an object is undone to another version than its oldest write replaced");
        if (isTrimmed)
        {
            steps.Move(state.Collection, StoredIds.UndoOfClone(id), state.Collection, id);
        }

        bool isWhole = applied > 0;
        for (int i = applied - 1; i >= 0 && isWhole; i--)
        {
            isWhole = _records.TryRestore(own[i], Find(own[i]), steps, ref after);
        }

        if (isWhole)
        {
            host.Reached(RarePath.WriteUndone);
            host.Counters.UndoneWrites += applied;
            store.Transaction.Append(steps);
            SnapshotIndex.Update(store.Transaction, state.Collection, id, before.Span, after.Span);
        }

        return isWhole;
    }

    /// <summary>Adds the removal of the undo objects of the entries after a version, which are out of the log. The
    /// caller persists the info.</summary>
    public void RemoveAfter(PgVersion version)
    {
        foreach (UndoPlace place in Kept.Where(kept => kept.Entry > version))
        {
            place.Remove(store.Transaction, state.Collection);
        }

        _kept = new(Kept.Where(kept => kept.Entry <= version));
        _committed = _committed < version ? _committed : version;
        state.Info.AllowUndoAfter(version);
    }

    /// <summary>The PG is about to be split. Its slots stay with it, so what they hold moves to undo objects, which
    /// follow their objects.</summary>
    public void BeforeSplit()
    {
        foreach (UndoPlace slot in Kept.Where(place => place.IsSlot))
        {
            var place = new UndoPlace(
                slot.Entry,
                StoredIds.UndoOf(state.Log.Find(slot.Entry)!.Value.Object, slot.Entry)
            );
            host.Store.TryGetAttribute(state.Collection, slot.Holder, slot.Attribute, out ReadOnlyMemory<byte> record);
            store.Transaction.SetAttribute(state.Collection, place.Holder, place.Attribute, record.Span);
            store.Transaction.CloneRange(state.Collection, slot.Holder, place.Holder, slot.Offset, slot.Bytes, 0);
            slot.Remove(store.Transaction, state.Collection);
        }

        store.SubmitMeta();
        _kept = null;
    }

    /// <summary>Asserts what must hold between events.</summary>
    public void CheckInvariants()
    {
        Invariant.Holds(_committed <= state.Info.LastUpdate, "a write counts as committed that the log lacks");
        Invariant.Holds(
            state.Info.UndoAfter <= state.Info.LastUpdate,
            "a log ends before what can no longer be undone"
        );
        (PgVersion last, uint slots) = (PgVersion.Zero, 0);
        foreach (UndoPlace place in _kept ?? [])
        {
            uint slot = place.IsSlot ? 1u << place.Slot : 0;
            Invariant.Holds(place.Entry >= last, "undo records are not in the order of their writes");
            Invariant.Holds(place.Entry > state.Info.UndoAfter, "an undo record is kept that a restart would not find");
            Invariant.Holds(place.Entry <= state.Info.LastUpdate, "an undo record has outlived its log entry");
            Invariant.Holds((slots & slot) == 0, "two writes keep what they have replaced in the same slot");
            (last, slots) = (place.Entry, slots | slot);
        }
    }

    private UndoPlace? Find(PgLogEntry entry)
    {
        ObjectId undo = StoredIds.UndoOf(entry.Object, entry.Version);
        return Kept.Where(place => place.Entry == entry.Version && (place.IsSlot || place.Holder == undo))
            .Cast<UndoPlace?>()
            .FirstOrDefault();
    }

    // Returns what stays: the slots, a bit for each, and the length of all records.
    private (uint UsedSlots, long RecordBytes) RemoveCommitted()
    {
        (uint used, long bytes) = (0, 0);
        foreach (UndoPlace place in Kept)
        {
            if (place.Entry <= _committed)
            {
                place.Remove(store.Transaction, state.Collection);
            }
            else
            {
                used |= place.IsSlot ? 1u << place.Slot : 0;
                bytes += place.RecordBytes;
            }
        }

        return (used, bytes);
    }

    private void ForgetCommitted()
    {
        while (Kept.TryPeek(out UndoPlace oldest) && oldest.Entry <= _committed)
        {
            Kept.Dequeue();
        }
    }

    private Queue<UndoPlace> Search()
    {
        var found = new List<UndoPlace>();
        for (int slot = 0; slot < UndoPlace.SlotCount; slot++)
        {
            var place = new UndoPlace(default, UndoPlace.Slots, slot, UndoPlace.SlotBytes);
            if (
                host.Store.TryGetAttribute(
                    state.Collection,
                    place.Holder,
                    place.Attribute,
                    out ReadOnlyMemory<byte> record
                )
            )
            {
                var reader = new WireReader(record.Span);
                found.Add(place with { Entry = reader.ReadPgVersion() });
            }
        }

        for (int i = state.Log.IndexAfter(state.Info.UndoAfter); i < state.Log.Count; i++)
        {
            PgLogEntry entry = state.Log.Entries[i];
            found.AddRange(
                entry
                    .Clones.Where(effect => effect.Kind == LogEntryKind.Delete)
                    .Select(effect => StoredIds.UndoOfClone(entry.Object.WithSnapshot(effect.Snapshot)))
                    .Append(StoredIds.UndoOf(entry.Object, entry.Version))
                    .Where(undo =>
                        entry.Kind != LogEntryKind.Elsewhere && host.Store.TryStat(state.Collection, undo, out _)
                    )
                    .Select(undo => new UndoPlace(entry.Version, undo))
            );
        }

        return new(found.OrderBy(place => place.Entry));
    }
}
