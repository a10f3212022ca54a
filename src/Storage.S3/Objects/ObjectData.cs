using System.Numerics;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.S3.Backend;
using Storage.S3.Encryption;
using Storage.S3.Import;
using Storage.Wire;

namespace Storage.S3.Objects;

/// <summary>A part of a chunk.</summary>
/// <param name="Pool">The chunk's pool.</param>
/// <param name="Name">The chunk.</param>
/// <param name="Start">Its first byte.</param>
/// <param name="Count">Bytes.</param>
/// <param name="ChunkLength">Bytes of data in the whole chunk.</param>
/// <param name="ChunkStart">Where the chunk begins in its segment.</param>
/// <param name="Cipher">Encrypts and decrypts it, or null.</param>
/// <param name="Content">The whole of a small object, decrypted: nothing needs to be read.</param>
internal readonly record struct DataPlace(
    Pool Pool,
    string Name,
    long Start,
    int Count,
    long ChunkLength,
    long ChunkStart,
    SegmentCipher? Cipher,
    ReadOnlyMemory<byte>? Content = null
)
{
    /// <summary>Where it is to be read from, if it is not here yet: the bucket, and the object there.</summary>
    internal (string BucketId, RemoteData Data)? Remote { get; init; }
}

/// <summary>Data that was read. Dispose of it once it is not needed any more.</summary>
internal sealed class DataPiece(BufferSegment bytes, OperationResult? result) : IDisposable
{
    internal BufferSegment Bytes => bytes;

    public void Dispose()
    {
        if (result is { } read)
        {
            read.Dispose();
        }
        else
        {
            bytes.Buffer!.Release();
        }
    }
}

/// <summary>Where objects' data lies, and the memory that requests on it share.</summary>
/// <param name="Pool">The pool of chunks.</param>
/// <param name="Memory">What all requests may hold.</param>
/// <param name="Options">Chunk size, and chunks under way per request.</param>
/// <param name="Sources">Where data is that is being imported.</param>
internal sealed record ObjectData(Pool Pool, MemoryBudget Memory, S3Options Options, ImportSources Sources)
{
    // With a cipher's tags, a chunk has to fit into one message and one answer of an OSD.
    private const int LargestChunk = BufferPool.LargestBuffer - (128 << 10);

    // The memory holds at least so many chunks of a code.
    private const int FewestChunks = 32;

    /// <summary>The same for work that no reader waits for: it leaves no heat, and what it writes starts in the slow
    /// tier.</summary>
    internal ObjectData Cold => this with { Pool = Pool.For(DataUsage.Stream) };

    /// <summary>Whether an upload of at least so many bytes is a stream.</summary>
    internal bool IsStream(long length) => length > Options.StreamBytes;

    /// <summary>The same for an upload of at least so many bytes.</summary>
    internal ObjectData ForUpload(long length) => IsStream(length) ? Cold : this;

    /// <summary>The pool for new data of a bucket in a storage class; 0 for the gateways' own.</summary>
    /// <exception cref="Protocol.S3Exception">The bucket's pool takes no data.</exception>
    internal ValueTask<long> PoolForAsync(BucketRecord bucket, StorageClass storage, CancellationToken cancellation) =>
        storage.Pool == 0 ? BucketPools.ChooseAsync(Pool, bucket, cancellation) : new(storage.Pool);

    /// <summary>Bytes of a new segment's chunks in a pool: whole stripes if one fits, and whole blocks of a cipher. A
    /// code spreads a chunk over its data shards, and each disk should get as much for its seek as with
    /// copies.</summary>
    /// <param name="poolId">The pool; 0 for the gateways' own.</param>
    internal int ChunkOf(long poolId)
    {
        Pool pool = Pool.At(poolId);
        long most = Options.ChunkBytes;
        if (pool.Code is { } code && pool.Client.Map?.Level >= FormatLevel.S3LargeChunks)
        {
            long affordable = 1L << BitOperations.Log2((ulong)Memory.Total / FewestChunks); // as buffers come
            most = Math.Max(most, Math.Min(most * code.DataShards, Math.Min(affordable, LargestChunk)));
        }

        int stripe = pool.StripeBytes;
        int unit = stripe > 0 && stripe <= most ? stripe : SegmentCipher.BlockBytes;
        return (int)(most / unit * unit);
    }

    /// <summary>The pieces of chunks that a range of an object consists of, one for each chunk.</summary>
    /// <param name="bucketId">The bucket.</param>
    /// <param name="segments">The object's segments.</param>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="secret">What encrypted segments can be decrypted with; or null.</param>
    internal IEnumerable<DataPlace> Pieces(
        string bucketId,
        Segment[] segments,
        long offset,
        long length,
        byte[]? secret
    )
    {
        long segmentStart = 0;
        if (segments is [{ IsSmall: true } small])
        {
            if (length > 0)
            {
                yield return new DataPlace(
                    Pool,
                    "",
                    offset,
                    (int)length,
                    small.Size,
                    0,
                    null,
                    ContentOf(small, secret)
                );
            }

            yield break;
        }

        foreach (Segment segment in segments)
        {
            long from = Math.Max(offset, segmentStart) - segmentStart;
            long to = Math.Min(offset + length, segmentStart + segment.Size) - segmentStart;
            SegmentCipher? cipher = from < to ? SegmentCipher.Of(segment, secret) : null;
            while (from < to)
            {
                long within = from % segment.Chunk;
                int count = (int)Math.Min(segment.Chunk - within, to - from);
                yield return PlaceOf(bucketId, segment, segment.Size, from, count, cipher);
                from += count;
            }

            segmentStart += segment.Size;
        }
    }

    /// <summary>The bytes of a small object that was read with its content.</summary>
    /// <param name="small">Its only segment.</param>
    /// <param name="secret">What it can be decrypted with, if it is encrypted.</param>
    /// <exception cref="MalformedDataException">It is damaged.</exception>
    internal static ReadOnlyMemory<byte> ContentOf(Segment small, byte[]? secret)
    {
        int length = (int)small.Size;
        SegmentCipher? cipher = SegmentCipher.Of(small, secret);
        int stored = length + (cipher is null ? 0 : SegmentCipher.TagsOf(length));
        if (small.Content.Length != stored)
        {
            throw new MalformedDataException(
                $"small object {small.Id}: {stored} bytes expected, {small.Content.Length} found"
            );
        }

        if (cipher is null)
        {
            return small.Content;
        }

        var plain = new byte[length];
        cipher.Decrypt(0, small.Content.Span[..length], small.Content.Span[length..], plain);
        return plain;
    }

    /// <summary>The content that a small object is stored with.</summary>
    /// <param name="small">Its only segment.</param>
    /// <param name="secret">What it was made with.</param>
    /// <param name="bytes">The object. They stay as they are, and are kept if they are not encrypted.</param>
    internal static Segment WithContent(Segment small, byte[]? secret, ReadOnlyMemory<byte> bytes)
    {
        ReadOnlyMemory<byte> content = bytes;
        if (SegmentCipher.Of(small, secret) is { } cipher)
        {
            var sealedBytes = new byte[bytes.Length + SegmentCipher.TagsOf(bytes.Length)];
            bytes.CopyTo(sealedBytes);
            cipher.Encrypt(0, sealedBytes.AsSpan(0, bytes.Length), sealedBytes.AsSpan(bytes.Length));
            content = sealedBytes;
        }

        return small with
        {
            Size = bytes.Length,
            Content = content,
        };
    }

    /// <summary>Where a part of a segment lies.</summary>
    /// <param name="bucketId">The bucket.</param>
    /// <param name="segment">The segment.</param>
    /// <param name="size">The bytes that it has, or will have.</param>
    /// <param name="offset">First byte.</param>
    /// <param name="count">Bytes; all in one chunk.</param>
    /// <param name="cipher">The segment's cipher, or null.</param>
    internal DataPlace PlaceOf(
        string bucketId,
        Segment segment,
        long size,
        long offset,
        int count,
        SegmentCipher? cipher
    )
    {
        long chunk = offset / segment.Chunk;
        long start = chunk * segment.Chunk;
        return new DataPlace(
            Pool.At(segment.Pool),
            Chunks.Name(bucketId, segment.Id, chunk),
            offset - start,
            count,
            Math.Min(segment.Chunk, size - start),
            start,
            cipher
        )
        {
            Remote = segment.Remote is { } remote ? (bucketId, remote) : null,
        };
    }

    /// <summary>Writes data into a chunk, in one step. Other pieces of it may be under way, and arrive in any
    /// order.</summary>
    /// <param name="place">Where; its count does not matter.</param>
    /// <param name="pieces">The data as it is stored, one piece behind the other.</param>
    /// <param name="tags">The tags of the whole chunk if it is encrypted and this is its end; else empty.</param>
    /// <param name="cancellation">Gives up.</param>
    internal static async ValueTask WriteAsync(
        DataPlace place,
        IEnumerable<BufferSegment> pieces,
        ReadOnlyMemory<byte> tags,
        CancellationToken cancellation
    )
    {
        using var operation = new PooledOperation();
        long offset = place.Start;
        foreach (BufferSegment piece in pieces)
        {
            operation.Value.AddData(OperationCode.Write, offset, piece);
            offset += piece.Length;
        }

        if (!tags.IsEmpty)
        {
            operation.Value.AddData(OperationCode.Write, SegmentCipher.TagAt(place.ChunkLength, 0), tags.Span);
        }

        (await place.Pool.ExecuteAsync(place.Name, operation.Value, cancellation)).ThrowUnlessOk(place.Name);
    }

    /// <summary>Reads a piece.</summary>
    /// <exception cref="MalformedDataException">It is shorter than it should be, or damaged.</exception>
    internal async Task<DataPiece> ReadAsync(DataPlace place, CancellationToken cancellation)
    {
        if (place.Remote is var (bucketId, remote))
        {
            long offset = remote.Offset + place.ChunkStart + place.Start;
            return await Sources.ReadAsync(bucketId, remote, offset, place.Count, cancellation);
        }

        if (place.Content is { } content)
        {
            PageBuffer copy = BufferPool.Shared.Rent(place.Count);
            content.Span.Slice((int)place.Start, place.Count).CopyTo(copy.Span);
            return new DataPiece(copy.Slice(0, place.Count), null);
        }

        if (place.Cipher is null)
        {
            OperationResult plain = await Chunks.ReadAsync(
                place.Pool,
                place.Name,
                cancellation,
                (place.Start, place.Count)
            );
            return new DataPiece(plain.AllData, plain);
        }

        // Whole blocks, and their tags.
        long first = place.Start / SegmentCipher.BlockBytes * SegmentCipher.BlockBytes;
        long end = (place.Start + place.Count + SegmentCipher.BlockBytes - 1) / SegmentCipher.BlockBytes;
        int length = (int)(Math.Min(end * SegmentCipher.BlockBytes, place.ChunkLength) - first);
        using OperationResult result = await Chunks.ReadAsync(
            place.Pool,
            place.Name,
            cancellation,
            (first, length),
            (SegmentCipher.TagAt(place.ChunkLength, first), SegmentCipher.TagsOf(length))
        );
        PageBuffer buffer = BufferPool.Shared.Rent(length);
        try
        {
            place.Cipher.Decrypt(
                place.ChunkStart + first,
                result.DataOf(0).Span,
                result.DataOf(1).Span,
                buffer.Span[..length]
            );
        }
        catch
        {
            buffer.Release();
            throw;
        }

        return new DataPiece(buffer.Slice((int)(place.Start - first), place.Count), null);
    }

    /// <summary>Reads pieces side by side. They are the caller's to dispose of.</summary>
    internal async ValueTask<DataPiece[]> ReadAsync(IEnumerable<DataPlace> places, CancellationToken cancellation)
    {
        Task<DataPiece>[] reads = [.. places.Select(place => ReadAsync(place, cancellation))];
        try
        {
            return await Task.WhenAll(reads);
        }
        catch
        {
            foreach (Task<DataPiece> read in reads.Where(read => read.IsCompletedSuccessfully))
            {
                read.Result.Dispose();
            }

            throw;
        }
    }
}
