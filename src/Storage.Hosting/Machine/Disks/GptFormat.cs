using System.Text;
using Storage.Coding;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Machine.Disks;

/// <summary>
/// Decodes a GUID partition table. A disk has two copies of it, and either is enough:
/// <code>
/// | protective MBR | header | entries | … partitions … | entries | header |
///
/// header  0 "EFI PART"   12 its length   16 its CRC-32   24 its sector   56 the table's id
///         72 first sector of the entries   80 their count   84 length of each   88 their CRC-32
/// entry   0 type   16 id   32 first sector   40 last sector   48 flags   56 name in UTF-16
/// </code>
/// </summary>
internal static class GptFormat
{
    /// <summary>So many bytes at either end of a disk hold a copy with the usual 128 entries.</summary>
    public const int CopyBytes = 32 << 10;

    private const int ShortestHeader = 92;
    private const int EntryBytes = 128;
    private const int MostEntries = 4096;

    private static readonly string[] s_flags = ["RequiredPartition", "NoBlockIOProtocol", "LegacyBIOSBootable"];

    /// <summary>Whether a disk's first sector or its first header says that it has a GPT.</summary>
    public static bool IsAnnounced(ReadOnlySpan<byte> start, int sectorBytes) =>
        (start[450] == 0xee && ReadUInt16LittleEndian(start[510..]) == 0xaa55)
        || start[sectorBytes..].StartsWith("EFI PART"u8);

    /// <summary>Decodes one copy.</summary>
    /// <param name="read">Reads whole sectors at an offset.</param>
    /// <param name="diskBytes">The disk's size.</param>
    /// <param name="sectorBytes">Its logical sector size.</param>
    /// <param name="isBackup">The copy at the disk's end.</param>
    /// <returns>Null if that copy is missing or damaged.</returns>
    public static PartitionTable? Decode(Func<long, int, byte[]> read, long diskBytes, int sectorBytes, bool isBackup)
    {
        long sectors = diskBytes / sectorBytes,
            place = isBackup ? sectors - 1 : 1;
        ReadOnlySpan<byte> header = read(place * sectorBytes, sectorBytes);
        long first = ReadInt64LittleEndian(header[72..]);
        int count = ReadInt32LittleEndian(header[80..]);
        if (
            !IsSound(header, place)
            || count is < 1 or > MostEntries
            || ReadInt32LittleEndian(header[84..]) != EntryBytes
        )
        {
            return null;
        }

        int taken = ((count * EntryBytes) + sectorBytes - 1) / sectorBytes;
        if (first < 2 || first > sectors - taken)
        {
            return null;
        }

        ReadOnlySpan<byte> entries = read(first * sectorBytes, taken * sectorBytes).AsSpan(0, count * EntryBytes);
        return
            ReflectedCrc.Crc32.Compute(entries) == ReadUInt32LittleEndian(header[88..])
            && DecodeEntries(entries, sectorBytes) is { } partitions
            ? new PartitionTable(new Guid(header[56..72]), diskBytes, partitions)
            : null;
    }

    private static bool IsSound(ReadOnlySpan<byte> header, long place)
    {
        int length = ReadInt32LittleEndian(header[12..]);
        return header.StartsWith("EFI PART"u8)
            && length >= ShortestHeader
            && length <= header.Length
            && ReadInt64LittleEndian(header[24..]) == place
            && ReflectedCrc.Crc32.Compute([.. header[..16], 0, 0, 0, 0, .. header[20..length]])
                == ReadUInt32LittleEndian(header[16..]);
    }

    private static List<Partition>? DecodeEntries(ReadOnlySpan<byte> entries, int sectorBytes)
    {
        List<Partition> partitions = [];
        for (int index = 0; index < entries.Length / EntryBytes; index++)
        {
            ReadOnlySpan<byte> entry = entries.Slice(index * EntryBytes, EntryBytes);
            var type = new Guid(entry[..16]);
            if (type == Guid.Empty)
            {
                continue;
            }

            long first = ReadInt64LittleEndian(entry[32..]),
                last = ReadInt64LittleEndian(entry[40..]);
            if (first < 0 || last < first || last >= long.MaxValue / sectorBytes)
            {
                return null;
            }

            string name = Encoding.Unicode.GetString(entry[56..]).Split('\0')[0];
            partitions.Add(
                new Partition(
                    index + 1,
                    first * sectorBytes,
                    (last + 1 - first) * sectorBytes,
                    type,
                    new Guid(entry[16..32]),
                    name
                )
                {
                    Attributes = DescribeFlags(ReadUInt64LittleEndian(entry[48..])),
                }
            );
        }

        return partitions;
    }

    // In sfdisk's words. The meaning of the last 16 bits depends on the partition's type.
    private static string DescribeFlags(ulong flags) =>
        string.Join(
            ' ',
            from bit in Enumerable.Range(0, s_flags.Length).Concat(Enumerable.Range(48, 16))
            where (flags >> bit & 1) != 0
            select bit < s_flags.Length ? s_flags[bit] : $"GUID:{bit}"
        );
}
