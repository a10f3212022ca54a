using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Fetches what <see cref="UsageCounters"/> reads for a write that makes a volume grow.</summary>
internal static class UsageFetches
{
    /// <summary>Follows the fetch of the write's own range, and does nothing until that range is in memory.</summary>
    public static void FetchForWrite(
        IObjectStore store,
        CollectionId collection,
        ObjectId id,
        long offset,
        long length,
        FetchWait wait
    )
    {
        if (
            wait.IsPending
            || ReferenceEquals(wait, FetchWait.None)
            || offset is < 0 or > StoreLimits.LargestObject
            || length is < 1 or > BufferPool.LargestBuffer
            || !id.Name.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal)
            || store.GetGrowth(collection, id, offset, length).DataBytes == 0
            || !VolumeObjects.TryParseData(id.Name, out ulong volume)
        )
        {
            return;
        }

        store.Fetcher.FetchForOmapChange(collection, UsageTable.Current, wait);
        FetchCounter(store, collection, volume, ObjectId.NoSnapshot, wait);
        store.TryGetAttribute(collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> set);
        if (SnapSet.TryPeekNewestClone(set.Span, out ulong clone) && clone != 0)
        {
            store.Fetcher.FetchObject(collection, id.WithSnapshot(clone), offset, length, DataUse.Read, wait);
            FetchCounter(store, collection, volume, clone, wait);
        }
    }

    /// <summary>In an erasure-coded PG: follows the fetch of an object whose <see cref="BlockMap"/> changes, and does
    /// nothing until that object is in memory.</summary>
    public static void FetchForMap(IObjectStore store, CollectionId collection, ObjectId id, FetchWait wait)
    {
        if (
            wait.IsPending
            || ReferenceEquals(wait, FetchWait.None)
            || !VolumeObjects.TryParseData(id.Name, out ulong volume)
        )
        {
            return;
        }

        store.Fetcher.FetchForOmapChange(collection, UsageTable.Current, wait);
        FetchCounter(store, collection, volume, ObjectId.NoSnapshot, wait);
        store.TryGetAttribute(collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> set);
        if (SnapSet.TryPeekNewestClone(set.Span, out ulong clone) && clone != 0)
        {
            store.Fetcher.FetchAttributes(collection, id.WithSnapshot(clone), wait);
            FetchCounter(store, collection, volume, clone, wait);
        }
    }

    /// <summary>In an erasure-coded PG, on the primary, which has not made the new map yet: the same for a range that a
    /// client writes, unless the write only replaces blocks of the live object's own.</summary>
    public static void FetchForCodedWrite(GroupState state, ObjectId id, long offset, long length, FetchWait wait)
    {
        if (
            !wait.IsPending
            && !ReferenceEquals(wait, FetchWait.None)
            && id.Name.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal)
            && state.Content.GetGrowth(state.Collection, id, offset, length).DataBytes > 0
        )
        {
            FetchForMap(state.Content, state.Collection, id, wait);
        }
    }

    /// <summary>A new clone is measured against the one before it.</summary>
    public static void FetchForClone(IObjectStore store, CollectionId collection, ObjectId id, FetchWait wait)
    {
        if (
            !wait.IsPending
            && !ReferenceEquals(wait, FetchWait.None)
            && id.Name.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal)
            && store.TryGetAttribute(collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> set)
            && SnapSet.TryPeekNewestClone(set.Span, out ulong clone)
            && clone != 0
        )
        {
            store.Fetcher.FetchWhole(collection, id.WithSnapshot(clone), DataUse.Read, wait);
        }
    }

    private static void FetchCounter(
        IObjectStore store,
        CollectionId collection,
        ulong volume,
        ulong clone,
        FetchWait wait
    )
    {
        Span<byte> key = stackalloc byte[2 * sizeof(ulong)];
        UsageTable.WriteKey(key, volume, clone);
        store.Fetcher.FetchOmap(collection, UsageTable.Current, key, 0, wait);
    }
}
