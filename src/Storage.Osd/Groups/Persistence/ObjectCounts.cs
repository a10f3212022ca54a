using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// How many objects and bytes the group has. Where counts are an estimate the primary counts its objects anew, some at
/// each tick; writes keep the part that is counted right.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's, with the counts.</param>
/// <param name="store">Writes the counts down.</param>
/// <param name="snapshots">Tells which objects are there for their clones only.</param>
internal sealed class ObjectCounts(IGroupEnvironment host, GroupState state, GroupStore store, SnapshotClones snapshots)
{
    private const int Batch = 1024;

    private readonly FetchRounds _fetches = new(static () => { }); // the next tick tries again

    // Objects up to here are in the new count; null while none is under way.
    private ObjectId? _countedTo;
    private long _objects;
    private long _bytes;

    /// <summary>Begins to count from the start.</summary>
    public void Restart() => _countedTo = null;

    /// <summary>How long versions were that were given up is not known.</summary>
    public void Doubt()
    {
        state.Info.CountsEstimated = true;
        _countedTo = null;
        store.PersistInfo();
    }

    /// <summary>Counts some more objects, if need be.</summary>
    /// <param name="isRecovering">Objects are on their way; counting waits.</param>
    public void Tick(bool isRecovering)
    {
        if (!state.Info.CountsEstimated || state.Phase != GroupPhase.Active || state.Missing.Count > 0 || isRecovering)
        {
            return;
        }

        if (_countedTo is null)
        {
            _countedTo = GroupStore.MetaObject;
            _objects = _bytes = 0;
        }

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

        foreach (ObjectId id in ids.Take(end + 1))
        {
            if (
                StoredIds.IsContent(id)
                && id > _countedTo
                && !(id.Snapshot == ObjectId.NoSnapshot && snapshots.Peek(id).IsTombstone)
                && host.Store.TryStat(state.Collection, id, out long size)
            )
            {
                _objects++;
                _bytes += size;
            }
        }

        if (more)
        {
            _countedTo = ids[end];
            return;
        }

        state.Info.Objects = _objects;
        state.Info.Bytes = _bytes;
        state.Info.CountsEstimated = false;
        _countedTo = null;
        store.PersistInfo();
        store.SubmitMeta();
        host.StateChanged();
    }

    private void FetchBatch(ObjectId first, FetchWait wait) =>
        host.Store.Fetcher.FetchListing(state.Collection, first, Batch, wait);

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
