using System.Buffers.Binary;
using Storage.Coding;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// The first block of a device that holds only a journal, and a copy in the second: <c>0 magic(8) 8 version(1) 9
/// zero(7) 16 store id(16) 32 journal id(16) 4092 CRC-32C(4)</c>. The store's superblock says where the ring lies.
/// </summary>
/// <param name="Store">The store that the journal belongs to.</param>
/// <param name="Journal">Chosen anew by each mkfs, so that a store made again under its old id refuses its old
/// journal.</param>
internal sealed record JournalLabel(Guid Store, Guid Journal)
{
    private const ulong Magic = 0x31304C4E4A525453; // "STRJNL01"
    private const byte Version = 1;
    private const int BlockSize = StoreLimits.BlockSize;
    private const int ChecksumAt = BlockSize - sizeof(uint);

    /// <summary>True if a device begins like a journal device, even a damaged one.</summary>
    public static bool HasMagic(ReadOnlySpan<byte> start) =>
        start.Length >= BlockSize && BinaryPrimitives.ReadUInt64LittleEndian(start) == Magic;

    /// <summary>Reads the label from the start of a device: from the first block, or else from the copy.</summary>
    /// <returns>Null if neither holds a sound label of a version that this build knows.</returns>
    public static JournalLabel? Find(ReadOnlySpan<byte> start) =>
        Read(start) ?? (start.Length > BlockSize ? Read(start[BlockSize..]) : null);

    /// <summary>Fills one block.</summary>
    public void Write(Span<byte> block)
    {
        block[..BlockSize].Clear();
        BinaryPrimitives.WriteUInt64LittleEndian(block, Magic);
        block[8] = Version;
        Store.TryWriteBytes(block[16..]);
        Journal.TryWriteBytes(block[32..]);
        BinaryPrimitives.WriteUInt32LittleEndian(block[ChecksumAt..], Crc32C.Compute(block[..ChecksumAt]));
    }

    private static JournalLabel? Read(ReadOnlySpan<byte> block) =>
        HasMagic(block)
        && block[8] == Version
        && BinaryPrimitives.ReadUInt32LittleEndian(block[ChecksumAt..]) == Crc32C.Compute(block[..ChecksumAt])
            ? new JournalLabel(new Guid(block.Slice(16, 16)), new Guid(block.Slice(32, 16)))
            : null;
}
