using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// How many objects and bytes the group has. Where counts are an estimate the primary counts its objects anew, among
/// the OSD's background work; writes keep the part that is counted right.
/// </summary>
/// <param name="host">For the store, and gives turns.</param>
/// <param name="state">The group's, with the counts.</param>
/// <param name="store">Writes the counts down.</param>
/// <param name="faults">Has a shard rebuilt whose block map is garbled.</param>
/// <param name="snapshots">Tells which objects are there for their clones only.</param>
/// <param name="isRecovering">Tells whether objects are on their way; counting waits then.</param>
internal sealed class ObjectCounts(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    SnapshotClones snapshots,
    Func<bool> isRecovering
)
{
    private const int Batch = 128;

    private FetchRounds? _fetches;
    private Turn? _turn;

    // Objects up to here are in the new count; null while none is under way.
    private ObjectId? _countedTo;
    private long _objects;
    private long _bytes;

    private sealed class Turn(ObjectCounts counts) : WorkItem
    {
        public override bool IsLong => true;

        protected internal override bool Run()
        {
            counts.CountSome();
            return true;
        }
    }

    private bool IsDue =>
        state.Info.CountsEstimated && state.Phase == GroupPhase.Active && state.Missing.Count == 0 && !isRecovering();

    /// <summary>Begins to count from the start.</summary>
    public void Restart() => _countedTo = null;

    /// <summary>How long versions were that were given up is not known.</summary>
    public void Doubt()
    {
        state.Info.DoubtCounts();
        _countedTo = null;
        store.PersistInfo();
    }

    /// <summary>Asks for a turn to count some more objects, if need be.</summary>
    public void Tick()
    {
        if (IsDue && _turn is not { IsQueued: true } && _fetches is not { IsPending: true })
        {
            host.Schedule(state.Work, _turn = new Turn(this), WorkClass.Scrub, 0);
        }
    }

    private void CountSome()
    {
        if (!IsDue)
        {
            return;
        }

        if (_countedTo is null)
        {
            _countedTo = GroupStore.MetaObject;
            _objects = _bytes = 0;
        }

        _fetches ??= new FetchRounds(Tick);
        if (!_fetches.TryPass(_countedTo, FetchBatch))
        {
            return;
        }

        // An object and its clones are counted together: a write changes both.
        var ids = new List<ObjectId>();
        bool more = true;
        int end = -1;
        for (int limit = Batch; more && end < 0; limit *= 2)
        {
            ids.Clear();
            more = host.Store.ListObjects(state.Collection, _countedTo, limit, ids);
            end = more ? ids.FindLastIndex(id => id.Snapshot == ObjectId.NoSnapshot && id > _countedTo) : ids.Count - 1;
        }

        if (ids.Exists(id => StoredIds.IsContent(id) && faults.MarkIfGarbled(id)))
        {
            return; // its size is known again when the shard has been rebuilt
        }

        foreach (ObjectId id in ids.Take(end + 1))
        {
            if (
                StoredIds.IsContent(id)
                && id > _countedTo
                && !(id.Snapshot == ObjectId.NoSnapshot && snapshots.Peek(id).IsTombstone)
                && state.Content.TryStat(state.Collection, id, out long size)
            )
            {
                _objects++;
                _bytes += size;
            }
        }

        if (more)
        {
            _countedTo = ids[end];
            Tick();
            return;
        }

        state.Info.NoteCounted(_objects, _bytes);
        _countedTo = null;
        store.PersistInfo();
        store.SubmitMeta();
        host.StateChanged();
    }

    private void FetchBatch(ObjectId first, FetchWait wait) =>
        host.Store.FetchListedObjects(state.Collection, first, Batch, null, wait);

    /// <summary>A write changed an object that may be counted already.</summary>
    public void OnWrite(ObjectId id, long objects, long bytes)
    {
        if (_countedTo is not null && id <= _countedTo)
        {
            _objects += objects;
            _bytes += bytes;
        }
    }
}
