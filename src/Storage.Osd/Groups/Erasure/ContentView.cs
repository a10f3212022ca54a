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
            next = Math.Min(end, (long)map.EndOfRun((int)(at / BlockBytes)) * BlockBytes);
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
        BlockMap map = BlockMap.OrNone(host.Store, collection, id);
        BlockMap next = BlockMap.OrNone(host.Store, collection, newer);
        long limit = (long)map.Blocks * BlockBytes,
            bytes = 0,
            own = 0;
        int end = length <= 0 ? 0 : StripeLayout.BlocksOf(length > limit - offset ? limit : offset + length);
        for (var runs = new CommonRuns(map, next, (int)(Math.Min(offset, limit) / BlockBytes), end); runs.MoveNext(); )
        {
            ulong tag = map.TagOf(runs.First);
            bytes += tag == BlockMap.Hole ? 0 : runs.Bytes;
            own += tag == BlockMap.Hole || tag == next.TagOf(runs.First) ? 0 : runs.Bytes;
        }

        return new StoredSize(bytes, own);
    }

    public void LocateBlocks(CollectionId collection, ObjectId id, long firstBlock, Span<BlockPlace> places) =>
        throw NoData();

    public void ListChanges(CollectionId collection, ObjectId id, ObjectId older, List<DataExtent> changes)
    {
        changes.Clear();
        if (
            !BlockMap.TryOf(host.Store, collection, id, out BlockMap map)
            || !BlockMap.TryOf(host.Store, collection, older, out BlockMap before)
        )
        {
            changes.Add(new DataExtent(0, StripeLayout.LargestObjectBytes));
            return;
        }

        for (var runs = new CommonRuns(map, before, 0, Math.Max(map.Blocks, before.Blocks)); runs.MoveNext(); )
        {
            if (map.TagOf(runs.First) != before.TagOf(runs.First))
            {
                BlockMap.AddExtent(changes, (long)runs.First * BlockBytes, runs.Bytes);
            }
        }
    }

    /// <summary>Holes and blocks shared with the newest clone count; no single shard grows by more.</summary>
    public SpaceUse GetGrowth(CollectionId collection, ObjectId id, long offset, long length)
    {
        host.Store.TryGetAttribute(collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> set);
        bool isCloned = SnapSet.TryPeekNewestClone(set.Span, out ulong newest) && newest != 0;
        BlockMap map = BlockMap.OrNone(host.Store, collection, id);
        BlockMap clone = BlockMap.OrNone(host.Store, collection, isCloned ? id.WithSnapshot(newest) : null);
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

    // Goes through the ranges of blocks in which neither of two maps changes its tag.
    private ref struct CommonRuns(BlockMap one, BlockMap other, int first, int end)
    {
        private readonly BlockMap _one = one;
        private readonly BlockMap _other = other;
        private int _next = first;
        private int _oneEnd;
        private int _otherEnd;

        public int First { get; private set; }

        public readonly long Bytes => (long)(_next - First) * BlockBytes;

        public bool MoveNext()
        {
            First = _next;
            _oneEnd = _oneEnd > First ? _oneEnd : _one.EndOfRun(First);
            _otherEnd = _otherEnd > First ? _otherEnd : _other.EndOfRun(First);
            _next = Math.Min(end, Math.Min(_oneEnd, _otherEnd));
            return First < end;
        }
    }
}
