using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>The source of a whole copy: this OSD's disk. Versions share a block if it has one place there.</summary>
/// <param name="host">For the store.</param>
/// <param name="collection">The PG's.</param>
/// <param name="reads">Reads the data.</param>
/// <param name="id">The object.</param>
internal sealed class CopyTransfer(IGroupEnvironment host, CollectionId collection, StoreReads reads, ObjectId id)
    : ITransferSource
{
    private const int Block = StoreLimits.BlockSize;
    private const int ComparedAtOnce = 64;

    public ObjectId Object => id;

    public long Size => host.Store.TryStat(collection, id, out long size) ? size : 0;

    public bool ReadsOwnDisk => true;

    public void Fetch(ObjectId version, FetchWait wait) =>
        host.Store.Fetcher.FetchWhole(collection, version, DataUse.Read, wait);

    public IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> GetAttributes() =>
        host.Store.GetAttributes(collection, id);

    public List<DataExtent> ListData()
    {
        var extents = new List<DataExtent>();
        host.Store.ListExtents(collection, id, 0, Size, extents);
        return extents;
    }

    public List<DataExtent> ListShared(ObjectId other, List<DataExtent> within)
    {
        var shared = new List<DataExtent>();
        Span<BlockPlace> own = stackalloc BlockPlace[ComparedAtOnce];
        Span<BlockPlace> others = stackalloc BlockPlace[ComparedAtOnce];
        foreach ((long offset, long length) in within)
        {
            for (long at = offset, end = offset + length; at < end; )
            {
                int count = (int)Math.Min(ComparedAtOnce, (end - at + Block - 1) / Block);
                host.Store.LocateBlocks(collection, id, at / Block, own[..count]);
                host.Store.LocateBlocks(collection, other, at / Block, others[..count]);
                for (int i = 0; i < count; i++, at += Block)
                {
                    if (own[i].IsPlaced && own[i] == others[i])
                    {
                        BlockMap.AddExtent(shared, at, Math.Min(Block, end - at));
                    }
                }
            }
        }

        return shared;
    }

    public TouchedRange Translate(TouchedRange written) => written;

    public void Read(IReadOwner owner, int index, DataExtent extent, bool isUrgent) =>
        reads.Start(owner, index, id, extent.Offset, (int)extent.Length);
}
