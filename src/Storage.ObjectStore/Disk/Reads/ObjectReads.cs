using Storage.Cluster;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Reads of objects' data: memory for what is in an overlay, the disk for the rest. One that touches data on its way to
/// the disk waits until that is there. Loop only.
/// </summary>
/// <param name="objects">Has the block maps.</param>
/// <param name="inFlight">Knows what is on its way to the disk.</param>
/// <param name="reader">Reads the disk.</param>
/// <param name="onLongRead">Told of each chunk that a long read touches.</param>
internal sealed class ObjectReads(
    OnodeCache objects,
    UnitsInFlight inFlight,
    BlockReader reader,
    Action<Chunk> onLongRead
)
{
    // A shorter read gains little from blocks that lie in order, and should not pay for looking.
    private const int LongReadBlocks = 16;
    private const int BlockSize = StoreLimits.BlockSize;
    private readonly Queue<WaitingRead> _waiting = new();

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

        if (inFlight.Any && TouchesInFlight(onode, offset, length))
        {
            _waiting.Enqueue(new WaitingRead(collection, id, offset, length, completion, token));
            return;
        }

        BlockReader.Operation operation = reader.Begin(id, onode.Size, offset, length, completion, token);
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

    private bool TouchesInFlight(Onode onode, long offset, int length)
    {
        for (long block = offset / BlockSize; block * BlockSize < offset + length; block++)
        {
            Chunk? chunk = objects.GetChunk(onode, (int)(block / Chunk.Blocks), create: false);
            int index = (int)(block % Chunk.Blocks);
            if (chunk is null)
            {
                continue;
            }

            if (
                chunk.Units.Has(index) ? inFlight.Contains(chunk.Units[index])
                : chunk.IsInBlob(index) ? inFlight.Contains(chunk.Blobs![chunk.FindBlob(index)].Blob.Unit)
                : chunk.OverlayAt(index) is { } overlay && inFlight.Contains(overlay)
            )
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Objects leave for another collection: reads that wait for them have to look there.</summary>
    public void FollowSplit(in TransactionStep split)
    {
        for (int count = _waiting.Count; count > 0; count--)
        {
            WaitingRead read = _waiting.Dequeue();
            bool isMoved =
                read.Collection == split.Collection
                && read.Object.Name.Length > 0
                && PgSplit.Holds(read.Object.Hash, (uint)split.Length, (int)split.Offset);
            _waiting.Enqueue(isMoved ? read with { Collection = split.DestinationCollection } : read);
        }
    }

    /// <summary>Data came to the disk: reads that waited for it go on.</summary>
    public void Retry()
    {
        for (int count = _waiting.Count; count > 0; count--)
        {
            WaitingRead read = _waiting.Dequeue();
            Read(read.Collection, read.Object, read.Offset, read.Length, read.Completion, read.Token);
        }
    }

    private readonly record struct WaitingRead(
        CollectionId Collection,
        ObjectId Object,
        long Offset,
        int Length,
        IReadCompletion Completion,
        ulong Token
    );
}
