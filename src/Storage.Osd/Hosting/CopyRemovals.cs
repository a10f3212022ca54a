using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Copies that nobody needs any more go in small steps among the OSD's background work. The first step marks
/// the copy, durably: from then on it answers for nothing, and a restart goes on with it.</summary>
internal sealed class CopyRemovals(OsdState state, PendingSplits splits, BackgroundWork work)
{
    private readonly Dictionary<PgId, Removal> _removals = [];

    public int Count => _removals.Count;

    /// <summary>Whether the collection of a PG may still hold objects of a copy that is being removed.</summary>
    public bool Contains(PgId group) => _removals.ContainsKey(group);

    /// <summary>Begins to remove a copy, or goes on with it after a restart.</summary>
    public void Begin(PgId group, bool isMarked)
    {
        if (_removals.TryGetValue(group, out Removal? removal))
        {
            removal.Successor = null; // the PG had come back, and leaves again
            return;
        }

        if (!isMarked)
        {
            var transaction = new Transaction();
            GroupStore.MarkForRemoval(transaction, group);
            state.Store.Submit(transaction, null, 0);
        }

        _removals.Add(group, removal = new Removal(state, splits, work, group, _removals));
        removal.Start();
    }

    /// <summary>
    /// The PG has come back to this OSD. Its new copy takes the collection over at once, so that the PG can peer. That
    /// copy covers no object, and is not filled before the old objects are gone. The mark stays until then, so a
    /// restart removes both copies, and loses nothing by it.
    /// </summary>
    /// <param name="group">A PG that <see cref="Contains"/> knows.</param>
    /// <param name="create">Makes the new copy.</param>
    public PlacementGroup Replace(PgId group, Func<PlacementGroup> create)
    {
        state.RarePaths.Reached(RarePath.RemovalCutShort);
        var collection = new CollectionId(group);
        var transaction = new Transaction();
        transaction.Remove(collection, GroupStore.MetaObject);
        transaction.Remove(collection, UndoPlace.Slots);
        transaction.TrimLog(collection, long.MaxValue);
        GroupStore.MarkForRemoval(transaction, group);
        state.Store.Submit(transaction, null, 0);
        return _removals[group].Successor = create();
    }

    private sealed class Removal(
        OsdState state,
        PendingSplits splits,
        BackgroundWork work,
        PgId group,
        Dictionary<PgId, Removal> removals
    ) : SteppedWork(state, work)
    {
        // Freeing costs by the block.
        private const long MostBytesPerStep = 32 << 20;

        private readonly CollectionId _collection = new(group);
        private readonly List<ObjectId> _objects = [];
        private readonly Transaction _transaction = new();
        private bool _isEmpty;
        private bool _isOver;

        // A listing from the start would have to pass the database's tombstones of all objects that are gone. The
        // objects before this one are the PG's own records, which go last.
        private ObjectId _next = new("\0", 0, 0);

        /// <summary>The new copy in the same collection, if the PG has come back.</summary>
        public PlacementGroup? Successor { get; set; }

        protected override bool IsOver => _isOver;

        protected override void Fetch(FetchWait wait)
        {
            if (!_isEmpty)
            {
                splits.Store.FetchListedObjects(_collection, _next, State.Options.RemovalObjects, DataUse.Change, wait);
            }
        }

        protected override bool TrySubmitStep()
        {
            _transaction.Clear();
            if (!_isEmpty)
            {
                RemoveObjects();
            }

            _isOver = _isEmpty && (Successor is not null || !splits.Needs(_collection));
            if (_isOver)
            {
                RemoveRecords();
                removals.Remove(group);
            }
            else if (_transaction.Count == 0)
            {
                return false; // a split still needs the collection
            }

            splits.Store.Submit(_transaction, this, 0);
            if (_isOver)
            {
                Successor?.OnLeftoversGone();
            }

            return true;
        }

        private void RemoveObjects()
        {
            _objects.Clear();
            _isEmpty = !splits.Store.ListObjects(_collection, _next, State.Options.RemovalObjects, _objects);
            long bytes = 0;
            foreach (ObjectId id in _objects)
            {
                _next = id;
                if (bytes >= MostBytesPerStep)
                {
                    _isEmpty = false;
                    return;
                }

                bytes += splits.Store.TryStat(_collection, id, out long size) ? size : 0;
                _transaction.Remove(_collection, id);
            }
        }

        private void RemoveRecords()
        {
            if (Successor is null)
            {
                _transaction.RemoveCollection(_collection);
                return;
            }

            _transaction.Remove(_collection, SnapshotIndex.Object);
            _transaction.Remove(_collection, UsageTable.Current);
            _transaction.Remove(_collection, UsageTable.Next);
            GroupStore.UnmarkForRemoval(_transaction, group);
        }
    }
}
