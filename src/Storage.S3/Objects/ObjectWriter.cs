using Storage.Cluster;
using Storage.Reactor;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Encryption;
using Storage.S3.Protocol;

namespace Storage.S3.Objects;

/// <summary>
/// Writes a body to data objects as it arrives. A chunk is written whole as a rule; where memory is short and the
/// client slow, in pieces as they come. Memory is taken by the length announced, once there are bytes for it, and a
/// bounded number of pieces is under way at once.
/// </summary>
internal sealed class ObjectWriter(ObjectData data, string bucketId)
{
    /// <summary>The largest part, and the largest object of a single PUT.</summary>
    internal const long LargestPut = 5L << 30;

    /// <summary>A shorter body is hashed by the thread that receives it: another one would gain too little.</summary>
    private const int LongestHashedInPlace = 1 << 20;

    private readonly ClientPace _pace = new(data.Memory);
    private Task? _arrival;
    private byte[] _tags = []; // of the chunk that is being written

    /// <summary>Whether an object of so many bytes stands in the index.</summary>
    internal bool IsSmall(long length) =>
        length <= data.Options.SmallObjectBytes && data.Pool.Client.Map?.Level >= FormatLevel.S3Settings;

    /// <summary>Makes the segment of a small object, which needs no intent.</summary>
    /// <param name="secret">What its data is encrypted with, or null for plain data.</param>
    internal static Segment NewSmall(byte[]? secret) =>
        new()
        {
            Id = RandomText.Hex(24),
            IsSmall = true,
            Key = secret is null ? null : SegmentCipher.NewKey(secret),
        };

    /// <summary>Makes a segment with a new id, to be written.</summary>
    /// <param name="secret">What its data is encrypted with, or null for plain data.</param>
    /// <param name="pool">The pool of its data; 0 for the gateways' own.</param>
    internal Segment NewSegment(byte[]? secret, long pool) =>
        new()
        {
            Id = RandomText.Hex(24),
            Size = -1,
            Chunk = data.ChunkOf(pool),
            Pool = pool,
            Key = secret is null ? null : SegmentCipher.NewKey(secret),
        };

    /// <summary>Writes a request's body.</summary>
    /// <param name="segment">Its id and chunk size; its intent must be durable, unless it is a small object.</param>
    /// <param name="body">The body, of known length.</param>
    /// <param name="secret">What the segment was made with.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The segment with its size. Every chunk is durable, and the body is what was signed. A small object's
    /// has its content.</returns>
    internal async ValueTask<Segment> WriteAsync(
        Segment segment,
        PayloadReader body,
        byte[]? secret,
        CancellationToken cancellation
    )
    {
        if (segment.IsSmall)
        {
            return ObjectData.WithContent(segment, secret, await body.ReadWholeAsync(cancellation));
        }

        SegmentCipher? cipher = SegmentCipher.Of(segment, secret);
        int stripe = data.Pool.At(segment.Pool).StripeBytes;
        var inFlight = new Queue<Task>();
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);

        // A cipher overwrites the bytes that the hash would read.
        bool defersMd5 =
            cipher is null
            && body.Allowed is null
            && body.DeclaredLength > Math.Max(segment.Chunk, LongestHashedInPlace);

        // The begin of a block that is still to come: only whole ones can be encrypted.
        var rest = new byte[cipher is null ? 0 : SegmentCipher.BlockBytes];
        int kept = 0;
        try
        {
            while (body.BytesRead < body.DeclaredLength)
            {
                await ArriveAsync(body, stop.Token);
                long offset = body.BytesRead - kept;
                long within = offset % segment.Chunk;
                int left = (int)Math.Min(segment.Chunk - within, body.DeclaredLength - offset);
                int count = await data.Memory.TakeAsync(
                    PieceOf(within, _pace.PieceOf(left), left, stripe),
                    PieceOf(within, MemoryBudget.SmallPiece, left, stripe),
                    cancellation
                );
                PageBuffer buffer = BufferPool.Shared.Rent(count);
                int filled = 0;
                int whole = 0;
                try
                {
                    rest.AsSpan(0, kept).CopyTo(buffer.Span);
                    filled = await FillAsync(buffer.Memory[kept..count], body, defersMd5, stop.Token);
                    int there = kept + filled;
                    kept =
                        cipher is null || filled == 0 || body.BytesRead == body.DeclaredLength
                            ? 0
                            : there % rest.Length;
                    whole = there - kept;
                    buffer.Span.Slice(whole, kept).CopyTo(rest);
                }
                finally
                {
                    if (whole == 0)
                    {
                        Release(buffer, count);
                    }
                }

                if (whole > 0)
                {
                    DataPlace place = data.PlaceOf(bucketId, segment, body.DeclaredLength, offset, whole, cipher);
                    Task hashing = defersMd5 ? body.HashAsync(buffer.Memory[..whole]) : Task.CompletedTask;
                    inFlight.Enqueue(WritePieceAsync(place, buffer, count, hashing, cancellation));
                }

                if (filled == 0)
                {
                    break; // a form's file; of other bodies the end reports that they are shorter than announced
                }

                if (inFlight.Count >= data.Options.ChunksInFlight)
                {
                    await inFlight.Dequeue();
                }
            }

            await body.EndAsync(cancellation);
            while (inFlight.Count > 0)
            {
                await inFlight.Dequeue();
            }
        }
        finally
        {
            // After a failure the rest must end before the caller goes on; the first failure is the one to report.
            await Task.WhenAll(inFlight).Ended();
            if (_arrival is not null)
            {
                stop.Cancel();
                await _arrival.Ended();
            }
        }

        if (cipher is not null && body.BytesRead < body.DeclaredLength)
        {
            await WriteLastTagsAsync(segment, body.BytesRead, cancellation);
        }

        return segment with
        {
            Size = body.BytesRead,
        };
    }

    // A piece that is less than the rest of its chunk ends with a stripe, also if that takes more than the count: a
    // piece that shares a stripe with the one before makes the OSD read that one back.
    private static int PieceOf(long within, int count, int rest, int stripe)
    {
        if (count >= rest || stripe == 0)
        {
            return Math.Min(count, rest);
        }

        long end = Math.Max((within + count) / stripe, (within / stripe) + 1) * stripe;
        return (int)Math.Min(end - within, rest);
    }

    // A chunk's tags lie behind its data, and are all written with its last piece. The tags of one piece fill only a
    // part of a block, which an erasure-coded pool would have to read back for each piece.
    private ReadOnlyMemory<byte> Encrypt(DataPlace place, Span<byte> piece)
    {
        if (place.Cipher is not { } cipher)
        {
            return default;
        }

        if (place.Start == 0)
        {
            _tags = new byte[SegmentCipher.TagsOf((int)place.ChunkLength)];
        }

        cipher.Encrypt(place.ChunkStart + place.Start, piece, _tags.AsSpan(SegmentCipher.TagsOf((int)place.Start)));
        return place.Start + piece.Length == place.ChunkLength ? _tags : default;
    }

    // A form says only how long its file is at most, so nobody knew which piece was the last.
    private async ValueTask WriteLastTagsAsync(Segment segment, long size, CancellationToken cancellation)
    {
        DataPlace end = data.PlaceOf(bucketId, segment, size, size, 0, null);
        if (end.Start > 0)
        {
            await ObjectData.WriteAsync(end, [], _tags.AsMemory(0, SegmentCipher.TagsOf((int)end.Start)), cancellation);
        }
    }

    private async ValueTask ArriveAsync(PayloadReader body, CancellationToken cancellation)
    {
        await (_arrival ?? body.WaitAsync(cancellation).AsTask());
        _arrival = null;
    }

    // Ends early if the client lets it wait while others need the memory.
    private async ValueTask<int> FillAsync(
        Memory<byte> destination,
        PayloadReader body,
        bool defersMd5,
        CancellationToken cancellation
    )
    {
        long since = data.Memory.Now;
        int filled = 0;
        while (filled < destination.Length)
        {
            ValueTask arrival = body.WaitAsync(cancellation);
            if (!arrival.IsCompletedSuccessfully)
            {
                _arrival = arrival.AsTask();
                if (!await data.Memory.WaitAsync(_arrival, since) && filled > 0)
                {
                    _pace.OnPiece(since, isWhole: false);
                    return filled;
                }

                await ArriveAsync(body, cancellation);
            }

            int count = await body.ReadPieceAsync(destination[filled..], defersMd5, cancellation);
            if (count == 0)
            {
                break;
            }

            filled += count;
        }

        _pace.OnPiece(since, isWhole: true);
        return filled;
    }

    private async Task WritePieceAsync(
        DataPlace place,
        PageBuffer buffer,
        int taken,
        Task hashing,
        CancellationToken cancellation
    )
    {
        try
        {
            BufferSegment piece = buffer.Slice(0, place.Count);
            await ObjectData.WriteAsync(place, [piece], Encrypt(place, piece.Span), cancellation);
        }
        finally
        {
            await hashing.Ended(); // the body's end reports its failure
            Release(buffer, taken);
        }
    }

    private void Release(PageBuffer buffer, int taken)
    {
        buffer.Release();
        data.Memory.Give(taken);
    }
}
