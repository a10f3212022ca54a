using System.Buffers.Binary;
using Storage.Wire;

namespace Storage.ObjectStore.Metadata;

/// <summary>Where a block lies in its table file, in bytes and without its trailer.</summary>
internal readonly record struct BlockHandle(long Offset, int Length)
{
    private const int Longest = 16 << 20;

    /// <exception cref="MalformedDataException">The bytes are no handle.</exception>
    public static BlockHandle Read(ref WireReader reader) =>
        new(TableBlock.ReadNumber(ref reader, 1L << 48), (int)TableBlock.ReadNumber(ref reader, Longest));
}

/// <summary>
/// A block of one of RocksDB's table files: <c>{ entry } { offset of a restart(4) } restarts(4)</c>. Entries are in
/// order, and leave out the bytes that their key shares with the one before. At a restart they share none.
/// <code>
/// entry          shared own value's-length key value
/// index entry    0 own key handle      (the key is at least the last one of the handle's block)
/// </code>
/// Every member throws <see cref="MalformedDataException"/> for a block that is laid out otherwise.
/// </summary>
internal readonly ref struct TableBlock
{
    /// <summary>Keys of data end with so many bytes: their kind(1) and a sequence number(7).</summary>
    public const int KeyTrailer = 8;

    private const int LongestKey = 4096;
    private const byte Deletion = 0;
    private const byte Value = 1;
    private readonly ReadOnlySpan<byte> _entries;
    private readonly ReadOnlySpan<byte> _restarts;

    public TableBlock(ReadOnlySpan<byte> block)
    {
        // Other layouts set the highest bits of the count.
        uint count = block.Length < sizeof(int) ? 0 : BinaryPrimitives.ReadUInt32LittleEndian(block[^sizeof(int)..]);
        Expect(count > 0 && count < block.Length / sizeof(int));
        _entries = block[..^(((int)count + 1) * sizeof(int))];
        _restarts = block[_entries.Length..^sizeof(int)];
    }

    /// <summary>How many restarts it has. In an index, every entry is one.</summary>
    private int Restarts => _restarts.Length / sizeof(int);

    /// <summary>Reads a number from 0 to a limit, with 7 bits in each byte.</summary>
    public static long ReadNumber(ref WireReader reader, long most)
    {
        byte next = reader.ReadByte();
        long number = next & 0x7F;
        for (int shift = 7; next >= 0x80; shift += 7)
        {
            Expect(shift < 56);
            next = reader.ReadByte();
            number |= (long)(next & 0x7F) << shift;
        }

        Expect(number <= most);
        return number;
    }

    /// <summary>Refuses a file unless a condition holds.</summary>
    public static void Expect(bool condition)
    {
        if (!condition)
        {
            Refuse();
        }

        static void Refuse() => throw new MalformedDataException("a table file is not laid out as expected");
    }

    /// <summary>In an index: finds the block that would have a key.</summary>
    /// <returns>False if the key is beyond all blocks.</returns>
    public bool TryFindInIndex(ReadOnlySpan<byte> key, out BlockHandle handle)
    {
        int found = CountRestartsBelow(key, isIndex: true);
        handle = default;
        for (int entry = Math.Max(0, found - 1); entry <= found && entry < Restarts; entry++)
        {
            var reader = new WireReader(From(entry));
            ReadRestartKey(ref reader, isIndex: true);
            handle = BlockHandle.Read(ref reader);
            Expect(reader.Remaining == (entry + 1 < Restarts ? From(entry + 1).Length : 0)); // none was passed over
        }

        return found < Restarts;
    }

    /// <summary>Copies all entries of an index.</summary>
    public (KeyRanges Ranges, BlockHandle[] Blocks) ReadIndex()
    {
        byte[][] keys = new byte[Restarts][];
        var blocks = new BlockHandle[Restarts];
        var reader = new WireReader(_entries);
        for (int entry = 0; entry < keys.Length; entry++)
        {
            keys[entry] = ReadRestartKey(ref reader, isIndex: true).ToArray();
            blocks[entry] = BlockHandle.Read(ref reader);
        }

        Expect(reader.Remaining == 0);
        return (new KeyRanges(keys), blocks);
    }

    /// <summary>The blocks that an index names; none in a file that only deletes ranges.</summary>
    public List<BlockHandle> ListHandles()
    {
        List<BlockHandle> blocks = [];
        for (var reader = new WireReader(_entries); reader.Remaining > 0; )
        {
            ReadRestartKey(ref reader, isIndex: true);
            blocks.Add(BlockHandle.Read(ref reader));
        }

        return blocks;
    }

    /// <summary>In a block of data: finds the newest entry of a key, and appends its value unless it deletes.</summary>
    /// <returns>False if the block has no entry of the key.</returns>
    [System.Runtime.CompilerServices.SkipLocalsInit]
    public bool TryFind(ReadOnlySpan<byte> key, WireWriter value)
    {
        Span<byte> current = stackalloc byte[LongestKey];
        var reader = new WireReader(From(Math.Max(0, CountRestartsBelow(key, isIndex: false) - 1)));
        for (int length = 0; reader.Remaining > 0; )
        {
            ReadOnlySpan<byte> found = ReadEntry(ref reader, current, ref length);
            Expect(length >= KeyTrailer);
            int order = current[..(length - KeyTrailer)].SequenceCompareTo(key);
            if (order == 0)
            {
                Expect(current[key.Length] == Value || (current[key.Length] == Deletion && found.IsEmpty));
                value.WriteRaw(found);
            }

            if (order >= 0)
            {
                return order == 0;
            }
        }

        return false;
    }

    /// <summary>Copies all entries of a block that is no index.</summary>
    public List<(byte[] Key, byte[] Value)> ToList()
    {
        List<(byte[], byte[])> entries = [];
        Span<byte> key = stackalloc byte[LongestKey];
        var reader = new WireReader(_entries);
        for (int length = 0; reader.Remaining > 0; )
        {
            byte[] value = ReadEntry(ref reader, key, ref length).ToArray();
            entries.Add((key[..length].ToArray(), value));
        }

        return entries;
    }

    /// <summary>Turns the last key into the next one, and gives that one's value.</summary>
    private static ReadOnlySpan<byte> ReadEntry(
        scoped ref WireReader reader,
        scoped Span<byte> key,
        scoped ref int length
    )
    {
        int shared = (int)ReadNumber(ref reader, length);
        int own = (int)ReadNumber(ref reader, key.Length - shared);
        int valueLength = (int)ReadNumber(ref reader, int.MaxValue);
        reader.ReadRaw(own).CopyTo(key[shared..]);
        length = shared + own;
        return reader.ReadRaw(valueLength);
    }

    private static ReadOnlySpan<byte> ReadRestartKey(scoped ref WireReader reader, bool isIndex)
    {
        Expect(reader.ReadByte() == 0);
        int length = (int)ReadNumber(ref reader, int.MaxValue);
        if (isIndex)
        {
            return reader.ReadRaw(length);
        }

        ReadNumber(ref reader, int.MaxValue);
        Expect(length >= KeyTrailer);
        return reader.ReadRaw(length)[..^KeyTrailer];
    }

    private int CountRestartsBelow(ReadOnlySpan<byte> key, bool isIndex)
    {
        (int low, int high) = (0, Restarts);
        while (low < high)
        {
            int middle = (low + high) >>> 1;
            var reader = new WireReader(From(middle));
            bool isBelow = ReadRestartKey(ref reader, isIndex).SequenceCompareTo(key) < 0;
            (low, high) = isBelow ? (middle + 1, high) : (low, middle);
        }

        return low;
    }

    private ReadOnlySpan<byte> From(int restart)
    {
        uint offset = BinaryPrimitives.ReadUInt32LittleEndian(_restarts[(restart * sizeof(int))..]);
        Expect(offset <= _entries.Length);
        return _entries[(int)offset..];
    }
}
