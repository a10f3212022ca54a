using Storage.Cluster;
using Storage.Coding;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Blocks that cannot be read get their bytes back from elsewhere. Loop only.</summary>
internal sealed class BlockMending(OnodeCache objects)
{
    private const int BlockSize = StoreLimits.BlockSize;

    /// <inheritdoc cref="IObjectStore.TryMend"/>
    public bool TryMend(
        CollectionId collection,
        ObjectId id,
        long offset,
        BufferSegment content,
        long unknownFrom,
        long unknownTo,
        Transaction transaction
    )
    {
        ArgumentOutOfRangeException.ThrowIfNotEqual(offset % BlockSize, 0);
        ArgumentOutOfRangeException.ThrowIfNotEqual(content.Length, BlockSize);
        if (FindBlock(collection, id, offset, out long size, out int index) is not { } chunk)
        {
            return false;
        }

        uint checksum = Crc32C.Compute(content.Span);
        bool fits = false;
        if (chunk.OverlayAt(index) is { } overlay)
        {
            foreach (ref readonly Piece piece in overlay.Pieces)
            {
                bool known = IsKnown(piece.Start, piece.Length);
                if (
                    known
                        ? piece.Kind is PieceKind.Disk or PieceKind.Blob
                        : piece.Kind == PieceKind.Disk && piece.Checksum == checksum
                )
                {
                    transaction.Write(
                        collection,
                        id,
                        offset + piece.Start,
                        content.Slice(known ? piece.Start : piece.Source, piece.Length)
                    );
                    fits = true;
                }
            }
        }
        else if (
            IsKnown(0, BlockSize)
                ? BlockMaps.HasBlock(chunk, index)
                : chunk.Units.Has(index) && chunk.Checksums[index] == checksum
        )
        {
            transaction.Write(collection, id, offset, content);
            fits = true;
        }

        if (fits && offset + BlockSize > size)
        {
            transaction.Truncate(collection, id, size);
        }

        return fits;

        bool IsKnown(int start, int length) =>
            unknownFrom >= unknownTo || offset + start >= unknownTo || offset + start + length <= unknownFrom;
    }

    private Chunk? FindBlock(CollectionId collection, ObjectId id, long offset, out long size, out int index)
    {
        long block = offset / BlockSize;
        index = (int)(block % Chunk.Blocks);
        size = 0;
        if (objects.Find(collection, id) is not { } onode || offset < 0 || offset >= onode.Size)
        {
            return null;
        }

        size = onode.Size;
        return objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: false);
    }
}
