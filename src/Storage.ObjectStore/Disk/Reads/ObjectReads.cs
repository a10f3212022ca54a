using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Reads of objects' data: finds the places of all blocks within the call, so that no later transaction shows. Loop
/// only.
/// </summary>
/// <param name="objects">Has the block maps.</param>
/// <param name="reader">Reads the disk.</param>
/// <param name="onLongRead">Told of each chunk that a long read touches.</param>
internal sealed class ObjectReads(OnodeCache objects, BlockReader reader, Action<Chunk> onLongRead)
{
    // A shorter read gains little from blocks that lie in order, and should not pay for looking.
    private const int LongReadBlocks = 16;
    private const int BlockSize = StoreLimits.BlockSize;

    /// <inheritdoc cref="IObjectStore.Read"/>
    public void Read(
        CollectionId collection,
        ObjectId id,
        long offset,
        int length,
        IReadCompletion completion,
        ulong token
    )
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        ArgumentOutOfRangeException.ThrowIfNegative(length);
        if (objects.Find(collection, id) is not { } onode)
        {
            completion.OnRead(token, ReadStatus.NotFound, default);
            return;
        }

        length = (int)Math.Min(length, onode.Size - offset);
        if (length <= 0)
        {
            completion.OnRead(token, ReadStatus.Ok, default);
            return;
        }

        BlockReader.Operation operation = reader.Begin(collection, id, onode.Size, offset, length, completion, token);
        long first = offset / BlockSize;
        int blocks = (int)((offset + length - 1) / BlockSize - first + 1);
        for (int i = 0; i < blocks; i++)
        {
            long block = first + i;
            Chunk? chunk = objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: false);
            int index = (int)(block % Chunk.Blocks);
            if (blocks >= LongReadBlocks && (i == 0 || index == 0) && chunk is not null)
            {
                onLongRead(chunk);
            }

            if (chunk?.OverlayAt(index) is { } overlay)
            {
                operation.AddPieces(i, overlay);
            }
            else if (chunk is null || !chunk.Units.Has(index))
            {
                if (chunk is not null && chunk.IsInBlob(index))
                {
                    operation.AddBlob(i, chunk, index);
                }
                else
                {
                    operation.AddHole(i);
                }
            }
            else
            {
                operation.AddUnit(i, chunk, index);
            }
        }

        operation.Go();
    }
}
