using System.Buffers.Binary;
using Storage.Coding;

namespace Storage.Files;

/// <summary>Where a batch of the log begins.</summary>
/// <param name="Position">The bytes that were ever written before it. Its place in the ring follows from that.</param>
/// <param name="Predecessor">The checksum of the batch before it.</param>
internal readonly record struct LogPlace(long Position, uint Predecessor);

/// <summary>
/// The format of the log's batches. A batch holds whole transactions, and counts only as a whole.
/// <code>
/// 0 CRC-32C of all that follows up to the padding u32, 4 bytes of changes i32, 8 salt u64, 16 position i64,
/// 24 predecessor u32, 28 changes; then zeroes up to the end of a block
/// a change: key's length u16, value's length u16 or 0xFFFF for a removal, key, value
/// </code>
/// Bit 30 of the bytes of changes says that a <see cref="LogParity"/> follows.
/// </summary>
internal static class LogBatch
{
    public const int HeaderBytes = 28;
    public const int MostBytes = 256 << 10;

    private const int LengthsBytes = 4;
    private const int ParityBit = 1 << 30;
    private const ushort Removal = 0xFFFF;

    public static int BytesOf(TreeChange change) => LengthsBytes + change.Key.Length + (change.Value?.Length ?? 0);

    public static int Pad(int bytes) => (bytes + FileLimits.BlockBytes - 1) & -FileLimits.BlockBytes;

    public static void Write(TreeChange change, Span<byte> to)
    {
        BinaryPrimitives.WriteUInt16LittleEndian(to, (ushort)change.Key.Length);
        BinaryPrimitives.WriteUInt16LittleEndian(to[2..], (ushort?)change.Value?.Length ?? Removal);
        change.Key.CopyTo(to[LengthsBytes..]);
        change.Value.CopyTo(to[(LengthsBytes + change.Key.Length)..]);
    }

    /// <summary>Fills in the header.</summary>
    /// <param name="batch">Header and changes, without padding.</param>
    /// <param name="salt">The share's salt.</param>
    /// <param name="place">Where the batch begins.</param>
    /// <param name="hasParity">A block of parity will follow the padding.</param>
    /// <returns>Where the next batch begins.</returns>
    public static LogPlace Seal(Span<byte> batch, ulong salt, LogPlace place, bool hasParity = false)
    {
        BinaryPrimitives.WriteInt32LittleEndian(batch[4..], (batch.Length - HeaderBytes) | (hasParity ? ParityBit : 0));
        BinaryPrimitives.WriteUInt64LittleEndian(batch[8..], salt);
        BinaryPrimitives.WriteInt64LittleEndian(batch[16..], place.Position);
        BinaryPrimitives.WriteUInt32LittleEndian(batch[24..], place.Predecessor);
        uint checksum = Crc32C.Compute(batch[4..]);
        BinaryPrimitives.WriteUInt32LittleEndian(batch, checksum);
        return Behind(batch, place);
    }

    /// <summary>The salt and the place that a block states, if it is the beginning of a batch.</summary>
    public static (ulong Salt, LogPlace Place) HeaderOf(ReadOnlySpan<byte> block) =>
        (
            BinaryPrimitives.ReadUInt64LittleEndian(block[8..]),
            new(
                BinaryPrimitives.ReadInt64LittleEndian(block[16..]),
                BinaryPrimitives.ReadUInt32LittleEndian(block[24..])
            )
        );

    /// <summary>The bytes of header and changes, if a block begins a batch that was written for a position; else 0.
    /// </summary>
    public static int LengthAt(ReadOnlySpan<byte> block, ulong salt, long position) =>
        BinaryPrimitives.ReadUInt64LittleEndian(block[8..]) == salt
        && BinaryPrimitives.ReadInt64LittleEndian(block[16..]) == position
            ? StatedLength(block)
            : 0;

    /// <summary>The bytes of header and changes that a block states; 0 if no batch has so many.</summary>
    public static int StatedLength(ReadOnlySpan<byte> block) =>
        (BinaryPrimitives.ReadInt32LittleEndian(block[4..]) & ~ParityBit)
            is > 0
                and <= MostBytes - HeaderBytes
                and var bytes
            ? HeaderBytes + bytes
            : 0;

    public static bool HasParity(ReadOnlySpan<byte> batch) =>
        (BinaryPrimitives.ReadInt32LittleEndian(batch[4..]) & ParityBit) != 0;

    /// <summary>Whether header and changes have the checksum that the header states.</summary>
    public static bool IsWhole(ReadOnlySpan<byte> batch) =>
        BinaryPrimitives.ReadUInt32LittleEndian(batch) == Crc32C.Compute(batch[4..]);

    /// <summary>Reads a batch's changes, and moves a place on to the next batch.</summary>
    /// <returns>False if the batch is torn, or does not follow its predecessor.</returns>
    /// <exception cref="ShareDamagedException">The batch is whole, but malformed.</exception>
    public static bool TryRead(ReadOnlySpan<byte> batch, ref LogPlace place, List<TreeChange> changes)
    {
        if (!IsWhole(batch) || BinaryPrimitives.ReadUInt32LittleEndian(batch[24..]) != place.Predecessor)
        {
            return false;
        }

        var found = new List<TreeChange>();
        for (ReadOnlySpan<byte> rest = batch[HeaderBytes..]; !rest.IsEmpty; rest = rest[BytesOf(found[^1])..])
        {
            found.Add(
                TryReadChange(rest) ?? throw new ShareDamagedException($"the log is malformed at {place.Position}")
            );
        }

        changes.AddRange(found);
        place = Behind(batch, place);
        return true;
    }

    private static LogPlace Behind(ReadOnlySpan<byte> batch, LogPlace place) =>
        new(
            place.Position + Pad(batch.Length) + (HasParity(batch) ? FileLimits.BlockBytes : 0),
            BinaryPrimitives.ReadUInt32LittleEndian(batch)
        );

    private static TreeChange? TryReadChange(ReadOnlySpan<byte> from)
    {
        if (from.Length < LengthsBytes)
        {
            return null;
        }

        int keyBytes = BinaryPrimitives.ReadUInt16LittleEndian(from);
        int stored = BinaryPrimitives.ReadUInt16LittleEndian(from[2..]);
        int valueBytes = stored == Removal ? 0 : stored;
        from = from[LengthsBytes..];
        return TreePage.IsValidEntry(keyBytes, valueBytes) && keyBytes + valueBytes <= from.Length
            ? new(from[..keyBytes].ToArray(), stored == Removal ? null : from.Slice(keyBytes, valueBytes).ToArray())
            : null;
    }
}
