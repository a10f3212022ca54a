using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Clones of removed snapshots go in the background, an object at a time, while the group is clean. The snapshot index
/// is the list of what is left, so a new primary goes on where the old one was.
/// </summary>
/// <param name="host">Gives turns.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="snapshots">Tells which clones an object has.</param>
/// <param name="gate">Tells which objects may change.</param>
/// <param name="writer">Carries the removals out on all members.</param>
internal sealed class SnapshotTrimming(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    SnapshotClones snapshots,
    WriteGate gate,
    IEntryWriter writer
)
{
    private readonly Dictionary<ObjectId, TrimStep> _steps = [];
    private readonly List<ObjectId> _trimmable = [];
    private readonly List<ulong> _dropped = [];
    private FetchRounds? _indexFetches;

    // The first entry that was left of a snapshot when it was last listed. A listing from the snapshot's start would
    // have to pass the database's tombstones of all entries that are gone. No write adds an entry for a removed
    // snapshot.
    private readonly Dictionary<ulong, ObjectId> _cursors = [];

    /// <summary>Removed snapshots of which no member holds a clone, found in this interval while the group was
    /// clean.</summary>
    public SnapshotIntervals Purged { get; private set; } = SnapshotIntervals.Empty;

    // Snapshots were removed already when the interval began.
    private bool _trimInherited;

    // An object that waits for its turn, or whose trim is not durable everywhere yet.
    private sealed class TrimStep(SnapshotTrimming trimming, ObjectId id) : WorkItem
    {
        private FetchRounds? _fetches;

        protected internal override bool Run()
        {
            _fetches ??= new FetchRounds(() => trimming.OnFetched(id, this));
            if (trimming.IsAllowed && !_fetches.TryPass(id, trimming.FetchClones))
            {
                return false;
            }

            if (trimming.IsAllowed && trimming.TryTrim(id))
            {
                return false;
            }

            trimming._steps.Remove(id); // the next tick tries again
            return true;
        }
    }

    /// <summary>Removed snapshots that members may still hold clones for.</summary>
    public SnapshotIntervals Left =>
        state.Pool.RemovedSnapshots.IsEmpty ? SnapshotIntervals.Empty : state.Pool.RemovedSnapshots.Except(Purged);

    /// <summary>Objects that are being trimmed.</summary>
    public int Trimming => _steps.Count;

    public bool IsAllowed =>
        state.IsClean && state.CanServe && !state.HasMissing && host.Splits.IsIndexExact(state.Collection);

    public void Tick()
    {
        if (!state.Pool.RemovedSnapshots.IsEmpty)
        {
            Continue();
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
        _cursors.Clear();
        Purged = SnapshotIntervals.Empty;
        _trimInherited = !state.Pool.RemovedSnapshots.IsEmpty;
    }

    public void Continue()
    {
        if (!IsAllowed || _steps.Count >= host.Options.TrimObjectsPerGroup)
        {
            return;
        }

        foreach (ulong snapshot in Left.Ids())
        {
            _indexFetches ??= new FetchRounds(Continue);
            if (!_indexFetches.TryPass(snapshot, FetchIndex))
            {
                return;
            }

            _trimmable.Clear();
            SnapshotIndex.List(
                host.Store,
                state.Collection,
                snapshot,
                _cursors.GetValueOrDefault(snapshot),
                host.Options.TrimObjectsPerGroup + _steps.Count,
                _trimmable
            );
            if (_trimmable.Count > 0)
            {
                _cursors[snapshot] = _trimmable[0];
            }
            else if (_steps.Count == 0)
            {
                // Entries leave the index when a trim is submitted; none is under way, so all that left it is gone from
                // every member.
                Purged = Purged.Add(snapshot);
                _cursors.Remove(snapshot);
                host.StateChanged();
                continue;
            }

            foreach (ObjectId id in _trimmable)
            {
                if (_steps.Count >= host.Options.TrimObjectsPerGroup)
                {
                    return;
                }

                if (!_steps.ContainsKey(id))
                {
                    var step = new TrimStep(this, id);
                    _steps.Add(id, step);
                    host.Schedule(state.Work, step, WorkClass.Trim, 0);
                }
            }
        }
    }

    private void FetchIndex(ulong snapshot, FetchWait wait)
    {
        byte[] from = SnapshotIndex.Key(snapshot, _cursors.GetValueOrDefault(snapshot));
        int entries = host.Options.TrimObjectsPerGroup + _steps.Count;
        host.Store.Fetcher.FetchOmap(state.Collection, SnapshotIndex.Object, from, entries, wait);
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

    private bool TryTrim(ObjectId id)
    {
        SnapHead head = snapshots.Peek(id);
        if (head.Packed.IsEmpty)
        {
            Invariant.Holds(state.Pool.Tiering is not null);
            return false; // it has moved to another tier while it waited for its turn
        }

        _dropped.Clear();
        SnapSet before = head.ToSet();
        SnapSet set = before.Trim(state.Pool.RemovedSnapshots, _dropped);
        if (
            ReferenceEquals(set, before)
            || !gate.IsOpen(id)
            || gate.IsGathered(id)
            || _dropped.Exists(clone => gate.IsGathered(id.WithSnapshot(clone)))
            || !_dropped.TrueForAll(clone => gate.IsOpen(id.WithSnapshot(clone)))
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
            effects[i] = new CloneEffect(dropped, LogEntryKind.Delete, store.VersionOf(clone));
            write.Transaction.Remove(state.Collection, clone);
            bytes += Array.Find(before.Clones, known => known.Id == dropped)!.Size;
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

        write.IsTrim = true;
        write.Entry = new PgLogEntry(version, prior, id, kind, default, [], effects);
        if (!writer.TryCommit(write, -effects.Length, -bytes, null))
        {
            writer.Recycle(write);
            return false;
        }

        host.Reached(RarePath.CloneTrimmed);
        host.Counters.TrimmedClones += effects.Length;
        return true;
    }

    /// <summary>An object's trim is durable on all members.</summary>
    public void OnTrimmed(ObjectId id)
    {
        if (_steps.Remove(id, out TrimStep? step))
        {
            host.Finish(step);
        }

        Continue();
    }
}
