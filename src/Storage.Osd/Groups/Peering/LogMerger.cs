using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// How a copy takes over the authoritative log: on the primary while peering, on the others at activation.
/// </summary>
/// <param name="host">For counters.</param>
/// <param name="state">The group's, with the log.</param>
/// <param name="store">Keeps what comes of it.</param>
/// <param name="log">The log on disk.</param>
/// <param name="faults">Takes what is missing then.</param>
/// <param name="snapshots">Makes clones here that others made.</param>
/// <param name="receiver">May have parts of objects that are gone.</param>
internal sealed class LogMerger(
    IGroupEnvironment host,
    GroupState state,
    GroupStore store,
    LogRecords log,
    ObjectFaults faults,
    SnapshotClones snapshots,
    ObjectReceiver receiver
)
{
    /// <summary>Makes our log agree with the segment: entries that the segment's owner does not have are rolled back,
    /// those we lack are added, and objects whose content changes by that are missing until they are
    /// recovered.</summary>
    public bool TryMerge(LogSegment segment)
    {
        if (!TryFindCommonPoint(segment, out PgVersion common))
        {
            return false;
        }

        store.Erasure?.Undo.BeforeCut();
        List<PgLogEntry> divergent = state.Log.RemoveAfter(common);
        if (divergent.Count > 0)
        {
            log.AppendCut(common);
        }

        var latest = new Dictionary<ObjectId, PgVersion>();
        var cloned = new Dictionary<ObjectId, PgVersion>();
        foreach (PgLogEntry entry in segment.Entries)
        {
            if (entry.Version > common)
            {
                CloneAsLogged(in entry, cloned);
                state.Log.Add(entry);
                log.Append(entry);
                if (entry.Kind == LogEntryKind.Elsewhere)
                {
                    continue;
                }

                latest[entry.Object] = entry.VersionAfter;
                foreach (CloneEffect effect in entry.Clones)
                {
                    latest[entry.Object.WithSnapshot(effect.Snapshot)] =
                        effect.Kind == LogEntryKind.Delete ? PgVersion.Zero : entry.Version;
                }
            }
        }

        state.Info.EndLogAt(common, segment.Head);
        Invariant.Holds(
            state.Log.Count == 0
                ? state.Info.LastUpdate == state.Info.LogTail
                : state.Log.Newest == state.Info.LastUpdate,
            "after a merge a PG's log does not end with what its info names as the newest write"
        );
        Invariant.Holds(
            state.Info.LastUpdate == segment.Head,
            "after a merge a copy's log ends elsewhere than the authoritative one"
        );
        foreach ((ObjectId id, PgVersion version) in latest)
        {
            if (
                version == PgVersion.Zero
                || (cloned.GetValueOrDefault(id, PgVersion.Zero) != version && !TryUndoTo(id, version, divergent))
            )
            {
                Require(id, version);
            }
        }

        RollBack(divergent, latest, common);
        store.Erasure?.Undo.RemoveAfter(common);
        store.Removed.RemoveAfter(common);
        return true;
    }

    /// <summary>Undoes the entries after one of the authoritative log, if this log has that one. It is for a shard that
    /// does not follow that log: what the entries have replaced may be needed to decode their objects. So may
    /// acknowledged entries that the other log has forgotten, and then nothing is undone.</summary>
    public void Rewind(PgVersion common)
    {
        if (
            common < state.Info.LastUpdate
            && common >= state.Info.Acknowledged
            && TryMerge(new LogSegment(common, [], []))
        )
        {
            state.Info.DoubtCounts();
        }
    }

    /// <summary>Adds entries that come without data. Their objects are missing until they are recovered.</summary>
    public void Extend(List<PgLogEntry> entries)
    {
        Invariant.Holds(TryMerge(new LogSegment(state.Info.LastUpdate, entries, [])), "a log does not meet its end");
        state.Info.DoubtCounts();
    }

    /// <summary>Whether <see cref="TryMerge"/> would succeed.</summary>
    public bool CanMerge(LogSegment segment) => TryFindCommonPoint(segment, out _);

    private bool TryFindCommonPoint(LogSegment segment, out PgVersion common)
    {
        for (int i = state.Log.Count - 1; i >= 0; i--)
        {
            common = state.Log.Entries.VersionAt(i);
            if (Contains(segment, common))
            {
                return true;
            }

            if (common < segment.Tail)
            {
                return false;
            }
        }

        common = state.Info.LogTail;
        return Contains(segment, common);
    }

    private static bool Contains(LogSegment segment, PgVersion version)
    {
        if (version == segment.Tail)
        {
            return true;
        }

        int low = 0,
            high = segment.Entries.Count - 1;
        while (low <= high)
        {
            int middle = (low + high) >>> 1;
            int order = segment.Entries[middle].Version.CompareTo(version);
            if (order == 0)
            {
                return true;
            }

            if (order < 0)
            {
                low = middle + 1;
            }
            else
            {
                high = middle - 1;
            }
        }

        return false;
    }

    // A clone that an entry made is what the object was before it. Where that is here still, the clone is made here as
    // well: nobody need send it, and it does not go with the object, which recovery replaces, at a time when this may
    // be the only whole copy of it.
    private void CloneAsLogged(in PgLogEntry entry, Dictionary<ObjectId, PgVersion> cloned)
    {
        ObjectId head = entry.Object;
        if (
            entry.Clones.Length == 0
            || entry.IsLost
            || entry.Kind == LogEntryKind.Elsewhere
            || entry.Prior == PgVersion.Zero
            || state.Missing.ContainsKey(head)
            || !state.Info.Covers(head)
            || store.VersionOf(head) == PgVersion.Zero
            || store.VersionOf(head) != entry.Prior
        )
        {
            return;
        }

        foreach (CloneEffect effect in entry.Clones)
        {
            ObjectId clone = head.WithSnapshot(effect.Snapshot);
            if (
                effect.Kind == LogEntryKind.Modify
                && effect.Prior == PgVersion.Zero
                && state.Info.Covers(clone)
                && !state.Missing.ContainsKey(clone)
                && store.VersionOf(clone) == PgVersion.Zero
            )
            {
                host.Reached(RarePath.CloneMadeByLog);
                snapshots.AppendClone(
                    store.Transaction,
                    head,
                    clone,
                    host.Store.TryGetAttribute(state.Collection, head, SnapSet.Attribute, out _),
                    entry.Version
                );
                cloned[clone] = entry.Version;
            }
        }
    }

    private void RollBack(List<PgLogEntry> divergent, Dictionary<ObjectId, PgVersion> latest, PgVersion common)
    {
        if (divergent.Count == 0)
        {
            return;
        }

        host.Reached(RarePath.DivergentRolledBack);

        // The oldest divergent entry of an object tells what it was before.
        var done = new HashSet<ObjectId>();
        foreach (PgLogEntry entry in divergent)
        {
            if (entry.Kind == LogEntryKind.Elsewhere)
            {
                continue;
            }

            RollBackObject(entry.Object, entry.Prior);
            foreach (CloneEffect effect in entry.Clones)
            {
                if (RollBackObject(entry.Object.WithSnapshot(effect.Snapshot), effect.Prior))
                {
                    host.Reached(RarePath.DivergentCloneRolledBack);
                }
            }
        }

        bool RollBackObject(ObjectId id, PgVersion prior)
        {
            if (latest.ContainsKey(id) || !done.Add(id))
            {
                return false;
            }

            Invariant.Holds(
                prior <= common,
                "the oldest divergent entry of an object says that the object was changed after the logs parted"
            );
            store.Receipts.Doubt(id, ReceiptCause.Recovery); // also if no OSD has to send anything for it
            if (!TryUndo(id, prior, divergent))
            {
                Require(id, prior);
            }

            if (state.Missing.ContainsKey(id))
            {
                host.Reached(RarePath.DivergentObjectMissing);
            }

            return true;
        }
    }

    // An adopted version is one of this copy's divergent entries. A shard that has written over it takes that back.
    private bool TryUndoTo(ObjectId id, PgVersion version, List<PgLogEntry> divergent)
    {
        if (store.Erasure is null || divergent.Count == 0 || version >= divergent[^1].Version)
        {
            return false;
        }

        List<PgLogEntry> later = divergent.FindAll(entry => entry.Version > version && entry.Object == id);
        return later is [var next, ..] && next.Prior == version && TryUndo(id, version, later);
    }

    // Whole copies keep only some removed objects. Members that lack any other write have what it has replaced.
    private bool TryUndo(ObjectId id, PgVersion prior, List<PgLogEntry> divergent)
    {
        if (
            prior == PgVersion.Zero
            || !state.Info.Covers(id)
            || !(store.Erasure?.Undo.TryRollBack(id, prior, divergent) ?? store.Removed.TryRestore(id, prior))
        )
        {
            return false;
        }

        // An object that was given up goes back to what this copy had of it, which need not be the prior version.
        if (state.Damaged.Contains(id) || divergent.Exists(entry => entry.IsLost && entry.Object == id))
        {
            faults.SetMissing(id, prior);
        }
        else
        {
            faults.ClearMissing(id);
        }

        return true;
    }

    /// <summary>The object should be at a version (Zero: absent). What is there is kept if it is that already, and
    /// missing otherwise.</summary>
    public void Require(ObjectId id, PgVersion version)
    {
        if (version == PgVersion.Zero)
        {
            StopRecovering(id);
            store.RemoveObject(id);
        }
        else if (!state.Info.Covers(id))
        {
            faults.ClearMissing(id);
        }
        else if (!state.Missing.ContainsKey(id) && store.VersionOf(id) == version)
        {
            // Our copy is the right one.
        }
        else
        {
            faults.SetMissing(id, version);
        }
    }

    /// <summary>An object is no longer missing, and the pieces that have arrived of it go.</summary>
    public void StopRecovering(ObjectId id)
    {
        faults.ClearMissing(id);
        receiver.Forget(id);
    }

    /// <summary>Forgets log and missing set; the copy counts as empty until backfill has compared it object by
    /// object.</summary>
    public void Reset(LogSegment segment)
    {
        store.Erasure?.Undo.RemoveAfter(PgVersion.Zero);
        store.Removed.Reset();
        state.Log.Clear();
        faults.Reset();
        log.Clear();
        state.Info.BeginBackfill(segment.Tail, segment.Head);
        foreach (DuplicateEntry duplicate in segment.Duplicates)
        {
            state.Log.AddDuplicate(duplicate);
        }

        log.AppendDuplicates(segment.Duplicates);

        foreach (PgLogEntry entry in segment.Entries)
        {
            state.Log.Add(entry);
            log.Append(entry);
        }

        store.PersistInfo();
    }
}
