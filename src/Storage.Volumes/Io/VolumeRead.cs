using System.Runtime.InteropServices;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Block;

/// <summary>What a read returned, in the buffers it arrived in. To be used again after <see cref="Clear"/>, which gives
/// them back.</summary>
public sealed class VolumeRead
{
    private readonly List<VolumePiece> _pieces = [];

    /// <summary>The pieces, in order; together they have the length asked for.</summary>
    public ReadOnlySpan<VolumePiece> Pieces => CollectionsMarshal.AsSpan(_pieces);

    /// <summary>Lets helpers decrypt the whole sectors that they read for it; see
    /// <see cref="VolumePiece.IsDecrypted"/>. Null if the stored bytes are wanted.</summary>
    internal SectorCipher? Cipher { get; init; }

    /// <summary>Copies everything to memory.</summary>
    /// <param name="destination">At least as long as what was asked for.</param>
    public void CopyTo(Span<byte> destination) => Copy(Pieces, destination);

    private static void Copy(ReadOnlySpan<VolumePiece> pieces, Span<byte> destination)
    {
        foreach (VolumePiece piece in pieces)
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

    /// <summary>Joins pieces that meet within a block, as at the end of a clone's parent. Usually there are none, and
    /// then nothing is copied. Such pieces lie in one data object, so a buffer can hold them.</summary>
    internal void CutOnlyAt(int blockSize)
    {
        for (int first = 0; first < _pieces.Count - 1; first++)
        {
            int length = _pieces[first].Length,
                count = 1;
            while (length % blockSize != 0 && first + count < _pieces.Count)
            {
                length += _pieces[first + count++].Length;
            }

            if (count > 1)
            {
                PageBuffer whole = BufferPool.Shared.Rent(length);
                Copy(Pieces.Slice(first, count), whole.Span);
                foreach (VolumePiece piece in Pieces.Slice(first, count))
                {
                    piece.Data.Buffer?.Release();
                }

                _pieces.RemoveRange(first + 1, count - 1);
                _pieces[first] = new VolumePiece(whole.Slice(0, length), length);
            }
        }
    }

    /// <summary>Adds a piece; takes over the reference that the caller holds on its buffer.</summary>
    internal void Add(BufferSegment data, int length) => _pieces.Add(new VolumePiece(data, length));

    /// <summary>The same for a piece that was decrypted with <see cref="Cipher"/>.</summary>
    internal void AddDecrypted(BufferSegment data, int length) =>
        _pieces.Add(new VolumePiece(data, length) { IsDecrypted = true });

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
public readonly record struct VolumePiece(BufferSegment Data, int Length)
{
    /// <summary>Whether it was decrypted with the <see cref="VolumeRead.Cipher"/> of its read.</summary>
    internal bool IsDecrypted { get; init; }
}

/// <summary>A range of a volume of one kind.</summary>
/// <param name="Offset">First byte.</param>
/// <param name="Length">Bytes.</param>
/// <param name="IsAllocated">Whether it holds data; otherwise it is a hole, which reads as zeroes.</param>
public readonly record struct VolumeExtent(long Offset, long Length, bool IsAllocated);
