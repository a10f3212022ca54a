using System.Runtime.InteropServices;
using Storage.Reactor;

namespace Storage.Block;

/// <summary>What a read returned, in the buffers it arrived in. To be used again after <see cref="Clear"/>, which gives
/// them back.</summary>
public sealed class VolumeRead
{
    private readonly List<VolumePiece> _pieces = [];

    /// <summary>The pieces, in order; together they have the length asked for.</summary>
    public ReadOnlySpan<VolumePiece> Pieces => CollectionsMarshal.AsSpan(_pieces);

    /// <summary>Copies everything to memory.</summary>
    /// <param name="destination">At least as long as what was asked for.</param>
    public void CopyTo(Span<byte> destination)
    {
        foreach (VolumePiece piece in _pieces)
        {
            piece.Data.Span.CopyTo(destination);
            destination[piece.Data.Length..piece.Length].Clear();
            destination = destination[piece.Length..];
        }
    }

    /// <summary>Gives the buffers back and forgets the pieces.</summary>
    public void Clear()
    {
        foreach (VolumePiece piece in _pieces)
        {
            piece.Data.Buffer?.Release();
        }

        _pieces.Clear();
    }

    /// <summary>Makes one piece of all if one begins within a block, as behind the end of a clone's parent.</summary>
    internal void CutOnlyAt(int blockSize)
    {
        if (_pieces.SkipLast(1).Any(piece => piece.Length % blockSize != 0))
        {
            int length = _pieces.Sum(piece => piece.Length);
            PageBuffer whole = BufferPool.Shared.Rent(length);
            CopyTo(whole.Span);
            Clear();
            Add(whole.Slice(0, length), length);
        }
    }

    /// <summary>Adds a piece; takes over the reference that the caller holds on its buffer.</summary>
    internal void Add(BufferSegment data, int length) => _pieces.Add(new VolumePiece(data, length));

    /// <summary>Adds a part of what another read returned, which keeps it as well.</summary>
    /// <param name="other">The other read.</param>
    /// <param name="offset">First byte in it.</param>
    /// <param name="length">Bytes.</param>
    internal void AddPart(VolumeRead other, int offset, int length)
    {
        foreach (VolumePiece piece in other.Pieces)
        {
            int from = Math.Min(offset, piece.Length);
            int count = Math.Min(length, piece.Length - from);
            if (count > 0)
            {
                AddShared(piece.Data, from, count);
            }

            offset -= from;
            length -= count;
        }
    }

    /// <summary>Adds a part of a segment, whose owner keeps its reference.</summary>
    /// <param name="data">The segment; what lies behind its end is zeroes.</param>
    /// <param name="offset">First byte in it.</param>
    /// <param name="length">Bytes.</param>
    internal void AddShared(BufferSegment data, int offset, int length)
    {
        BufferSegment part =
            offset < data.Length ? data.Slice(offset, Math.Min(length, data.Length - offset)) : default;
        part.Buffer?.Retain();
        Add(part, length);
    }

    /// <summary>Adds all of what another read returned, which is empty afterwards.</summary>
    internal void TakeOver(VolumeRead other)
    {
        _pieces.AddRange(other._pieces);
        other._pieces.Clear();
    }
}

/// <summary>A piece of what was read.</summary>
/// <param name="Data">Bytes from a buffer; may be empty. What is missing up to the length is zeroes.</param>
/// <param name="Length">Bytes in the volume.</param>
public readonly record struct VolumePiece(BufferSegment Data, int Length);

/// <summary>A range of a volume of one kind.</summary>
/// <param name="Offset">First byte.</param>
/// <param name="Length">Bytes.</param>
/// <param name="IsAllocated">Whether it holds data; otherwise it is a hole, which reads as zeroes.</param>
public readonly record struct VolumeExtent(long Offset, long Length, bool IsAllocated);
