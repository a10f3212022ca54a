using System.Buffers.Binary;
using Storage.Coding;

namespace Storage.Hosting.Flight;

/// <summary>
/// The flight recorder's file: a ring of slots without a header. Each slot is checked alone, so damage costs only the
/// records that it has hit. Numbers are little-endian.
/// <code>
/// 0 version | 1 kind | 2 zero | 4 epoch | 8 sequence | 16 time | 24 A | 32 B | 40 C | 48 D | 56 zero | 60 CRC-32C
/// </code>
/// </summary>
public static class FlightFile
{
    /// <summary>The file's name in a daemon's folder.</summary>
    public const string Name = "flight";

    /// <summary>Bytes of a slot. A slot never crosses a sector.</summary>
    public const int SlotBytes = 64;

    /// <summary>Slots in the file. The record with sequence n lies in slot n modulo this number.</summary>
    public const int Slots = 16 << 10;

    /// <summary>Bytes of the file.</summary>
    public const int Bytes = Slots * SlotBytes;

    private const byte FormatVersion = 1;
    private const int ChecksumAt = SlotBytes - sizeof(uint);

    /// <summary>Puts records into slots, in their order and without empty slots.</summary>
    public static byte[] Encode(IReadOnlyList<FlightRecord> records)
    {
        var slots = new byte[records.Count * SlotBytes];
        for (int i = 0; i < records.Count; i++)
        {
            Write(slots.AsSpan(i * SlotBytes), (ulong)i, records[i]);
        }

        return slots;
    }

    /// <summary>Reads the records that are whole from any bytes; never fails.</summary>
    /// <param name="slots">The file, or a part of it from its start.</param>
    /// <param name="damaged">How many slots are neither whole nor empty.</param>
    /// <returns>The records, oldest first.</returns>
    public static List<FlightRecord> Decode(ReadOnlySpan<byte> slots, out int damaged) =>
        [.. Scan(slots, out damaged).OrderBy(slot => slot.Sequence).Select(slot => slot.Record)];

    /// <summary>Reads the bytes of a folder's file, also while its daemon writes to it.</summary>
    /// <exception cref="IOException">There is none, or the disk fails.</exception>
    public static byte[] Load(string folder)
    {
        using var file = new FileStream(
            Path.Combine(folder, Name),
            FileMode.Open,
            FileAccess.Read,
            FileShare.ReadWrite
        );
        return Load(file);
    }

    internal static byte[] Load(Stream file)
    {
        var slots = new byte[Bytes];
        int length = file.ReadAtLeast(slots, Bytes, throwOnEndOfStream: false);
        return length == Bytes ? slots : slots[..length];
    }

    /// <summary>The sequence with which a daemon goes on in a file.</summary>
    internal static ulong NextSequence(ReadOnlySpan<byte> slots) =>
        Scan(slots, out _).Aggregate(0UL, (next, slot) => Math.Max(next, slot.Sequence + 1));

    internal static void Write(Span<byte> slot, ulong sequence, in FlightRecord record)
    {
        slot[..SlotBytes].Clear();
        slot[0] = FormatVersion;
        slot[1] = (byte)record.Kind;
        BinaryPrimitives.WriteUInt32LittleEndian(slot[4..], record.Epoch);
        BinaryPrimitives.WriteUInt64LittleEndian(slot[8..], sequence);
        BinaryPrimitives.WriteInt64LittleEndian(slot[16..], record.UnixMicroseconds);
        BinaryPrimitives.WriteInt64LittleEndian(slot[24..], record.A);
        BinaryPrimitives.WriteInt64LittleEndian(slot[32..], record.B);
        BinaryPrimitives.WriteInt64LittleEndian(slot[40..], record.C);
        BinaryPrimitives.WriteInt64LittleEndian(slot[48..], record.D);
        BinaryPrimitives.WriteUInt32LittleEndian(slot[ChecksumAt..], Crc32C.Compute(slot[..ChecksumAt]));
    }

    private static List<(ulong Sequence, FlightRecord Record)> Scan(ReadOnlySpan<byte> slots, out int damaged)
    {
        List<(ulong, FlightRecord)> found = [];
        damaged = 0;
        for (int at = 0; at < slots.Length; at += SlotBytes)
        {
            ReadOnlySpan<byte> slot = slots.Slice(at, Math.Min(SlotBytes, slots.Length - at));
            if (!IsWhole(slot))
            {
                damaged += slot.ContainsAnyExcept((byte)0) ? 1 : 0;
                continue;
            }

            var record = new FlightRecord(
                BinaryPrimitives.ReadInt64LittleEndian(slot[16..]),
                (FlightKind)slot[1],
                BinaryPrimitives.ReadUInt32LittleEndian(slot[4..]),
                BinaryPrimitives.ReadInt64LittleEndian(slot[24..]),
                BinaryPrimitives.ReadInt64LittleEndian(slot[32..]),
                BinaryPrimitives.ReadInt64LittleEndian(slot[40..]),
                BinaryPrimitives.ReadInt64LittleEndian(slot[48..])
            );
            found.Add((BinaryPrimitives.ReadUInt64LittleEndian(slot[8..]), record));
        }

        return found;
    }

    private static bool IsWhole(ReadOnlySpan<byte> slot) =>
        slot.Length == SlotBytes
        && slot[0] == FormatVersion
        && BinaryPrimitives.ReadUInt32LittleEndian(slot[ChecksumAt..]) == Crc32C.Compute(slot[..ChecksumAt])
        && FlightRecord.IsTime(BinaryPrimitives.ReadInt64LittleEndian(slot[16..]));
}
