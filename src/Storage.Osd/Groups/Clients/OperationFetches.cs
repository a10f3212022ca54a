using System.Buffers.Binary;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Fetches what a client's operation will read before it runs, so that it waits alone and not the whole OSD. An
/// operation runs without a break, and nothing here is a promise: it is judged anew after its wait.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="snapshots">Tells which clones an object has.</param>
internal sealed class OperationFetches(IGroupEnvironment host, GroupState state, SnapshotClones snapshots)
{
    private const int MostListed = 4096;
    private const int MostMeasured = 256;

    /// <summary>Starts to fetch what an operation lacks.</summary>
    /// <param name="operation">The operation.</param>
    /// <param name="retry">Called when the fetches have ended, with the operation and its object. If the operation
    /// waits in a queue, it may have ended by then, and its memory may serve another one.</param>
    /// <returns>True if the operation has to wait.</returns>
    public bool TryBegin(ClientOperation operation, Action<ClientOperation, ObjectId> retry)
    {
        if (operation.FetchRounds >= FetchWait.MostRounds)
        {
            return false;
        }

        OperationWait wait = host.Pools.IdleWait;
        Fetch(operation, wait);
        if (!wait.IsPending)
        {
            return false;
        }

        host.Reached(RarePath.OperationWaitedForFetch);
        host.Pools.TakeIdleWait().Begin(operation, retry);
        host.Counters.FetchingOperations += operation.FetchRounds == 0 && !operation.IsMover ? 1 : 0;
        operation.FetchRounds++;
        return true;
    }

    /// <summary>Starts to fetch for an operation that is queued behind others, so that their fetches overlap.</summary>
    public void ReadAhead(ClientOperation operation) => Fetch(operation, FetchWait.None);

    private void Fetch(ClientOperation operation, FetchWait wait)
    {
        IMetadataFetcher fetcher = host.Store.Fetcher;
        ObjectId id = operation.Object;
        if (!operation.IsWrite && operation.ReadSnapshot != ObjectId.NoSnapshot && TryFetchAttributes(id, wait))
        {
            id = snapshots.Resolve(operation);
        }

        long before = fetcher.Fetches;
        int listingCost = 0;
        var reader = new WireReader(operation.Steps);
        for (int i = 0; i < operation.StepCount && fetcher.Fetches - before < MetadataFetching.MostPerRound; i++)
        {
            OperationStep step = OperationStep.Decode(ref reader);
            int cost = OperationLimits.ListingCostOf(step.Code);
            if (cost == 0)
            {
                FetchStep(fetcher, id, in step, wait);
            }
            else if (!operation.IsWrite && (listingCost += cost) <= OperationLimits.MostListingCost)
            {
                FetchListing(fetcher, id, in step, wait);
            }
        }

        if (operation.IsWrite && !operation.Snapshots.IsEmpty && TryFetchAttributes(id, wait))
        {
            FetchForClone(fetcher, operation, wait);
        }
    }

    /// <returns>True if the attributes can be looked at now, to see what else is needed.</returns>
    private bool TryFetchAttributes(ObjectId id, FetchWait wait)
    {
        long before = host.Store.Fetcher.Fetches;
        host.Store.Fetcher.FetchAttributes(state.Collection, id, wait);
        return !wait.IsPending && host.Store.Fetcher.Fetches == before && !ReferenceEquals(wait, FetchWait.None);
    }

    private void FetchStep(IMetadataFetcher fetcher, ObjectId id, in OperationStep step, FetchWait wait)
    {
        CollectionId collection = state.Collection;
        switch (step.Code)
        {
            case OperationCode.Read
            or OperationCode.Write
            or OperationCode.Zero
            or OperationCode.Fill when state.Layout is { } layout:
                FetchRows(fetcher, layout, id, in step, wait);
                break;
            case OperationCode.Read:
                fetcher.FetchObject(collection, id, step.Offset, step.Length, DataUse.Read, wait);
                break;
            case OperationCode.Write or OperationCode.Zero or OperationCode.Fill:
                fetcher.FetchObject(collection, id, step.Offset, step.Length, DataUse.Change, wait);
                UsageFetches.FetchForWrite(host.Store, collection, id, step.Offset, step.Length, wait);
                break;
            case OperationCode.Truncate:
                fetcher.FetchObject(collection, id, step.Offset, long.MaxValue, DataUse.Change, wait);
                break;
            case OperationCode.WriteFull or OperationCode.Remove:
                fetcher.FetchWhole(collection, id, DataUse.Change, wait);
                break;
            case OperationCode.Append when TryFetchAttributes(id, wait):
                host.Store.TryStat(collection, id, out long size);
                fetcher.FetchObject(collection, id, size, step.Length, DataUse.Change, wait);
                break;
            case OperationCode.KeepClone:
                fetcher.FetchWhole(collection, id, DataUse.Share, wait);
                fetcher.FetchForOmapChange(collection, SnapshotIndex.Object, wait);
                break;
            case OperationCode.SwapTierRecord when TryFetchAttributes(id, wait):
                FetchForSwap(fetcher, id, RecordSwap.Decode(step.Value), wait);
                break;
            case OperationCode.Rollback:
                fetcher.FetchWhole(collection, id, DataUse.Change, wait);
                FetchClone(fetcher, id, (ulong)step.Offset, DataUse.Share, wait);
                break;
            case OperationCode.GetOmap or OperationCode.CompareOmap:
                fetcher.FetchOmap(collection, id, step.Key, 0, wait);
                break;
            case OperationCode.AddToOmap:
                fetcher.FetchOmap(collection, id, step.Key, 0, wait);
                fetcher.FetchForOmapChange(collection, id, wait);
                break;
            case OperationCode.AssertNoOmap:
                fetcher.FetchOmap(collection, id, step.Key, 1, wait);
                break;
            case OperationCode.SetOmap or OperationCode.RemoveOmap:
                fetcher.FetchForOmapChange(collection, id, wait);
                break;
            case OperationCode.RemoveOmapRange:
                fetcher.FetchForOmapChange(collection, id, wait);
                fetcher.FetchOmap(collection, id, step.Key, MetadataFetching.OmapEntriesAhead, wait);
                break;
            default:
                fetcher.FetchAttributes(collection, id, wait);
                break;
        }
    }

    private void FetchForSwap(IMetadataFetcher fetcher, ObjectId id, RecordSwap? swap, FetchWait wait)
    {
        if (swap?.Next.Generation != swap?.Expected.Generation)
        {
            fetcher.FetchWhole(state.Collection, id, DataUse.Change, wait);
            foreach (SnapClone clone in snapshots.Peek(id).ToSet().Clones)
            {
                fetcher.FetchWhole(state.Collection, id.WithSnapshot(clone.Id), DataUse.Change, wait);
            }
        }
    }

    private void FetchRows(
        IMetadataFetcher fetcher,
        StripeLayout layout,
        ObjectId id,
        in OperationStep step,
        FetchWait wait
    )
    {
        long from = Math.Clamp(step.Offset, 0, StripeLayout.LargestObjectBytes);
        long to = from + Math.Clamp(step.Length, 0, StripeLayout.LargestObjectBytes - from);
        RowRange rows = layout.RowsOf(
            state.Info.Shard,
            (int)(from / StripeLayout.BlockBytes),
            StripeLayout.BlocksOf(to)
        );
        DataUse use = step.Code == OperationCode.Read ? DataUse.Read : DataUse.Share; // with its undo object
        fetcher.FetchObject(state.Collection, id, rows.Offset, rows.Bytes, use, wait);
        if (step.Code != OperationCode.Read)
        {
            UsageFetches.FetchForCodedWrite(state, id, from, to - from, wait);
        }
    }

    private void FetchListing(IMetadataFetcher fetcher, ObjectId id, in OperationStep step, FetchWait wait)
    {
        CollectionId collection = state.Collection;
        int limit = (int)Math.Clamp(step.Length, 1, MostListed) + 1;
        switch (step.Code)
        {
            case OperationCode.ListOmap:
                ReadOnlySpan<byte> from = step.Key.SequenceCompareTo(step.Value) < 0 ? step.Value : step.Key;
                fetcher.FetchOmap(collection, id, from, limit, wait);
                break;
            case OperationCode.ListExtents:
                fetcher.FetchObject(collection, id, step.Offset, step.Length, DataUse.Read, wait);
                break;
            case OperationCode.ListChanges when step.Key.Length == sizeof(ulong):
                fetcher.FetchWhole(collection, id, DataUse.Read, wait);
                ObjectId head = id.WithSnapshot(ObjectId.NoSnapshot);
                FetchClone(fetcher, head, BinaryPrimitives.ReadUInt64LittleEndian(step.Key), DataUse.Read, wait);
                break;
            case OperationCode.ListObjects when state.HasSnapSets: // it looks for tombstones
                limit = Math.Min(limit, OperationLimits.MostListedObjects(readsAttributes: true) + 1);
                host.Store.FetchListedObjects(collection, CursorOf(in step), limit, null, wait);
                break;
            case OperationCode.ListStored when (step.Offset & VolumeSums.Flag) != 0:
                VolumeRange volumes = VolumeRange.Decode(step.Value) ?? default;
                Span<byte> first = stackalloc byte[sizeof(ulong)];
                BinaryPrimitives.WriteUInt64BigEndian(first, volumes.First);
                limit = volumes.First == volumes.Last ? UsageTable.FirstBatch : limit;
                fetcher.FetchOmap(collection, UsageTable.Current, first, limit, wait);
                break;
            case OperationCode.ListStored when (step.Offset & OperationStep.MeasuresStored) != 0:
                limit = Math.Min(limit, MostMeasured);
                host.Store.FetchListedObjects(collection, CursorOf(in step), limit, DataUse.Read, wait);
                break;
            case OperationCode.ListStored when (step.Offset & OperationStep.KnowsStubs) != 0:
                limit = Math.Min(limit, OperationLimits.MostListedObjects(readsAttributes: true) + 1);
                host.Store.FetchListedObjects(collection, CursorOf(in step), limit, null, wait);
                break;
            case OperationCode.ListObjects or OperationCode.ListStored:
                limit = Math.Min(limit, OperationLimits.MostListedObjects(readsAttributes: false) + 1);
                fetcher.FetchListing(collection, CursorOf(in step), limit, wait);
                break;
            default:
                break;
        }
    }

    private static ObjectId? CursorOf(in OperationStep step) =>
        step.Key.IsEmpty ? null : MetadataReads.ReadCursor(step.Key);

    /// <summary>Fetches the object that shows a snapshot, once the live object says which one that is.</summary>
    private void FetchClone(IMetadataFetcher fetcher, ObjectId head, ulong snapshot, DataUse use, FetchWait wait)
    {
        if (TryFetchAttributes(head, wait) && snapshots.Peek(head).ToSet().Resolve(snapshot) is not 0 and ulong shown)
        {
            fetcher.FetchWhole(state.Collection, head.WithSnapshot(shown), use, wait);
        }
    }

    /// <summary>The first write after a snapshot clones all of the object.</summary>
    private void FetchForClone(IMetadataFetcher fetcher, ClientOperation operation, FetchWait wait)
    {
        ObjectId id = operation.Object;
        ulong cloned = snapshots.Peek(id).Sequence;
        for (ReadOnlySpan<byte> list = operation.Snapshots; list.Length >= sizeof(ulong); list = list[sizeof(ulong)..])
        {
            ulong snapshot = BinaryPrimitives.ReadUInt64LittleEndian(list);
            if (snapshot <= cloned || snapshot > state.Pool.SnapshotSequence)
            {
                return;
            }

            if (!state.Pool.RemovedSnapshots.Contains(snapshot))
            {
                fetcher.FetchWhole(state.Collection, id, DataUse.Share, wait);
                fetcher.FetchOmap(state.Collection, id, default, MetadataFetching.OmapEntriesAhead, wait);
                fetcher.FetchAttributes(state.Collection, id.WithSnapshot(snapshot), wait);
                fetcher.FetchForOmapChange(state.Collection, SnapshotIndex.Object, wait);
                UsageFetches.FetchForClone(host.Store, state.Collection, id, wait);
                return;
            }
        }
    }
}
