using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Copies that nobody needs any more go in small steps among the OSD's background work. The first step marks
/// the copy, durably: from then on it answers for nothing, and a restart goes on with it.</summary>
internal sealed class CopyRemovals(OsdState state, BackgroundWork work)
{
    private readonly Dictionary<PgId, Removal> _removals = [];

    public int Count => _removals.Count;

    /// <summary>Begins to remove a copy, or goes on with it after a restart.</summary>
    public void Begin(PgId group, bool isMarked)
    {
        var removal = new Removal(state, work, group, _removals);
        if (!_removals.TryAdd(group, removal))
        {
            return;
        }

        if (!isMarked)
        {
            var transaction = new Transaction();
            GroupStore.MarkForRemoval(transaction, group);
            state.Store.Submit(transaction, null, 0);
        }

        work.Schedule(removal.Work, removal, WorkClass.Trim, 0);
    }

    /// <summary>The PG has come back to this OSD: its new copy begins empty, and the old one goes at once.</summary>
    public void Finish(PgId group)
    {
        if (_removals.Remove(group, out Removal? removal))
        {
            state.RarePaths.Reached(RarePath.RemovalCutShort);
            removal.IsOver = true;
            work.CancelWork(removal.Work);
            var transaction = new Transaction();
            transaction.RemoveCollection(new CollectionId(group));
            state.Store.Submit(transaction, null, 0);
        }
    }

    private sealed class Removal(OsdState state, BackgroundWork turns, PgId group, Dictionary<PgId, Removal> removals)
        : WorkItem,
            IStoreCompletion
    {
        private readonly List<ObjectId> _objects = [];
        private readonly Transaction _transaction = new();
        private FetchRounds? _fetches;

        public WorkOwner Work { get; } = new();

        public bool IsOver { get; set; }

        protected internal override bool Run()
        {
            var collection = new CollectionId(group);
            _fetches ??= new FetchRounds(QueueNextTurn);
            if (!_fetches.TryPass(collection, FetchObjects))
            {
                return false;
            }

            _objects.Clear();
            bool more = state.Store.ListObjects(collection, null, state.Options.RemovalObjects, _objects);
            foreach (ObjectId id in _objects)
            {
                if (id != GroupStore.MetaObject)
                {
                    _transaction.Remove(collection, id);
                }
            }

            if (!more)
            {
                _transaction.RemoveCollection(collection);
                removals.Remove(group);
                IsOver = true;
            }

            state.Store.Submit(_transaction, this, 0);
            _transaction.Clear();
            return IsOver;
        }

        void IStoreCompletion.OnCommitted(ulong token) => QueueNextTurn();

        private void FetchObjects(CollectionId collection, FetchWait wait) =>
            state.Store.FetchListedObjects(collection, null, state.Options.RemovalObjects, DataUse.Change, wait);

        private void QueueNextTurn()
        {
            if (!IsOver && state.IsRunning)
            {
                turns.Finish(this);
                turns.Schedule(Work, this, WorkClass.Trim, 0);
            }
        }
    }
}
