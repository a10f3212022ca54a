using System.Numerics;
using System.Runtime.InteropServices;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Database value of a chunk: <c>version(1) mapped(8, a bit per block) runs(1) { unit(4) count(1) } checksums(4 per
/// mapped block) overlays(1) { block(1) pieces(2) { kind(1) start(2) length(2) … } }</c>, where a Disk piece goes on
/// with unit(4) checksum(4) source(2), a Journal piece with the ring position of its bytes(8), an Inline piece with the
/// bytes and a Blob piece with source(2) and the <see cref="Blob"/>. Version 2, written where there is compressed data
/// only, ends with <c>blobs(1) { first(2) mask(8) blob }</c>. Version 3 is like 2 with units of 8 bytes, written where
/// 4 are too few.
/// </summary>
internal static class ChunkFormat
{
    private const byte WithBlobs = 2;
    private const byte WithWideUnits = 3;

    /// <summary>Writes a chunk; false if it holds nothing.</summary>
    public static bool Write(WireWriter writer, Chunk chunk)
    {
        writer.Clear();
        bool isWide = IsWide(chunk);
        writer.WriteByte(isWide ? WithWideUnits : (byte)1);
        bool blobs = isWide || chunk.Blobs is { Count: > 0 };
        ulong mapped = chunk.Units.Mask;
        writer.WriteUInt64(mapped);
        int runsAt = writer.Length;
        writer.WriteByte(0);
        byte runs = 0;
        for (ulong left = mapped; left != 0; runs++)
        {
            // Runs may span holes of the map: units go to mapped blocks one after the other.
            long unit = chunk.Units[BitOperations.TrailingZeroCount(left)];
            byte count = 0;
            for (; left != 0 && chunk.Units[BitOperations.TrailingZeroCount(left)] == unit + count; left &= left - 1)
            {
                count++;
            }

            UnitFormat.Write(writer, unit, isWide);
            writer.WriteByte(count);
        }

        writer.PatchByte(runsAt, runs);
        for (ulong left = mapped; left != 0; )
        {
            writer.WriteRaw(MemoryMarshal.AsBytes(chunk.Checksums[TakeNeighbours(ref left)]));
        }

        writer.WriteByte((byte)chunk.OverlayCount);
        for (int i = 0; chunk.OverlayCount > 0 && i < Chunk.Blocks; i++)
        {
            if (chunk.OverlayAt(i) is { } overlay)
            {
                writer.WriteByte((byte)i);
                writer.WriteUInt16((ushort)overlay.Count);
                foreach (ref readonly Piece piece in overlay.Pieces)
                {
                    WritePiece(writer, in piece, isWide);
                    blobs |= piece.Kind == PieceKind.Blob;
                }
            }
        }

        if (blobs)
        {
            writer.PatchByte(0, isWide ? WithWideUnits : WithBlobs);
            writer.WriteByte((byte)(chunk.Blobs?.Count ?? 0));
            for (int i = 0; i < (chunk.Blobs?.Count ?? 0); i++)
            {
                ChunkBlob slot = chunk.Blobs![i];
                writer.WriteUInt16((ushort)(short)slot.First);
                writer.WriteUInt64(slot.Mask);
                slot.Blob.Write(writer, isWide);
            }
        }

        return mapped != 0 || chunk.OverlayCount > 0 || blobs;
    }

    private static bool IsWide(Chunk chunk)
    {
        if (chunk.Units.IsWide)
        {
            return true;
        }

        foreach (ChunkBlob slot in chunk.Blobs ?? [])
        {
            if (slot.Blob.Unit > uint.MaxValue)
            {
                return true;
            }
        }

        for (ulong left = chunk.OverlayMask; left != 0; left &= left - 1)
        {
            foreach (ref readonly Piece piece in chunk.OverlayAt(BitOperations.TrailingZeroCount(left))!.Pieces)
            {
                if ((piece.Blob?.Unit ?? piece.Unit) > uint.MaxValue)
                {
                    return true;
                }
            }
        }

        return false;
    }

    private static void WritePiece(WireWriter writer, in Piece piece, bool isWide)
    {
        bool inline = piece.Kind == PieceKind.Journal && piece.Batch!.Position < 0;
        writer.WriteByte((byte)(inline ? PieceKind.Inline : piece.Kind));
        writer.WriteUInt16((ushort)piece.Start);
        writer.WriteUInt16((ushort)piece.Length);
        switch (piece.Kind)
        {
            case PieceKind.Disk:
                UnitFormat.Write(writer, piece.Unit, isWide);
                writer.WriteUInt32(piece.Checksum);
                writer.WriteUInt16((ushort)piece.Source);
                break;
            case PieceKind.Blob:
                writer.WriteUInt16((ushort)piece.Source);
                piece.Blob!.Write(writer, isWide);
                break;
            case PieceKind.Journal when inline:
                writer.WriteRaw(piece.Batch!.Span.Slice(piece.Source, piece.Length));
                break;
            case PieceKind.Journal:
                writer.WriteInt64(piece.Batch!.Position + piece.Source);
                break;
            default:
                break;
        }
    }

    /// <summary>Reads a chunk.</summary>
    /// <param name="value">The database value.</param>
    /// <param name="units">Empty; gets the unit of each block.</param>
    /// <param name="checksums">Filled with the checksum of each mapped block.</param>
    /// <param name="onPiece">Called for each overlay piece with its block; for Journal pieces the position, for Inline
    /// the bytes.</param>
    /// <param name="blobs">Gets the compressed data that blocks are read from.</param>
    public static void Read(
        ReadOnlySpan<byte> value,
        ref UnitMap units,
        Span<uint> checksums,
        PieceVisitor? onPiece,
        List<ChunkBlob> blobs
    )
    {
        var reader = new WireReader(value);
        byte version = reader.ReadVersion(WithWideUnits, "block map");
        bool isWide = version == WithWideUnits;
        ulong mapped = reader.ReadUInt64();
        int runs = reader.ReadByte();
        ulong left = mapped;
        for (int r = 0; r < runs; r++)
        {
            long unit = UnitFormat.Read(ref reader, isWide);
            int count = reader.ReadByte();
            for (int i = 0; i < count && left != 0; i++, left &= left - 1)
            {
                units[BitOperations.TrailingZeroCount(left)] = unit + i;
            }
        }

        for (left = mapped; left != 0; )
        {
            Span<byte> neighbours = MemoryMarshal.AsBytes(checksums[TakeNeighbours(ref left)]);
            reader.ReadRaw(neighbours.Length).CopyTo(neighbours);
        }

        int overlays = reader.ReadByte();
        for (int i = 0; i < overlays; i++)
        {
            int block = reader.ReadByte();
            int pieces = reader.ReadUInt16();
            for (int p = 0; p < pieces; p++)
            {
                var piece = new Piece
                {
                    Kind = (PieceKind)reader.ReadByte(),
                    Start = reader.ReadUInt16(),
                    Length = reader.ReadUInt16(),
                };
                long position = 0;
                ReadOnlySpan<byte> bytes = default;
                switch (piece.Kind)
                {
                    case PieceKind.Zero:
                        break;
                    case PieceKind.Disk:
                        piece.Unit = UnitFormat.Read(ref reader, isWide);
                        piece.Checksum = reader.ReadUInt32();
                        piece.Source = reader.ReadUInt16();
                        break;
                    case PieceKind.Blob:
                        piece.Source = reader.ReadUInt16();
                        piece.Blob = Blob.Read(ref reader, isWide);
                        break;
                    case PieceKind.Journal:
                        position = reader.ReadInt64();
                        break;
                    case PieceKind.Inline:
                        bytes = reader.ReadRaw(piece.Length);
                        break;
                    default:
                        throw new MalformedDataException($"overlay piece of kind {(byte)piece.Kind}");
                }

                onPiece?.Invoke(block, piece, position, bytes);
            }
        }

        int slots = version >= WithBlobs ? reader.ReadByte() : 0;
        for (int i = 0; i < slots; i++)
        {
            int first = (short)reader.ReadUInt16();
            ulong mask = reader.ReadUInt64();
            var blob = Blob.Read(ref reader, isWide);
            ulong covers = BitsFrom(first, blob.Blocks);
            if (mask == 0 || (mask & ~covers) != 0 || (mask & mapped) != 0)
            {
                throw new MalformedDataException(
                    $"blocks {mask:x} of compressed data at block {first} with {blob.Blocks} blocks, among mapped "
                        + $"blocks {mapped:x}"
                );
            }

            blobs.Add(new ChunkBlob(blob, first, mask));
        }

        reader.ExpectEnd();
    }

    /// <summary>Takes the lowest bits in a row out of a mask that is not 0, and gives their blocks.</summary>
    private static Range TakeNeighbours(ref ulong mask)
    {
        int first = BitOperations.TrailingZeroCount(mask);
        ulong carried = mask + (1UL << first);
        mask &= carried;
        return first..BitOperations.TrailingZeroCount(carried);
    }

    /// <summary>The bits of a chunk's blocks from one on, which may lie before it.</summary>
    private static ulong BitsFrom(int first, int count)
    {
        ulong bits = (1UL << count) - 1;
        return first <= -count || first >= Chunk.Blocks ? 0
            : first < 0 ? bits >> -first
            : bits << first;
    }

    public delegate void PieceVisitor(int block, Piece piece, long position, ReadOnlySpan<byte> bytes);
}
