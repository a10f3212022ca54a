using System.Buffers.Binary;
using System.Runtime.InteropServices;
using Storage.Invariants;

namespace Storage.Files;

/// <summary>A key and its value, valid until the tree is changed or the caller awaits something.</summary>
internal readonly ref struct TreeEntry(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
{
    public ReadOnlySpan<byte> Key { get; } = key;

    public ReadOnlySpan<byte> Value { get; } = value;
}

/// <summary>Where a page lies: block i64, block of the copy i64, CRC-32C u32.</summary>
/// <param name="Block">The page's first block, or the place of a <see cref="ScatteredPage"/>; 0 for none.</param>
/// <param name="Copy">The same for its second copy, so that one lost block does not hide many files. Every branch has
/// one. In a redundant share so have the leaves, except those with only the data of small files.</param>
/// <param name="Checksum">The page's checksum.</param>
internal readonly record struct PagePointer(long Block, long Copy, uint Checksum)
{
    public const int Bytes = 20;

    public bool IsNone => Block == 0;

    public static PagePointer Read(ReadOnlySpan<byte> from) =>
        new(
            BinaryPrimitives.ReadInt64LittleEndian(from),
            BinaryPrimitives.ReadInt64LittleEndian(from[8..]),
            BinaryPrimitives.ReadUInt32LittleEndian(from[16..])
        );

    public void Write(Span<byte> to)
    {
        BinaryPrimitives.WriteInt64LittleEndian(to, Block);
        BinaryPrimitives.WriteInt64LittleEndian(to[8..], Copy);
        BinaryPrimitives.WriteUInt32LittleEndian(to[16..], Checksum);
    }
}

/// <summary>
/// The entries of one page of the tree, in the order of their keys. A branch's values are <see cref="PagePointer"/>s,
/// and its first key is empty.
/// <code>
/// level u8, 0 u8, entries u16, and for each entry: key's length u16, value's length u16, key, value; then zeroes
/// </code>
/// </summary>
internal sealed class TreePage
{
    public const int Blocks = 4;
    public const int Bytes = Blocks * FileLimits.BlockBytes;
    public const int LongestKey = 300;
    public const int LongestValue = 4096;
    public const int HighestLevel = 12;

    private const int HeaderBytes = 4;
    private const int LengthsBytes = 4;

    private readonly List<ushort> _starts = [];
    private int _end = HeaderBytes;

    /// <summary>The page's memory, to be filled before <see cref="TryParse"/>.</summary>
    public byte[] Memory { get; } = new byte[Bytes];

    public int Count => _starts.Count;

    /// <summary>The bytes that header and entries take.</summary>
    public int UsedBytes => _end;

    public static bool IsValidEntry(int keyBytes, int valueBytes) =>
        keyBytes is >= TreeKeys.PrefixBytes and <= LongestKey && valueBytes <= LongestValue;

    /// <summary>The bytes that an entry takes.</summary>
    public static int BytesFor(int keyBytes, int valueBytes) => LengthsBytes + keyBytes + valueBytes;

    public ReadOnlySpan<byte> KeyAt(int index) => Memory.AsSpan(_starts[index] + LengthsBytes, Read(_starts[index]));

    public Span<byte> ValueAt(int index)
    {
        int start = _starts[index];
        return Memory.AsSpan(start + LengthsBytes + Read(start), Read(start + 2));
    }

    /// <summary>Where an entry begins; for the index behind the last entry, where that one ends.</summary>
    public int StartOf(int index) => index < Count ? _starts[index] : _end;

    /// <summary>The index of a key, or the complement of the index at which it belongs.</summary>
    public int Find(ReadOnlySpan<byte> key)
    {
        (int low, int high) = (0, Count);
        while (low < high)
        {
            int middle = (low + high) >>> 1;
            int order = KeyAt(middle).SequenceCompareTo(key);
            if (order == 0)
            {
                return middle;
            }

            (low, high) = order < 0 ? (middle + 1, high) : (low, middle);
        }

        return ~low;
    }

    public bool HasRoomFor(int keyBytes, int valueBytes) => _end + BytesFor(keyBytes, valueBytes) <= Bytes;

    public void Insert(int index, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        Invariant.Holds(HasRoomFor(key.Length, value.Length));
        int start = StartOf(index);
        Shift(index, LengthsBytes + key.Length + value.Length);
        _starts.Insert(index, (ushort)start);
        BinaryPrimitives.WriteUInt16LittleEndian(Memory.AsSpan(start), (ushort)key.Length);
        BinaryPrimitives.WriteUInt16LittleEndian(Memory.AsSpan(start + 2), (ushort)value.Length);
        key.CopyTo(Memory.AsSpan(start + LengthsBytes));
        value.CopyTo(Memory.AsSpan(start + LengthsBytes + key.Length));
    }

    public void RemoveAt(int index)
    {
        Shift(index + 1, StartOf(index) - StartOf(index + 1));
        _starts.RemoveAt(index);
    }

    /// <summary>Empties the key of a branch's first entry.</summary>
    public void ClearFirstKey()
    {
        Span<byte> pointer = stackalloc byte[PagePointer.Bytes];
        ValueAt(0).CopyTo(pointer);
        RemoveAt(0);
        Insert(0, [], pointer);
    }

    /// <summary>Moves the entries from an index on to the end of another page.</summary>
    public void MoveTail(int index, TreePage to)
    {
        for (int i = index; i < Count; i++)
        {
            to.Insert(to.Count, KeyAt(i), ValueAt(i));
        }

        _end = StartOf(index);
        _starts.RemoveRange(index, Count - index);
    }

    public void Clear()
    {
        _starts.Clear();
        _end = HeaderBytes;
    }

    public void Encode(int level, Span<byte> to)
    {
        Memory.AsSpan(0, _end).CopyTo(to);
        to[_end..Bytes].Clear();
        (to[0], to[1]) = ((byte)level, 0);
        BinaryPrimitives.WriteUInt16LittleEndian(to[2..], (ushort)Count);
    }

    /// <summary>Finds the entries in <see cref="Memory"/>.</summary>
    /// <returns>False if that holds no page of this level.</returns>
    public bool TryParse(int level)
    {
        Clear();
        for (int i = 0, count = Read(2); i < count; i++)
        {
            if (_end + LengthsBytes > Bytes)
            {
                return false;
            }

            (int keyBytes, int valueBytes) = (Read(_end), Read(_end + 2));
            bool isValid =
                (level > 0 && i == 0 ? keyBytes == 0 : IsValidEntry(keyBytes, valueBytes))
                && (level == 0 || valueBytes == PagePointer.Bytes);
            if (!isValid || !HasRoomFor(keyBytes, valueBytes))
            {
                return false;
            }

            _starts.Add((ushort)_end);
            _end += LengthsBytes + keyBytes + valueBytes;
            if (i > 0 && KeyAt(i - 1).SequenceCompareTo(KeyAt(i)) >= 0)
            {
                return false;
            }
        }

        return Memory[0] == level && Count > 0;
    }

    private int Read(int at) => BinaryPrimitives.ReadUInt16LittleEndian(Memory.AsSpan(at));

    private void Shift(int index, int bytes)
    {
        int start = StartOf(index);
        Memory.AsSpan(start, _end - start).CopyTo(Memory.AsSpan(start + bytes));
        _end += bytes;
        foreach (ref ushort later in CollectionsMarshal.AsSpan(_starts)[index..])
        {
            later = (ushort)(later + bytes);
        }
    }
}
