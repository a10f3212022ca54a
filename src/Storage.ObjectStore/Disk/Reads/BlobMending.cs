using Storage.Cluster;
using Storage.Coding;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// One bad unit makes all blocks of a blob unreadable. But copies of an object have mostly the same blobs, and each
/// unit has a checksum, so the sound units of several bad blobs make a whole one. Loop only.
/// </summary>
/// <param name="device">The data device.</param>
/// <param name="super">Says where a unit is.</param>
/// <param name="objects">Has the block maps.</param>
/// <param name="unpacker">Decompresses a guess.</param>
/// <param name="pool">Memory for the units.</param>
/// <param name="periods">Keeps units that are freed meanwhile from being given out again.</param>
/// <param name="health">Ends it all.</param>
/// <param name="periodOver">Called when all reads that began before a moment have ended.</param>
internal sealed class BlobMending(
    IBlockDevice device,
    Superblock super,
    OnodeCache objects,
    BlobUnpacker unpacker,
    BufferPool pool,
    ReadPeriods periods,
    StoreHealth health,
    Action periodOver
)
{
    private const int BlockSize = StoreLimits.BlockSize;

    /// <inheritdoc cref="ICompressingStore.ReadPackedAsync"/>
    public async Task<List<PackedBlock>> ReadAsync(CollectionId collection, ObjectId id, IEnumerable<uint> blocks)
    {
        List<PackedBlock> sound = [];
        await VisitUnitsAsync(collection, id, blocks, async (block, unit, checksum) =>
        {
            if (await ReadUnitAsync(unit) is { } content && Crc32C.Compute(content) == checksum)
            {
                sound.Add(new PackedBlock(block, content));
            }
        });
        return sound;
    }

    /// <inheritdoc cref="ICompressingStore.MendPackedAsync"/>
    public async Task<int> MendAsync(CollectionId collection, ObjectId id, IReadOnlyList<PackedBlock> offered)
    {
        ILookup<uint, ReadOnlyMemory<byte>> byChecksum = offered
            .Where(one => one.Content.Length == BlockSize)
            .ToLookup(one => Crc32C.Compute(one.Content.Span), one => one.Content);
        int mended = 0;
        await VisitUnitsAsync(collection, id, offered.Select(one => one.Block), async (_, unit, checksum) =>
        {
            if (
                byChecksum.Contains(checksum)
                && (await ReadUnitAsync(unit) is not { } own || Crc32C.Compute(own) != checksum)
                && health.IsRunning
            )
            {
                mended += await WriteUnitAsync(unit, byChecksum[checksum].First()) ? 1 : 0;
            }
        });
        return mended;
    }

    /// <inheritdoc cref="ICompressingStore.GuessPackedAsync"/>
    public async Task<byte[]?> GuessAsync(CollectionId collection, ObjectId id, uint block)
    {
        int index = (int)(block % Chunk.Blocks);
        if (
            ChunkOf(collection, id, block) is not { } chunk
            || chunk.OverlayAt(index) is not null
            || !chunk.IsInBlob(index)
        )
        {
            return null;
        }

        (Blob blob, int first, _) = chunk.Blobs![chunk.FindBlob(index)];
        byte[] stored = new byte[blob.Units * BlockSize];
        await VisitUnitsAsync(collection, id, [block], async (_, unit, checksum) =>
        {
            if (await ReadUnitAsync(unit) is { } content)
            {
                FlipOneBit(content, Crc32C.Compute(content) ^ checksum);
                content.CopyTo(stored, (unit - blob.Unit) * BlockSize);
            }
        });
        return health.IsRunning && unpacker.TryUnpack(blob, stored, out ReadOnlySpan<byte> plain)
            ? plain.Slice((index - first) * BlockSize, BlockSize).ToArray()
            : null;
    }

    // A flipped bit changes a CRC by a value that depends only on the bit's distance from the end.
    private static void FlipOneBit(Span<byte> bytes, uint difference)
    {
        const uint Polynomial = 0x82F63B78;
        uint change = Polynomial;
        for (int bit = (bytes.Length * 8) - 1; bit >= 0 && difference != 0; bit--)
        {
            if (change == difference)
            {
                bytes[bit / 8] ^= (byte)(1 << (bit % 8));
                return;
            }

            change = (change >> 1) ^ ((change & 1) * Polynomial);
        }
    }

    private Chunk? ChunkOf(CollectionId collection, ObjectId id, uint block) =>
        objects.Find(collection, id) is { } onode && (long)block * BlockSize < onode.Size
            ? objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: false)
            : null;

    private async Task VisitUnitsAsync(
        CollectionId collection,
        ObjectId id,
        IEnumerable<uint> blocks,
        Func<uint, long, uint, Task> visit
    )
    {
        (uint Block, Blob Blob)[] blobs =
        [
            .. blocks
                .SelectMany(block => BlobsOf(collection, id, block), (block, blob) => (block, blob))
                .DistinctBy(one => one.blob.Unit),
        ];
        long period = periods.Begin();
        foreach ((uint block, Blob blob) in blobs)
        {
            for (int i = 0; i < blob.Units && health.IsRunning; i++)
            {
                await visit(block, blob.Unit + i, blob.Checksums[i]);
            }
        }

        if (periods.End(period) && health.IsRunning)
        {
            periodOver();
        }
    }

    // A block of which a part was written lately takes the rest from its blob.
    private List<Blob> BlobsOf(CollectionId collection, ObjectId id, uint block)
    {
        int index = (int)(block % Chunk.Blocks);
        if (ChunkOf(collection, id, block) is not { } chunk)
        {
            return [];
        }

        return chunk.OverlayAt(index) is { } overlay
                ? [.. overlay.Pieces.ToArray().Select(piece => piece.Blob).OfType<Blob>()]
            : chunk.IsInBlob(index) ? [chunk.Blobs![chunk.FindBlob(index)].Blob]
            : [];
    }

    /// <returns>Null if the disk refuses.</returns>
    private async Task<byte[]?> ReadUnitAsync(long unit)
    {
        PageBuffer page = pool.Rent(BlockSize);
        var io = new AwaitableCompletion();
        device.Read(super.UnitOffset(unit), page.Slice(0, BlockSize), io);
        byte[]? content = await io.Task == BlockSize ? page.Span[..BlockSize].ToArray() : null;
        page.Release();
        return content;
    }

    // A write that fails or is torn leaves the unit as bad as it was.
    private async Task<bool> WriteUnitAsync(long unit, ReadOnlyMemory<byte> content)
    {
        PageBuffer page = pool.Rent(BlockSize);
        content.Span.CopyTo(page.Span);
        var io = new AwaitableCompletion();
        device.Write(super.UnitOffset(unit), page.Slice(0, BlockSize), durable: true, io);
        page.Release();
        return await io.Task == BlockSize;
    }
}
