using Storage.Block;
using Storage.Client;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// What was read of parents lately, in pieces of 64 KiB. They never change, so all clones that are open share them: a
/// hundred guests that boot from one image read it once.
/// </summary>
/// <param name="budget">Bytes of memory that it may hold.</param>
internal sealed class ParentCache(long budget)
{
    private const int PieceBytes = 64 << 10;
    private const int EntryBytes = 128; // so holes count too

    private readonly Dictionary<(Volume Parent, long Piece), Entry> _entries = [];
    private readonly LinkedItems<Entry> _byUse = new(); // the one that was used longest ago first
    private long _bytes;

    private sealed class Entry((Volume Parent, long Piece) key, BufferSegment data) : ILinked<Entry>
    {
        public (Volume Parent, long Piece) Key => key;

        /// <summary>Empty for a hole.</summary>
        public BufferSegment Data => data;

        public Entry? Previous { get; set; }

        public Entry? Next { get; set; }
    }

    /// <summary>Reads a range.</summary>
    /// <param name="parent">The parent's snapshot.</param>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="into">Takes the pieces if the outcome is Ok.</param>
    /// <param name="use">How the clone's request uses the data.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The outcome.</returns>
    public ValueTask<ResultCode> ReadAsync(
        Volume parent,
        long offset,
        int length,
        VolumeRead into,
        DataUsage use,
        CancellationToken cancellation
    )
    {
        long piece = offset / PieceBytes;
        if (length >= PieceBytes || (offset + length - 1) / PieceBytes != piece)
        {
            return parent.ReadAsync(offset, length, into, use, cancellation); // long runs are not read again soon
        }

        if (_entries.TryGetValue((parent, piece), out Entry? entry))
        {
            _byUse.Remove(entry);
            _byUse.Add(entry);
            into.AddShared(entry.Data, (int)(offset - (piece * PieceBytes)), length);
            return new ValueTask<ResultCode>(ResultCode.Ok);
        }

        return FetchAsync(parent, piece, offset, length, into, use, cancellation);
    }

    private async ValueTask<ResultCode> FetchAsync(
        Volume parent,
        long piece,
        long offset,
        int length,
        VolumeRead into,
        DataUsage use,
        CancellationToken cancellation
    )
    {
        long start = piece * PieceBytes;
        int count = (int)Math.Min(PieceBytes, parent.Size - start);
        var read = new VolumeRead();
        ResultCode result = await parent.ReadAsync(start, count, read, use, cancellation);
        if (result != ResultCode.Ok)
        {
            // The piece may have lost other bytes than those that are asked for.
            return result == ResultCode.IoError
                ? await parent.ReadAsync(offset, length, into, use, cancellation)
                : result;
        }

        var entry = new Entry((parent, piece), Copy(read, count));
        into.AddShared(entry.Data, (int)(offset - start), length);
        if (_entries.TryAdd(entry.Key, entry))
        {
            _byUse.Add(entry);
            _bytes += EntryBytes + entry.Data.Length;
            while (_bytes > budget)
            {
                Drop(_byUse.First!);
            }
        }
        else
        {
            entry.Data.Buffer?.Release(); // somebody else was as fast
        }

        return ResultCode.Ok;
    }

    // Out of the buffers that it came in, which may be much larger.
    private static BufferSegment Copy(VolumeRead read, int length)
    {
        BufferSegment data = default;
        foreach (VolumePiece piece in read.Pieces)
        {
            data = data.IsEmpty && !piece.Data.IsEmpty ? BufferPool.Shared.Rent(length).Slice(0, length) : data;
        }

        if (!data.IsEmpty)
        {
            read.CopyTo(data.Span);
        }

        read.Clear();
        return data;
    }

    private void Drop(Entry entry)
    {
        Invariant.Holds(_entries.Remove(entry.Key));
        _byUse.Remove(entry);
        _bytes -= EntryBytes + entry.Data.Length;
        entry.Data.Buffer?.Release();
    }
}
