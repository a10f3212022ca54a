using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Counts in the background what volumes take in this copy of a PG: after an upgrade, a split, or a crash that left the
/// counters invalid. It counts again after each deep scrub, which corrects what no transaction tells of, such as an
/// object that a damaged disk has lost. The old counters answer meanwhile, if there are any. A count goes on after a
/// restart where it was.
/// </summary>
/// <param name="host">Gives turns.</param>
/// <param name="state">The group's.</param>
/// <param name="counters">Keeps what is counted up to date.</param>
internal sealed class UsageRecount(IPlacementGroupHost host, GroupState state, UsageCounters counters)
{
    private const int ListedPerStep = 256;
    private const int MeasuredPerStep = 8; // their block maps are read, perhaps from the disk
    private const int StepCostBytes = 512 << 10;

    private Step? _step;
    private long _lastDeepScrub = state.Info.LastDeepScrub;
    private bool _isWanted;

    // A step ends when its transaction is durable, so that the loop serves others between two steps.
    private sealed class Step(UsageRecount recount) : WorkItem, IStoreCompletion
    {
        private FetchRounds? _fetches;

        public override bool IsLong => true;

        public void OnCommitted(ulong token) => recount.OnCommitted(this);

        protected internal override bool Run()
        {
            _fetches ??= new FetchRounds(OnFetched);
            if (_fetches.TryPass(recount, static (owner, wait) => owner.Fetch(wait)))
            {
                recount.CountSome(this);
            }

            return false;
        }

        private void OnFetched()
        {
            if (IsRunning)
            {
                _ = Run();
            }
        }
    }

    private bool IsAllowed => state.Map.Level >= FormatLevel.VolumeUsage && !state.HasLeftovers;

    /// <summary>The copy is new, and so has nothing to count.</summary>
    public void OnCreated(Transaction transaction)
    {
        if (IsAllowed)
        {
            counters.Change(transaction, new UsageState(IsCounted: true, null));
        }
    }

    /// <summary>Some objects are about to leave for other PGs, and the counters do not say what they take.</summary>
    public void BeforeSplit() => Invalidate();

    /// <summary>
    /// The copy was read from the store. Before a crash, a small write may have reached its place, so that a clone
    /// shared the block and was not charged for it. The replay finds that write in the journal and gives the clone its
    /// own copy, but it replays the counters as they were. The snapshot would lack that block in them for good.
    /// The counters of shards do not depend on what the store shares.
    /// </summary>
    public void OnLoaded()
    {
        if (state.Layout is null && host.Store.HasUnsharedClones(state.Collection))
        {
            Invalidate();
        }
    }

    public void Tick()
    {
        if (state.Info.LastDeepScrub != _lastDeepScrub)
        {
            // The first time that a PG notes is that of its first activation.
            _isWanted |= _lastDeepScrub != 0 && counters.Current.Exists;
            _lastDeepScrub = state.Info.LastDeepScrub;
        }

        // The end of an interval cancels the step.
        bool isDue = _isWanted || counters.State is not { IsCounted: true, CountedTo: null };
        if (isDue && IsAllowed && state.IsMember && _step is not ({ IsQueued: true } or { IsRunning: true }))
        {
            host.Schedule(state.Work, _step = new Step(this), WorkClass.Scrub, StepCostBytes);
        }
    }

    private void Invalidate()
    {
        if (counters.State != default)
        {
            Transaction transaction = host.Pools.TakeTransaction();
            counters.Change(transaction, default);
            counters.Submit(transaction, null);
        }
    }

    private void OnCommitted(Step step)
    {
        if (step.IsRunning)
        {
            host.Finish(step);
            Tick();
        }
    }

    // The listing first, and in the next round the block maps of the objects that the step will measure.
    private void Fetch(FetchWait wait)
    {
        IMetadataFetcher fetcher = host.Store.Fetcher;
        ObjectId cursor = counters.State.CountedTo ?? GroupStore.MetaObject;
        fetcher.FetchListing(state.Collection, cursor, ListedPerStep, wait);
        if (wait.IsPending)
        {
            return;
        }

        var ids = new List<ObjectId>();
        host.Store.ListObjects(state.Collection, cursor, ListedPerStep, ids);
        int fetched = 0;
        foreach (ObjectId id in ids.Where(id => id > cursor && VolumeObjects.TryParseData(id.Name, out _)))
        {
            long length = state.Layout is null ? long.MaxValue : 0; // a shard is measured by an attribute
            fetcher.FetchObject(state.Collection, id, 0, length, DataUse.Read, wait);
            if (++fetched >= MeasuredPerStep && id.Snapshot == ObjectId.NoSnapshot)
            {
                return;
            }
        }
    }

    private void CountSome(Step step)
    {
        CollectionId collection = state.Collection;
        Transaction transaction = host.Pools.TakeTransaction();
        if (counters.State.CountedTo is not { } cursor)
        {
            _isWanted = false;
            transaction.Remove(collection, UsageTable.Next);
            counters.Change(transaction, counters.State with { CountedTo = cursor = GroupStore.MetaObject });
            counters.Submit(transaction, null);
            transaction = host.Pools.TakeTransaction();
        }

        var ids = new List<ObjectId>();
        bool hasMore = host.Store.ListObjects(collection, cursor, ListedPerStep, ids);
        var tally = new UsageTally(state.Content, collection);
        foreach (ObjectId id in ids.FindAll(id => id > cursor))
        {
            if (tally.Measured >= MeasuredPerStep)
            {
                hasMore = true;
                break;
            }

            tally.Add(cursor = id);
        }

        tally.AddTo(counters.Next, transaction);
        if (!hasMore)
        {
            transaction.Remove(collection, UsageTable.Current);
            if (counters.Next.Exists || tally.Measured > 0)
            {
                transaction.Move(collection, UsageTable.Next, collection, UsageTable.Current);
            }
        }

        counters.Change(transaction, hasMore ? counters.State with { CountedTo = cursor } : new UsageState(true, null));
        counters.Submit(transaction, step);
    }
}
