using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>The store of an erasure-coded PG as clients know its objects: sizes, holes and shared blocks are those of
/// whole objects (<see cref="BlockMap"/>), not of this member's shard. It has metadata only.</summary>
/// <param name="host">For the store.</param>
internal sealed class ContentView(IGroupEnvironment host) : IObjectStore
{
    private const int BlockBytes = StripeLayout.BlockBytes;

    public event Action<Exception>? Failed
    {
        add => host.Store.Failed += value;
        remove => host.Store.Failed -= value;
    }

    public StoreUsage Usage => host.Store.Usage;

    public IMetadataFetcher Fetcher => host.Store.Fetcher;

    public bool TryStat(CollectionId collection, ObjectId id, out long size)
    {
        size = BlockMap.Of(host.Store, collection, id).Size;
        return size > 0 || host.Store.TryStat(collection, id, out _);
    }

    public void ListExtents(CollectionId collection, ObjectId id, long offset, long length, List<DataExtent> extents)
    {
        extents.Clear();
        BlockMap map = BlockMap.Of(host.Store, collection, id);
        long end = length > map.Size - offset ? map.Size : offset + length;
        for (long at = offset, next; at < end; at = next)
        {
            next = Math.Min(end, ((at / BlockBytes) + 1) * BlockBytes);
            if (map.HasData((int)(at / BlockBytes)))
            {
                BlockMap.AddExtent(extents, at, next - at);
            }
        }
    }

    public StoredSize Measure(
        CollectionId collection,
        ObjectId id,
        ObjectId? newer,
        long offset = 0,
        long length = long.MaxValue
    )
    {
        BlockMap map = BlockMap.Of(host.Store, collection, id);
        BlockMap next = BlockMap.Of(host.Store, collection, newer);
        long limit = (long)map.Blocks * BlockBytes,
            bytes = 0,
            own = 0;
        int end = length <= 0 ? 0 : StripeLayout.BlocksOf(length > limit - offset ? limit : offset + length);
        for (int block = (int)(Math.Min(offset, limit) / BlockBytes); block < end; block++)
        {
            ulong tag = map.TagOf(block);
            bytes += tag == BlockMap.Hole ? 0 : BlockBytes;
            own += tag == BlockMap.Hole || tag == next.TagOf(block) ? 0 : BlockBytes;
        }

        return new StoredSize(bytes, own);
    }

    public void ListChanges(CollectionId collection, ObjectId id, ObjectId older, List<DataExtent> changes)
    {
        changes.Clear();
        BlockMap map = BlockMap.Of(host.Store, collection, id);
        BlockMap before = BlockMap.Of(host.Store, collection, older);
        for (int block = 0; block < Math.Max(map.Blocks, before.Blocks); block++)
        {
            if (map.TagOf(block) != before.TagOf(block))
            {
                BlockMap.AddExtent(changes, (long)block * BlockBytes, BlockBytes);
            }
        }
    }

    /// <summary>Holes and blocks shared with the newest clone count; no single shard grows by more.</summary>
    public SpaceUse GetGrowth(CollectionId collection, ObjectId id, long offset, long length)
    {
        host.Store.TryGetAttribute(collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> set);
        bool isCloned = SnapSet.TryPeekNewestClone(set.Span, out ulong newest) && newest != 0;
        BlockMap map = BlockMap.Of(host.Store, collection, id);
        BlockMap clone = BlockMap.Of(host.Store, collection, isCloned ? id.WithSnapshot(newest) : null);
        long bytes = 0;
        for (int block = (int)(offset / BlockBytes); block < StripeLayout.BlocksOf(offset + length); block++)
        {
            bytes += !map.HasData(block) || map.TagOf(block) == clone.TagOf(block) ? BlockBytes : 0;
        }

        return new SpaceUse(bytes, bytes);
    }

    public SpaceUse GetUse(CollectionId collection) => host.Store.GetUse(collection);

    public IReadOnlyList<CollectionId> ListCollections() => host.Store.ListCollections();

    public bool TryGetAttribute(CollectionId collection, ObjectId id, string name, out ReadOnlyMemory<byte> value) =>
        host.Store.TryGetAttribute(collection, id, name, out value);

    public IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> GetAttributes(
        CollectionId collection,
        ObjectId id
    ) => host.Store.GetAttributes(collection, id);

    public bool TryGetOmap(
        CollectionId collection,
        ObjectId id,
        ReadOnlySpan<byte> key,
        out ReadOnlyMemory<byte> value
    ) => host.Store.TryGetOmap(collection, id, key, out value);

    public bool ListOmap(
        CollectionId collection,
        ObjectId id,
        ReadOnlySpan<byte> from,
        int limit,
        List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> entries
    ) => host.Store.ListOmap(collection, id, from, limit, entries);

    public bool ListObjects(CollectionId collection, ObjectId? from, int limit, List<ObjectId> objects) =>
        host.Store.ListObjects(collection, from, limit, objects);

    public LogRange GetLog(CollectionId collection) => host.Store.GetLog(collection);

    public void ReadLog(CollectionId collection, List<ReadOnlyMemory<byte>> records) =>
        host.Store.ReadLog(collection, records);

    public void Submit(Transaction transaction, IStoreCompletion? completion, ulong token) => throw NoData();

    public void Read(
        CollectionId collection,
        ObjectId id,
        long offset,
        int length,
        IReadCompletion completion,
        ulong token
    ) => throw NoData();

    public bool TryMend(
        CollectionId collection,
        ObjectId id,
        long offset,
        BufferSegment content,
        long unknownFrom,
        long unknownTo,
        Transaction transaction
    ) => throw NoData();

    private static NotSupportedException NoData() => new("an object's data lies in shards on several OSDs");
}
