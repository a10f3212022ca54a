using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Clones of removed snapshots go in the background, an object at a time, whenever the group takes writes. A group that
/// is not clean may be waiting for just this space. The snapshot index is the list of what is left, so a new primary
/// goes on where the old one was.
/// </summary>
/// <param name="host">Gives turns.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="snapshots">Tells which clones an object has.</param>
/// <param name="gate">Tells which objects may change.</param>
/// <param name="recovery">Brings a live object to the members that miss it.</param>
/// <param name="writer">Carries the removals out on all members.</param>
internal sealed class SnapshotTrimming(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    SnapshotClones snapshots,
    WriteGate gate,
    Recovery recovery,
    IEntryWriter writer
)
{
    private readonly Dictionary<ObjectId, TrimStep> _steps = [];
    private readonly List<ObjectId> _trimmable = [];
    private readonly List<ulong> _dropped = [];
    private FetchRounds? _indexFetches;
    private readonly Dictionary<ulong, TrimPass> _passes = [];
    private bool _wasWhole;

    /// <summary>Removed snapshots of which no member holds a clone, found in this interval while the group was
    /// clean.</summary>
    public SnapshotIntervals Purged { get; private set; } = SnapshotIntervals.Empty;

    // Snapshots were removed already when the interval began.
    private bool _trimInherited;

    // An object that waits for its turn, or whose trim is not durable everywhere yet.
    private sealed class TrimStep(SnapshotTrimming trimming, ObjectId id, TrimPass pass) : WorkItem
    {
        private FetchRounds? _fetches;
        private bool _hasAsked;

        /// <summary>It has no turn until the copying of this, its object or a clone of it, has ended.</summary>
        public ObjectId? Awaited { get; set; }

        protected internal override bool Run()
        {
            _fetches ??= new FetchRounds(() => trimming.OnFetched(id, this));
            if (trimming.IsAllowed && !_fetches.TryPass(id, trimming.FetchClones))
            {
                return false;
            }

            if (trimming.IsAllowed && (trimming.TryTrim(id) || trimming.TryDropClone(id)))
            {
                return false;
            }

            Awaited = !_hasAsked && trimming.IsAllowed ? trimming.FindCopyToAwait(id) : null;
            _hasAsked = true;
            if (Awaited is null)
            {
                pass.Skip();
                trimming._steps.Remove(id);
                trimming.Continue();
            }

            return true;
        }
    }

    /// <summary>Removed snapshots that members may still hold clones for.</summary>
    public SnapshotIntervals Left =>
        state.Pool.RemovedSnapshots.IsEmpty ? SnapshotIntervals.Empty : state.Pool.RemovedSnapshots.Except(Purged);

    /// <summary>Objects that are being trimmed.</summary>
    public int Trimming => _steps.Count;

    /// <summary>Whether this OSD may still hold clones of removed snapshots.</summary>
    public bool HasWork =>
        !Left.IsEmpty && (IsWhole || Left.Ids().Any(id => _passes.GetValueOrDefault(id)?.IsDone != true));

    public bool IsAllowed => state.CanWrite && host.Splits.IsIndexExact(state.Collection);

    // No other OSD can have a clone that this one does not know of.
    private bool IsWhole => state.IsClean && !state.HasMissing;

    public void Tick()
    {
        foreach (ObjectId id in _steps.Count == 0 ? [] : _steps.Keys.ToArray())
        {
            OnRecovered(id);
        }

        if (!state.Pool.RemovedSnapshots.IsEmpty)
        {
            Continue();
        }
    }

    /// <summary>The copying of an object or a clone may have ended, in whatever way.</summary>
    public void OnRecovered(ObjectId id)
    {
        if (
            _steps.Count > 0
            && _steps.GetValueOrDefault(id.WithSnapshot(ObjectId.NoSnapshot)) is { Awaited: { } awaited } step
            && !recovery.IsCopying(awaited)
        )
        {
            step.Awaited = null;
            host.Schedule(state.Work, step, WorkClass.Trim, 0);
        }
    }

    /// <summary>The map changed within the interval.</summary>
    public void OnMap()
    {
        Purged = Purged.IsEmpty ? Purged : Purged.Intersect(state.Pool.RemovedSnapshots);
        Tick();
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        _steps.Clear();
        _passes.Clear();
        Purged = SnapshotIntervals.Empty;
        _trimInherited = !state.Pool.RemovedSnapshots.IsEmpty;
    }

    public void Continue()
    {
        if (!IsAllowed || _steps.Count >= host.Options.TrimObjectsPerGroup)
        {
            return;
        }

        if (_wasWhole != IsWhole)
        {
            // Only a pass that finds nothing in a whole group proves that a snapshot is purged.
            _wasWhole = IsWhole;
            _passes.Clear();
        }

        foreach (ulong snapshot in Left.Ids())
        {
            TrimPass pass = _passes.GetValueOrDefault(snapshot) ?? (_passes[snapshot] = new TrimPass());
            if (!pass.IsDone && pass.PausedUntil <= host.Now && !TryFinish(snapshot, pass))
            {
                return;
            }
        }
    }

    // False while the pass has to wait for the index or for its objects.
    private bool TryFinish(ulong snapshot, TrimPass pass)
    {
        _indexFetches ??= new FetchRounds(Continue);
        if (!_indexFetches.TryPass(snapshot, FetchIndex))
        {
            return false;
        }

        if (pass.Cursor is null && state.Missing.Count > 0)
        {
            pass.Skip();
        }

        _trimmable.Clear();
        SnapshotIndex.List(
            host.Store,
            state.Collection,
            snapshot,
            pass.Cursor,
            host.Options.TrimObjectsPerGroup + 1,
            _trimmable
        );
        foreach (ObjectId id in _trimmable)
        {
            if (id == pass.Cursor)
            {
                continue;
            }

            if (_steps.Count >= host.Options.TrimObjectsPerGroup || _steps.ContainsKey(id))
            {
                return false;
            }

            pass.Cursor = id;
            host.Schedule(state.Work, _steps[id] = new TrimStep(this, id, pass), WorkClass.Trim, 0);
        }

        if (_steps.Count > 0)
        {
            return false;
        }

        pass.End(host.Now);
        if (pass.IsDone && IsWhole)
        {
            // Entries leave the index when a trim is submitted; none is under way, so all that left it is gone from
            // every member.
            Purged = Purged.Add(snapshot);
            _passes.Remove(snapshot);
        }

        if (pass.IsDone)
        {
            host.StateChanged();
        }

        return true;
    }

    private void FetchIndex(ulong snapshot, FetchWait wait)
    {
        byte[] from = SnapshotIndex.Key(snapshot, _passes.GetValueOrDefault(snapshot)?.Cursor);
        host.Store.Fetcher.FetchOmap(
            state.Collection,
            SnapshotIndex.Object,
            from,
            host.Options.TrimObjectsPerGroup + 1,
            wait
        );
    }

    // A trim changes the live object, so every member needs that first. A clone that is being copied is waited for too:
    // by the next pass a backfill would have begun with the next clone, and so copy all that are to go.
    private ObjectId? FindCopyToAwait(ObjectId id)
    {
        if (
            state.IsMissedByAnyone(id)
            && !DropsClonesFirst(id)
            && !state.Unfound.Contains(id)
            && TrimRoom.Justifies(host, state, id, _dropped)
        )
        {
            recovery.CopyFirst(id);
        }

        return recovery.IsCopying(id) ? id : _dropped.Select(id.WithSnapshot).FirstOrDefault(recovery.IsCopying);
    }

    // While other members miss the live object, its clones go one by one, each with an entry of its own. That needs no
    // room anywhere. The snapshot set and the index name them until the object is recovered, and is trimmed as usual.
    private bool DropsClonesFirst(ObjectId id) =>
        state.Map.Level >= FormatLevel.MissedRemovals && !state.Missing.ContainsKey(id) && state.IsMissedByAnyone(id);

    private bool TryDropClone(ObjectId id)
    {
        if (!DropsClonesFirst(id) || Array.Find(snapshots.Peek(id).ToSet().Clones, MayDrop) is not { } dropped)
        {
            return false;
        }

        ObjectId gone = id.WithSnapshot(dropped.Id);
        PgVersion prior = snapshots.LoggedVersionOf(gone);
        InFlightWrite write = writer.Rent();
        write.Transaction.Remove(state.Collection, gone);
        write.Entry = new PgLogEntry(state.NextVersion, prior, gone, LogEntryKind.Delete, default, [], []);
        return TryCommit(write, 1, dropped.Size);

        bool MayDrop(SnapClone clone) =>
            clone.Snapshots.All(state.Pool.RemovedSnapshots.Contains)
            && snapshots.LoggedVersionOf(id.WithSnapshot(clone.Id)) != PgVersion.Zero
            && gate.MayDropClone(id.WithSnapshot(clone.Id));
    }

    private void FetchClones(ObjectId id, FetchWait wait)
    {
        host.Store.Fetcher.FetchAttributes(state.Collection, id, wait);
        if (wait.IsPending)
        {
            return;
        }

        _dropped.Clear();
        snapshots.Peek(id).ToSet().Trim(state.Pool.RemovedSnapshots, _dropped);
        foreach (ulong clone in _dropped)
        {
            host.Store.Fetcher.FetchWhole(state.Collection, id.WithSnapshot(clone), DataUse.Change, wait);
        }

        host.Store.Fetcher.FetchForOmapChange(state.Collection, SnapshotIndex.Object, wait);
    }

    private void OnFetched(ObjectId id, TrimStep step)
    {
        if (ReferenceEquals(_steps.GetValueOrDefault(id), step)) // else the interval is over
        {
            host.Finish(step);
            host.Schedule(state.Work, step, WorkClass.Trim, 0);
        }
    }

    // Such an object is not served. A trim would give it a new version, and so make its older data pass for new.
    private bool IsDoubted(ObjectId id) => state.History.LostLog.DoubtsOlderData && VolumeObjects.Contains(id.Name);

    private bool TryTrim(ObjectId id)
    {
        // The object may have moved to another tier while it waited for its turn. Then nothing is left to drop.
        _dropped.Clear();
        SnapSet before = snapshots.Peek(id).ToSet();
        SnapSet set = before.Trim(state.Pool.RemovedSnapshots, _dropped);
        if (
            ReferenceEquals(set, before)
            || IsDoubted(id)
            || !gate.IsOpen(id)
            || gate.IsGathered(id)
            || !_dropped.TrueForAll(clone => gate.MayDropClone(id.WithSnapshot(clone)))
        )
        {
            return false;
        }

        if (_trimInherited)
        {
            _trimInherited = false;
            host.Reached(RarePath.TrimResumed);
        }

        InFlightWrite write = writer.Rent();
        PgVersion version = state.NextVersion;
        PgVersion prior = store.VersionOf(id);
        long bytes = 0;
        var effects = new CloneEffect[_dropped.Count];
        for (int i = 0; i < effects.Length; i++)
        {
            ulong dropped = _dropped[i];
            ObjectId clone = id.WithSnapshot(dropped);
            effects[i] = new CloneEffect(dropped, LogEntryKind.Delete, snapshots.LoggedVersionOf(clone));
            write.Transaction.Remove(state.Collection, clone);
            bytes +=
                effects[i].Prior == PgVersion.Zero ? 0 : Array.Find(before.Clones, known => known.Id == dropped)!.Size;
        }

        LogEntryKind kind = LogEntryKind.Modify;
        if (set.IsEmpty && !set.Record.OutlivesObject(state.IsDirectory))
        {
            kind = LogEntryKind.Delete;
            write.Transaction.Remove(state.Collection, id);
        }
        else
        {
            write.Transaction.SetAttribute(state.Collection, id, SnapSet.Attribute, set.Encode());
            store.SetVersion(write.Transaction, id, version);
        }

        write.Entry = new PgLogEntry(version, prior, id, kind, default, [], effects);
        return TryCommit(write, effects.Count(effect => effect.Prior != PgVersion.Zero), bytes);
    }

    private bool TryCommit(InFlightWrite write, int clones, long bytes)
    {
        write.IsTrim = true;
        if (!writer.TryCommit(write, -clones, -bytes, null))
        {
            writer.Recycle(write);
            return false;
        }

        host.Reached(RarePath.CloneTrimmed);
        host.Counters.TrimmedClones += clones;
        return true;
    }

    /// <summary>An object's trim, or the removal of one of its clones, is durable on all members.</summary>
    public void OnTrimmed(ObjectId id)
    {
        if (_steps.Remove(id, out TrimStep? step))
        {
            host.Finish(step);
        }
        else if (_steps.TryGetValue(id.WithSnapshot(ObjectId.NoSnapshot), out step))
        {
            host.Finish(step);
            host.Schedule(state.Work, step, WorkClass.Trim, 0);
        }

        Continue();
    }
}
