using Storage.Client;
using Storage.S3.Backend;

namespace Storage.S3.Objects;

/// <summary>Takes an object's bytes, in order.</summary>
internal interface IByteSink
{
    /// <summary>Waits until it can take more. The reader holds no memory meanwhile.</summary>
    ValueTask ReadyAsync(CancellationToken cancellation);

    /// <summary>Takes bytes; they are the reader's again when it returns.</summary>
    /// <returns>How many were taken; fewer than there were if it takes long and memory is short.</returns>
    ValueTask<int> TakeAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellation);
}

/// <summary>Reads a range of an object, with a bounded number of chunk reads ahead as long as there is
/// memory to spare.</summary>
/// <param name="data">Where objects' data lies.</param>
/// <param name="bucketId">The bucket.</param>
/// <param name="secret">What encrypted data can be decrypted with; or null.</param>
internal sealed class ObjectReader(ObjectData data, string bucketId, byte[]? secret)
{
    private readonly MemoryBudget _memory = data.Memory;
    private readonly ClientPace _pace = new(data.Memory);

    // Where in the object the last chunk begins that has got its heat.
    private long _touched = -1;

    /// <summary>Hands a range of an object to a sink.</summary>
    /// <param name="segments">All of the object's segments.</param>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes; the range lies within the object.</param>
    /// <param name="sink">Takes the bytes.</param>
    /// <param name="cancellation">Gives up.</param>
    internal async ValueTask ReadAsync(
        Segment[] segments,
        long offset,
        long length,
        IByteSink sink,
        CancellationToken cancellation
    )
    {
        while (length > 0)
        {
            await sink.ReadyAsync(cancellation);
            long taken = await ReadWhileTakenAsync(segments, offset, length, sink, cancellation);
            offset += taken;
            length -= taken;
        }
    }

    private async ValueTask<long> ReadWhileTakenAsync(
        Segment[] segments,
        long offset,
        long length,
        IByteSink sink,
        CancellationToken cancellation
    )
    {
        long taken = 0;
        long next = offset;
        var ahead = new Queue<(Task<DataPiece> Read, int Count)>();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        try
        {
            foreach (DataPlace chunk in data.Pieces(bucketId, segments, offset, length, secret))
            {
                long chunkStart = next - chunk.Start;
                next += chunk.Count;
                for (int done = 0, count; done < chunk.Count; done += count)
                {
                    count = _pace.PieceOf(Math.Min(chunk.Count - done, _memory.LargestPiece));

                    // Only who holds nothing waits for memory; who reads ahead does without.
                    while (
                        ahead.Count > 0 && (ahead.Count >= data.Options.ChunksInFlight || !_memory.TryTakeSpare(count))
                    )
                    {
                        (int part, bool whole) = await DrainAsync(ahead.Dequeue(), sink, cancellation);
                        taken += part;
                        if (!whole)
                        {
                            return taken;
                        }
                    }

                    if (ahead.Count == 0)
                    {
                        count = await _memory.TakeAsync(count, Math.Min(count, MemoryBudget.SmallPiece), cancellation);
                    }

                    DataPlace place = chunk with { Start = chunk.Start + done, Count = count };
                    ahead.Enqueue((data.ReadAsync(TouchOnce(place, chunkStart), stop.Token), count));
                }
            }

            while (ahead.Count > 0)
            {
                (int part, bool whole) = await DrainAsync(ahead.Dequeue(), sink, cancellation);
                taken += part;
                if (!whole)
                {
                    return taken;
                }
            }

            return taken;
        }
        finally
        {
            if (ahead.Count > 0)
            {
                stop.Cancel();
                foreach ((Task<DataPiece> read, int count) in ahead)
                {
                    await read.Ended();
                    if (read.IsCompletedSuccessfully)
                    {
                        read.Result.Dispose();
                    }

                    _memory.Give(count);
                }
            }
        }
    }

    // For a slow client a chunk is read in many pieces, and some of them twice. That is still one use of it.
    private DataPlace TouchOnce(DataPlace place, long chunkStart)
    {
        if (chunkStart <= _touched)
        {
            return place with { Pool = place.Pool.For(DataUsage.Background) };
        }

        _touched = chunkStart;
        return place;
    }

    private async ValueTask<(int Taken, bool Whole)> DrainAsync(
        (Task<DataPiece> Read, int Count) piece,
        IByteSink sink,
        CancellationToken cancellation
    )
    {
        try
        {
            using DataPiece result = await piece.Read;
            long since = _memory.Now;
            int taken = await sink.TakeAsync(result.Bytes.Memory, cancellation);
            _pace.OnPiece(since, isWhole: taken == piece.Count);
            return (taken, taken == piece.Count);
        }
        finally
        {
            _memory.Give(piece.Count);
        }
    }
}
