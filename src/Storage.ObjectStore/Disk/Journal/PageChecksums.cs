using System.Buffers.Binary;
using Storage.Coding;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Tells which pages of a journal batch are damaged. If the batch's padding has room, it ends with a CRC-32C of each 4
/// KiB of the batch, and one of those that is seeded with the batch's own. Releases up to 1.4 ignore the padding. The
/// field of the batch's own checksum is zero during all calls.
/// </summary>
internal static class PageChecksums
{
    private const int Page = StoreLimits.BlockSize;
    private const int Sector = 512;
    private const uint ReflectedPolynomial = 0x82F63B78;

    /// <summary>Fills the table in.</summary>
    /// <returns>The checksum of the whole batch, which follows from those of its pages.</returns>
    public static uint Write(Span<byte> padded, int length)
    {
        Span<byte> table = TableOf(padded, length);
        if (table.IsEmpty)
        {
            return Crc32C.Compute(padded[..length]);
        }

        uint whole = 0;
        for (int page = 0; page * Page < length; page++)
        {
            ReadOnlySpan<byte> bytes = PageOf(padded[..length], page);
            uint checksum = Crc32C.Compute(bytes);
            BinaryPrimitives.WriteUInt32LittleEndian(table[(page * sizeof(uint))..], checksum);
            whole =
                page == 0 ? checksum
                : bytes.Length == Page ? Crc32C.AppendBlock(whole, checksum)
                : Crc32C.Compute(bytes, whole);
        }

        BinaryPrimitives.WriteUInt32LittleEndian(table[^sizeof(uint)..], Crc32C.Compute(table[..^sizeof(uint)], whole));
        return whole;
    }

    /// <summary>Examines a batch that fails its checksum.</summary>
    /// <param name="padded">The batch with its padding.</param>
    /// <param name="length">Its length without that.</param>
    /// <param name="whole">The checksum that it should have.</param>
    public static BatchDamage Examine(Span<byte> padded, int length, uint whole)
    {
        ReadOnlySpan<byte> table = TableOf(padded, length);
        if (
            table.IsEmpty
            || Crc32C.Compute(table[..^sizeof(uint)], whole)
                != BinaryPrimitives.ReadUInt32LittleEndian(table[^sizeof(uint)..])
        )
        {
            return BatchDamage.Anywhere;
        }

        var damaged = new List<int>();
        bool mayBeTorn = false;
        for (int page = 0; page * Page < length; page++)
        {
            ReadOnlySpan<byte> bytes = PageOf(padded[..length], page);
            uint difference =
                Crc32C.Compute(bytes) ^ BinaryPrimitives.ReadUInt32LittleEndian(table[(page * sizeof(uint))..]);
            if (difference != 0)
            {
                damaged.Add(page);
                mayBeTorn |= !HasOneFlippedBit(bytes, difference);
            }
        }

        return damaged.Count > 0 ? new BatchDamage(damaged, mayBeTorn) : BatchDamage.Anywhere;
    }

    // A crash leaves whole sectors unwritten, so a single wrong bit is the disk's doing. The bit is not corrected: one
    // in 130 000 other damages looks the same, and would then pass for sound data.
    private static bool HasOneFlippedBit(ReadOnlySpan<byte> page, uint difference)
    {
        uint ofBit = 1;
        for (int bit = (page.Length * 8) - 1; bit >= 0; bit--)
        {
            ofBit = (ofBit >> 1) ^ ((ofBit & 1) * ReflectedPolynomial);
            if (ofBit == difference)
            {
                // An unwritten sector of a new ring differs in one bit from data that has only one bit set.
                ReadOnlySpan<byte> rest = page[(bit / 8 / Sector * Sector)..];
                return rest[..Math.Min(Sector, rest.Length)].ContainsAnyExcept((byte)0);
            }
        }

        return false;
    }

    private static ReadOnlySpan<byte> PageOf(ReadOnlySpan<byte> batch, int page) =>
        batch[(page * Page)..Math.Min((page + 1) * Page, batch.Length)];

    private static Span<byte> TableOf(Span<byte> padded, int length)
    {
        int bytes = ((padded.Length / Page) + 1) * sizeof(uint);
        return length + bytes <= padded.Length ? padded[^bytes..] : default;
    }
}

/// <summary>What is wrong with a journal batch.</summary>
/// <param name="Pages">The numbers of its damaged pages; null if any may be.</param>
/// <param name="MayBeTorn">Whether a crash during its write can explain the damage.</param>
internal sealed record BatchDamage(List<int>? Pages, bool MayBeTorn)
{
    public static BatchDamage Anywhere { get; } = new(null, MayBeTorn: true);

    /// <summary>Whether some bytes of the batch may be damaged.</summary>
    public bool Touches(int start, int length) =>
        Pages?.Exists(page => page >= start / StoreLimits.BlockSize && page * StoreLimits.BlockSize < start + length)
        ?? true;
}
