using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Keeps the counters of what volumes take in this copy of a PG. Every transaction of the copy passes here, so a
/// client's write, recovery, backfill, trimming and an undone log entry are all counted alike. In an erasure-coded PG
/// every member counts the bytes of whole objects, not those of its shard.
/// <para>
/// The effect of a single write is known beforehand, and the counters change in the write's own transaction. For any
/// other change the objects are measured before and after, and a second transaction brings the difference. The first
/// one marks the counters as invalid, and the second one takes that back. After a crash between them
/// <see cref="UsageRecount"/> counts the copy again.
/// </para>
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
internal sealed class UsageCounters(IPlacementGroupHost host, GroupState state)
{
    private const int BlockSize = StoreLimits.BlockSize;

    // What the transaction that is being submitted changes, with the objects as they were subtracted already.
    private readonly List<ObjectExtent> _extents = [];
    private UsageTally? _current;
    private UsageTally? _next;

    /// <summary>Which tables are kept.</summary>
    public UsageState State { get; private set; }

    public UsageTable Current => new(host.Store, state.Collection, UsageTable.Current);

    public UsageTable Next => new(host.Store, state.Collection, UsageTable.Next);

    public void Load() => State = UsageState.Read(host.Store, state.Collection);

    /// <summary>Takes another state, together with a transaction that must not be refused.</summary>
    public void Change(Transaction transaction, UsageState next)
    {
        State = next;
        next.Write(transaction, state.Collection);
    }

    /// <summary>Adds to a transaction what it does to the counters. <see cref="AfterSubmit"/> must follow.</summary>
    public void BeforeSubmit(Transaction transaction)
    {
        _extents.Clear(); // the store may have thrown at the last one
        if (State == default || (state.Layout is null ? TryFollowWrite(transaction) : TryFollowMap(transaction)))
        {
            return;
        }

        foreach (ObjectChange change in ObjectChange.Of(transaction, host.Store, state.Collection, state.Layout))
        {
            _extents.Add(change.ExtentIn(host.Store, state.Collection));
        }

        if (_extents.Count > 0)
        {
            (_current, _next) = (new(state.Content, state.Collection), new(state.Content, state.Collection));
            Measure(-1);
            default(UsageState).Write(transaction, state.Collection);
        }
    }

    /// <summary>The transaction was applied, or refused as a whole.</summary>
    public void AfterSubmit(bool wasApplied)
    {
        if (_extents.Count == 0)
        {
            return;
        }

        if (wasApplied)
        {
            Measure(1);
            Transaction transaction = host.Pools.TakeTransaction();
            _current!.AddTo(Current, transaction);
            _next!.AddTo(Next, transaction);
            State.Write(transaction, state.Collection);
            Submit(transaction, null);
        }

        _extents.Clear();
        (_current, _next) = (null, null);
    }

    /// <summary>Submits a transaction of the group's pool that changes only counters, and gives it back.</summary>
    public void Submit(Transaction transaction, IStoreCompletion? completion)
    {
        if (!host.Submit(completion, transaction, 0))
        {
            throw new StoreFullException($"pg {state.Id}: no room for the counters of volumes");
        }

        host.Pools.Return(transaction);
    }

    /// <summary>For the simulator and tests: compares the tables with a count of the objects.</summary>
    /// <returns>The first difference, or null.</returns>
    public string? FindWrongCount()
    {
        if (state.IsRemoved)
        {
            return null;
        }

        var ids = new List<ObjectId>();
        host.Store.ListObjects(state.Collection, null, int.MaxValue, ids);
        return (State.IsCounted ? Compare(Current, ids) : null)
            ?? (State.CountedTo is null ? null : Compare(Next, ids.FindAll(State.HasPassed)));
    }

    private string? Compare(UsageTable table, List<ObjectId> ids)
    {
        var tally = new UsageTally(state.Content, state.Collection);
        ids.ForEach(tally.Add);
        IReadOnlyList<VolumeSum> kept = table.List(VolumeRange.All, int.MaxValue).Sums;
        return kept.SequenceEqual(tally.Sums)
            ? null
            : $"the counters say [{string.Join(", ", kept.Except(tally.Sums))}], and the objects "
                + $"[{string.Join(", ", tally.Sums.Except(kept))}]";
    }

    private void Measure(int sign)
    {
        foreach (ObjectExtent extent in _extents)
        {
            if (State.IsCounted)
            {
                _current!.Add(extent, sign);
            }

            if (State.HasPassed(extent.Head))
            {
                _next!.Add(extent, sign);
            }
        }
    }

    // The data path: a transaction that changes no volume's data, or one range of one live object that exists. It
    // allocates nothing unless the volume grows.
    private bool TryFollowWrite(Transaction transaction)
    {
        ObjectId? id = null;
        (long Offset, long Length) range = default;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Destination is not null)
            {
                return false;
            }

            if (step.Object?.Name.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal) != true)
            {
                continue;
            }

            bool isWrite = step.Code == TransactionCode.Write && range.Length == 0;
            bool isNote = step.Code == TransactionCode.SetAttribute && step.Name != SnapSet.Attribute;
            if (!(isWrite || isNote) || (id ??= step.Object) != step.Object)
            {
                return false;
            }

            range = isWrite ? (step.Offset, step.Length) : range;
        }

        return id is null || TryFollowWrite(transaction, id, range.Offset, range.Length);
    }

    private bool TryFollowWrite(Transaction transaction, ObjectId id, long offset, long length)
    {
        IObjectStore store = host.Store;
        if (length == 0 || offset < 0 || offset > host.Options.LargestObjectBytes || id.Snapshot != ObjectId.NoSnapshot)
        {
            return false;
        }

        long growth = store.GetGrowth(state.Collection, id, offset, length).DataBytes;
        if (growth == 0 || !VolumeObjects.TryParseData(id.Name, out ulong volume))
        {
            return true;
        }

        store.TryGetAttribute(state.Collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> set);
        if (!store.TryStat(state.Collection, id, out _) || !SnapSet.TryPeekNewestClone(set.Span, out ulong clone))
        {
            return false;
        }

        // The write fills the holes of its range. The newest clone keeps the blocks that it shared with the object.
        long blocks = ((offset + length + BlockSize - 1) / BlockSize) - (offset / BlockSize);
        long holes = (blocks * BlockSize) - store.Measure(state.Collection, id, null, offset, length).Bytes;
        Add(transaction, id, new VolumeSum(volume, ObjectId.NoSnapshot, 0, holes));
        if (growth > holes && clone != 0)
        {
            StoredSize old = store.Measure(state.Collection, id.WithSnapshot(clone), id, offset, length);
            Add(transaction, id, new VolumeSum(volume, clone, 0, old.Bytes - old.OwnBytes));
        }

        return true;
    }

    // The same for a shard, where only a new block map changes the counters.
    private bool TryFollowMap(Transaction transaction)
    {
        IObjectStore store = host.Store;
        if (
            !BlockMapChange.IsSimple(transaction, out ObjectId? id, out ReadOnlySpan<byte> packed)
            || (id is not null && !store.TryStat(state.Collection, id, out _))
        )
        {
            return false;
        }

        if (packed.IsEmpty || !VolumeObjects.TryParseData(id!.Name, out ulong volume))
        {
            return true;
        }

        store.TryGetAttribute(state.Collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> set);
        if (!SnapSet.TryPeekNewestClone(set.Span, out ulong clone))
        {
            return false;
        }

        BlockMap before = BlockMap.OrNone(store, state.Collection, id);
        var after = new BlockMap(packed);
        long filled = (long)(after.CountData() - before.CountData()) * BlockSize;
        Add(transaction, id, new VolumeSum(volume, ObjectId.NoSnapshot, 0, filled));
        if (clone != 0)
        {
            BlockMap newest = BlockMap.OrNone(store, state.Collection, id.WithSnapshot(clone));
            Add(transaction, id, new VolumeSum(volume, clone, 0, BlockMapChange.UnsharedBytes(newest, before, after)));
        }

        return true;
    }

    private void Add(Transaction transaction, ObjectId head, in VolumeSum difference)
    {
        if (State.IsCounted)
        {
            Current.Add(transaction, in difference);
        }

        if (State.HasPassed(head))
        {
            Next.Add(transaction, in difference);
        }
    }
}
