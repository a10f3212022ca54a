using System.Buffers.Binary;
using Microsoft.Win32.SafeHandles;
using Storage.Wire;

namespace Storage.ObjectStore.Metadata;

/// <summary>
/// Reads the blocks of a table file, each against its checksum. Thread-safe.
/// <code>
/// file      { block compression(1) checksum(4) } footer
/// footer    kind of checksums(1) handles of the list of parts and of the index(40) version(4) magic(8)
/// </code>
/// </summary>
internal sealed unsafe class TableBlockReader
{
    public const int FooterBytes = 53;
    public const int Trailer = 5;

    private const int Version = 5;
    private const ulong Magic = 0x88E241B785F4CFF7;
    private const byte Xxh3 = 4;
    private const int UsualBytes = 32 << 10;

    [ThreadStatic]
    private static byte[]? s_buffer;

    [ThreadStatic]
    private static long s_blocks;

    private readonly SafeFileHandle _file;

    /// <summary>Reads the footer of a file, which stays the caller's.</summary>
    /// <exception cref="MalformedDataException">The file is of another kind or version.</exception>
    public TableBlockReader(SafeFileHandle file)
    {
        _file = file;
        Span<byte> footer = stackalloc byte[FooterBytes];
        long at = RandomAccess.GetLength(file) - FooterBytes;
        TableBlock.Expect(at > 0 && RandomAccess.Read(file, footer, at) == FooterBytes && footer[0] == Xxh3);
        (_, Parts, Index) = ReadFooter(footer);
    }

    /// <summary>Blocks that the calling thread has read from any file.</summary>
    public static long BlocksReadByThisThread => s_blocks;

    /// <summary>The block that names the filter, the properties and the deleted ranges.</summary>
    public BlockHandle Parts { get; }

    /// <summary>The index of the index's partitions.</summary>
    public BlockHandle Index { get; }

    /// <summary>Takes a footer apart.</summary>
    /// <exception cref="MalformedDataException">The file is of another kind or version.</exception>
    public static (byte Checksums, BlockHandle Parts, BlockHandle Index) ReadFooter(ReadOnlySpan<byte> footer)
    {
        var end = new WireReader(footer[^(sizeof(int) + sizeof(ulong))..]);
        TableBlock.Expect(footer[0] is > 0 and <= Xxh3 && end.ReadInt32() == Version && end.ReadUInt64() == Magic);
        var handles = new WireReader(footer[1..]);
        return (footer[0], BlockHandle.Read(ref handles), BlockHandle.Read(ref handles));
    }

    /// <summary>Whether a block fits the checksum in its trailer, which is of the kind that the footer names.</summary>
    public static bool HasChecksum(ReadOnlySpan<byte> block, byte kind)
    {
        fixed (byte* bytes = block)
        {
            uint checksum = RocksLibrary.ComputeBuiltinChecksum(kind, bytes, (nuint)(block.Length - sizeof(uint)));
            return checksum == BinaryPrimitives.ReadUInt32LittleEndian(block[^sizeof(uint)..]);
        }
    }

    /// <summary>Reads a block, which is valid until the calling thread reads another one.</summary>
    /// <exception cref="MalformedDataException">It is damaged or compressed.</exception>
    public ReadOnlySpan<byte> Read(BlockHandle handle)
    {
        int length = handle.Length + Trailer;
        Span<byte> block =
            length > UsualBytes ? new byte[length] : (s_buffer ??= new byte[UsualBytes]).AsSpan(0, length);
        s_blocks++;
        TableBlock.Expect(RandomAccess.Read(_file, block, handle.Offset) == length && block[handle.Length] == 0);
        TableBlock.Expect(HasChecksum(block, Xxh3));
        return block[..handle.Length];
    }
}
