using System.Buffers.Binary;
using Storage.Coding;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// One write to the journal ring, little-endian, padded to 4 KiB:
/// <code>
///  0 magic(4)  4 version(1)  5 zero(3)  8 epoch(8)  16 batch sequence(8)  24 first transaction(8)
/// 32 transactions(4)  36 payload length(4)  40 store id(16)  56 CRC-32C of all of it with this field zero(4)
/// 60 CRC-32C of the first 56 bytes and of the payload without its data(4); zero up to release 1.4, which ignores it
/// 64 payload: per transaction meta length(4), data length(4), meta, data
/// padding: see <see cref="PageChecksums"/>
/// </code>
/// The epoch grows with every mount, the sequence by one with every batch: what an earlier turn of the ring left behind
/// never passes for a continuation.
/// </summary>
internal static class JournalFormat
{
    public const int HeaderSize = 64;
    private const uint Magic = 0x4C4E4A53; // "SJNL"
    private const byte Version = 1;
    private const int CrcOffset = 56;
    private const int StepsCrcOffset = 60;

    public static void WriteHeader(Span<byte> bytes, JournalBatch batch, ulong epoch, Guid store)
    {
        Span<byte> header = bytes[..HeaderSize];
        header.Clear();
        BinaryPrimitives.WriteUInt32LittleEndian(header, Magic);
        header[4] = Version;
        BinaryPrimitives.WriteUInt64LittleEndian(header[8..], epoch);
        BinaryPrimitives.WriteUInt64LittleEndian(header[16..], batch.Sequence);
        BinaryPrimitives.WriteUInt64LittleEndian(header[24..], batch.FirstTransaction);
        BinaryPrimitives.WriteInt32LittleEndian(header[32..], batch.Transactions);
        BinaryPrimitives.WriteInt32LittleEndian(header[36..], bytes.Length - HeaderSize);
        store.TryWriteBytes(header[40..]);
        BinaryPrimitives.WriteUInt32LittleEndian(header[StepsCrcOffset..], ChecksumOfSteps(bytes)!.Value);
        BinaryPrimitives.WriteUInt32LittleEndian(
            header[CrcOffset..],
            PageChecksums.Write(batch.Span[..batch.PaddedLength], bytes.Length)
        );
    }

    /// <summary>Reads the fixed part; false if it is not the start of a batch of this store with this
    /// sequence.</summary>
    public static bool TryReadHeader(
        ReadOnlySpan<byte> header,
        Guid store,
        ulong sequence,
        out ulong epoch,
        out int length
    )
    {
        epoch = BinaryPrimitives.ReadUInt64LittleEndian(header[8..]);
        int payload = BinaryPrimitives.ReadInt32LittleEndian(header[36..]);
        length = payload + HeaderSize;
        return BinaryPrimitives.ReadUInt32LittleEndian(header) == Magic
            && header[4] == Version
            && BinaryPrimitives.ReadUInt64LittleEndian(header[16..]) == sequence
            && payload >= 0
            && payload <= Reactor.BufferPool.LargestBuffer - HeaderSize
            && new Guid(header.Slice(40, 16)) == store;
    }

    /// <summary>Whether bytes begin a batch of this store that was written after the one that is missing: with a
    /// later sequence in the same epoch, or in a later epoch.</summary>
    public static bool TryReadLater(
        ReadOnlySpan<byte> bytes,
        Guid store,
        ulong epoch,
        ulong missing,
        out ulong sequence,
        out ulong found
    )
    {
        sequence = BinaryPrimitives.ReadUInt64LittleEndian(bytes[16..]);
        return TryReadHeader(bytes, store, sequence, out found, out _)
            && (found > epoch || (found == epoch && sequence > missing));
    }

    /// <summary>Whether bytes are the header of the expected batch, but for damage to one field. A header from an
    /// earlier turn of the ring differs in two.</summary>
    public static bool Resembles(ReadOnlySpan<byte> header, Guid store, ulong epoch, ulong sequence, ulong transaction)
    {
        ReadOnlySpan<bool> matches =
        [
            BinaryPrimitives.ReadUInt64LittleEndian(header[8..]) == epoch,
            BinaryPrimitives.ReadUInt64LittleEndian(header[16..]) == sequence,
            BinaryPrimitives.ReadUInt64LittleEndian(header[24..]) == transaction,
            new Guid(header.Slice(40, 16)) == store,
        ];
        return matches.Count(false) <= 1;
    }

    /// <summary>Checks the whole batch and fills in its numbers; false if its header or its steps are damaged. Damage
    /// of any kind is noted in <see cref="JournalBatch.Damage"/>.</summary>
    public static bool TryComplete(Span<byte> bytes, JournalBatch batch)
    {
        uint stored = BinaryPrimitives.ReadUInt32LittleEndian(bytes[CrcOffset..]);
        bytes.Slice(CrcOffset, 4).Clear();
        batch.Damage =
            Crc32C.Compute(bytes) == stored
                ? null
                : PageChecksums.Examine(batch.Span[..batch.PaddedLength], bytes.Length, stored);
        if (
            batch.Damage is not null
            && ChecksumOfSteps(bytes) != BinaryPrimitives.ReadUInt32LittleEndian(bytes[StepsCrcOffset..])
        )
        {
            return false;
        }

        batch.Sequence = BinaryPrimitives.ReadUInt64LittleEndian(bytes[16..]);
        batch.FirstTransaction = BinaryPrimitives.ReadUInt64LittleEndian(bytes[24..]);
        batch.Transactions = BinaryPrimitives.ReadInt32LittleEndian(bytes[32..]);
        batch.LastTransaction = batch.FirstTransaction + (ulong)batch.Transactions - 1;
        batch.Length = bytes.Length;
        return true;
    }

    /// <summary>Whether bytes are the undamaged batch with a sequence. It clears their checksum.</summary>
    public static bool IsWhole(Span<byte> bytes, Guid store, ulong sequence)
    {
        uint stored = BinaryPrimitives.ReadUInt32LittleEndian(bytes[CrcOffset..]);
        bytes.Slice(CrcOffset, 4).Clear();
        return TryReadHeader(bytes, store, sequence, out _, out int length)
            && length <= bytes.Length
            && Crc32C.Compute(bytes[..length]) == stored;
    }

    // Null if the transactions' lengths do not add up.
    private static uint? ChecksumOfSteps(ReadOnlySpan<byte> bytes)
    {
        uint checksum = Crc32C.Compute(bytes[..CrcOffset]);
        ReadOnlySpan<byte> rest = bytes[HeaderSize..];
        while (rest.Length >= Journal.TransactionHeader)
        {
            long dataAt = Journal.TransactionHeader + (long)BinaryPrimitives.ReadUInt32LittleEndian(rest);
            long end = dataAt + BinaryPrimitives.ReadUInt32LittleEndian(rest[4..]);
            if (end > rest.Length)
            {
                return null;
            }

            checksum = Crc32C.Compute(rest[..(int)dataAt], checksum);
            rest = rest[(int)end..];
        }

        return rest.IsEmpty ? checksum : null;
    }
}
