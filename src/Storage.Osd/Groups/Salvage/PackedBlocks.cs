using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Carries the disk blocks of compressed pieces in the messages that mend an object. Such a block has the
/// highest bit set in its number, so that no late answer can pass for the object's content.</summary>
internal static class PackedBlocks
{
    private const uint Mark = 1u << 31;

    /// <summary>Whether blocks that were found are such.</summary>
    public static bool Are(List<(uint Block, BufferSegment Data)> found) => found.Exists(one => one.Block >= Mark);

    /// <summary>Reads those in which some blocks of an object lie.</summary>
    /// <param name="store">This OSD's.</param>
    /// <param name="collection">The PG's.</param>
    /// <param name="id">The object.</param>
    /// <param name="blocks">Numbers of its blocks.</param>
    /// <param name="done">Gets the data for the time of its call.</param>
    public static async Task ReadAsync(
        IObjectStore store,
        CollectionId collection,
        ObjectId id,
        List<uint> blocks,
        Action<List<(uint Block, BufferSegment Data)>> done
    )
    {
        List<PackedBlock> packed = store is ICompressingStore compressing
            ? await compressing.ReadPackedAsync(collection, id, blocks)
            : [];
        PageBuffer buffer = BufferPool.Shared.Rent(Math.Max(1, packed.Count) * StoreLimits.BlockSize);
        List<(uint, BufferSegment)> found = [];
        foreach ((uint block, ReadOnlyMemory<byte> content) in packed)
        {
            BufferSegment data = buffer.Slice(found.Count * StoreLimits.BlockSize, StoreLimits.BlockSize);
            content.Span.CopyTo(data.Span);
            found.Add((block | Mark, data));
        }

        done(found);
        buffer.Release();
    }

    /// <summary>Mends an object's pieces with those that fit. The data is needed only for the time of the call.
    /// </summary>
    /// <param name="store">This OSD's.</param>
    /// <param name="collection">The PG's.</param>
    /// <param name="id">The object.</param>
    /// <param name="found">What another copy has sent.</param>
    /// <param name="done">Gets the number of blocks that were mended.</param>
    public static async Task MendAsync(
        IObjectStore store,
        CollectionId collection,
        ObjectId id,
        List<(uint Block, BufferSegment Data)> found,
        Action<int> done
    )
    {
        List<PackedBlock> offered = found.ConvertAll(one => new PackedBlock(
            one.Block & ~Mark,
            one.Data.Span.ToArray()
        ));
        done(store is ICompressingStore compressing ? await compressing.MendPackedAsync(collection, id, offered) : 0);
    }
}
