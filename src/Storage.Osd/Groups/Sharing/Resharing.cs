using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Lets an object's versions share equal blocks again, in the background. Releases up to 1.4 stored each recovered
/// clone in full, and a repair still begins with a full copy. No byte and no version changes, so each member does this
/// alone, without the log. It needs neither free space nor a clean PG, and so it also relieves a disk that is full.
/// </summary>
/// <param name="host">Gives turns.</param>
/// <param name="state">The group's.</param>
/// <param name="store">Has the work list, and takes the changes.</param>
/// <param name="faults">Knows which versions can be trusted.</param>
/// <param name="reads">Reads the disk, past its caches.</param>
internal sealed class Resharing(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    StoreReads reads
)
{
    private const int Block = StoreLimits.BlockSize;
    private const int ListedPerStep = UnsharedObjects.MostNames / 2;
    private const int MetadataStepBytes = 64 << 10;

    private readonly StoredVersions _versions = new(host, state, faults);
    private (UnsharedObject Entry, DuplicateSearch Search)? _current;
    private Step? _step;

    // The end of an interval cancels a step. Its fetches and reads then end without effect, and a tick repeats it.
    private sealed class Step(Resharing owner) : WorkItem
    {
        private FetchRounds? _fetches;

        public override bool IsLong => true;

        protected internal override bool Run()
        {
            _fetches ??= new FetchRounds(() => Run());
            if (owner.IsWanted(this) && _fetches.TryPass(owner, static (owner, wait) => owner.Fetch(wait)))
            {
                owner.Run(this);
            }

            return false;
        }
    }

    private UnsharedObjects Unshared => store.Unshared;

    private bool CanList => Unshared.Cursor is not null && Unshared.Count + ListedPerStep <= UnsharedObjects.MostNames;

    public void Tick()
    {
        if (state.IsRemoved || !state.IsMember || state.HasLeftovers)
        {
            return;
        }

        if (state.Pool.SnapshotSequence == 0 && Unshared.Cursor is not null)
        {
            Unshared.Advance([], null);
        }

        if (Unshared.HasProgress)
        {
            Unshared.Persist(store.Transaction);
            store.SubmitMeta();
        }

        if (_step is not ({ IsQueued: true } or { IsRunning: true }))
        {
            ScheduleStep();
        }
    }

    private bool IsWanted(Step step) => step.IsRunning && !state.IsRemoved;

    private void ScheduleStep()
    {
        if (_current is not null || CanList || Unshared.FindDue() is not null)
        {
            int bytes = Math.Max(MetadataStepBytes, (_current?.Search.Wanted.Count ?? 0) * Block);
            host.Schedule(state.Work, _step = new Step(this), WorkClass.Trim, bytes);
        }
    }

    private void Fetch(FetchWait wait)
    {
        if (_current is { Search: var search })
        {
            search.Fetch(wait);
        }
        else if (Unshared.FindDue() is { } due)
        {
            _versions.Fetch(due.Name, wait);
        }
        else if (CanList)
        {
            host.Store.Fetcher.FetchListing(state.Collection, Unshared.Cursor, ListedPerStep, wait);
        }
    }

    private void Run(Step step)
    {
        if (_current is { Search: { Wanted.Count: > 0 } search })
        {
            var read = new BlockReads(host, state, faults, reads);
            read.Start(search.Wanted, () => OnRead(step, search, read));
            return;
        }

        if (_current is { } current)
        {
            current.Search.Advance();
        }
        else if (Unshared.FindDue() is { } due)
        {
            _current = (due, new DuplicateSearch(host, state, faults, _versions.List(due.Name)));
        }
        else if (CanList)
        {
            ListClones();
        }

        End(step);
    }

    private void ListClones()
    {
        var ids = new List<ObjectId>();
        bool hasMore = host.Store.ListObjects(state.Collection, Unshared.Cursor, ListedPerStep, ids);
        ObjectId? next =
            !hasMore ? null
            : IsClone(ids[^1]) ? ids[^1].WithSnapshot(ObjectId.NoSnapshot)
            : ids[^1];
        Unshared.Advance(ids.Where(IsClone), next);

        static bool IsClone(ObjectId id) => id.Snapshot != ObjectId.NoSnapshot && StoredIds.IsContent(id);
    }

    private void OnRead(Step step, DuplicateSearch search, BlockReads read)
    {
        if (!IsWanted(step))
        {
            return;
        }

        long bytes = 0;
        foreach ((ObjectId original, ObjectId duplicate, (long offset, long length)) in search.Compare(read))
        {
            if (!state.Holds(duplicate.Hash))
            {
                break; // a split has given it to another PG
            }

            if (length % Block != 0)
            {
                // Both end within their last block. The store shares such a block only with an object that lacks it.
                store.Transaction.Truncate(state.Collection, duplicate, offset);
            }

            store.Transaction.CloneRange(state.Collection, original, duplicate, offset, length, offset);
            bytes += length;
        }

        if (bytes > 0)
        {
            store.SubmitMeta();
            host.Reached(RarePath.BlocksReshared);
            host.Counters.ResharedBytes += bytes;
        }

        End(step);
    }

    private void End(Step step)
    {
        if (_current is ({ } entry, { IsOver: true } search))
        {
            Unshared.OnCompared(entry, search.IsComplete);
            _current = null;
        }

        host.Finish(step);
        ScheduleStep();
    }
}
