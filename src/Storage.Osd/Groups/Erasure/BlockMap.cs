using System.Buffers;
using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What every member of an erasure-coded PG knows of an object's data, though it holds only one shard: the size, and a
/// tag for each block. The tag is <see cref="Hole"/>, or it names the period between two snapshots in which the block
/// was written. So two versions of an object share a block exactly if they have the same tag for it, and an overwrite
/// within one period changes nothing here. An object without bytes has no map.
/// <code>
/// version(1) shard(1) bits(1) count(2) size(4), count tags(8 each), and for each block an index of so many bits
/// </code>
/// </summary>
internal readonly ref struct BlockMap
{
    /// <summary>Name of the attribute.</summary>
    public const string Attribute = "b";

    /// <summary>Where the member's shard stands: the only byte in which members differ.</summary>
    public const int ShardAt = 1;

    /// <summary>The tag of a block that reads as zeroes and takes no space.</summary>
    public const ulong Hole = 0;

    private const byte FormatVersion = 1;
    private const int HeaderBytes = 9;

    // By the number of tags, where a byte holds several indexes: the bytes that name only those tags.
    private static readonly SearchValues<byte>[] s_validBytes = [.. Enumerable.Range(0, 16).Select(ValidBytesFor)];

    private readonly ReadOnlySpan<byte> _tags;
    private readonly ReadOnlySpan<byte> _indexes;
    private readonly int _bits;

    /// <param name="packed">The attribute; empty for none.</param>
    /// <exception cref="MalformedDataException">The bytes are no map.</exception>
    public BlockMap(ReadOnlySpan<byte> packed)
    {
        Packed = packed;
        if (packed.IsEmpty)
        {
            return;
        }

        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, "block map");
        ReadOnlySpan<byte> header = reader.ReadRaw(HeaderBytes - 1);
        _bits = header[1];
        int count = BinaryPrimitives.ReadUInt16LittleEndian(header[2..]);
        Size = BinaryPrimitives.ReadUInt32LittleEndian(header[4..]);
        if (count == 0 || _bits != BitsFor(count) || Size > StripeLayout.LargestObjectBytes)
        {
            throw Garbled(Size, count, _bits);
        }

        Blocks = StripeLayout.BlocksOf(Size);
        _tags = reader.ReadRaw(count * sizeof(ulong));
        _indexes = reader.ReadRaw(((Blocks * _bits) + 7) / 8);
        reader.ExpectEnd();

        static MalformedDataException Garbled(long size, int tags, int bits) =>
            new($"a block map of {size} bytes with {tags} tags in {bits} bits");
    }

    public ReadOnlySpan<byte> Packed { get; }

    /// <summary>The object's length in bytes, as clients know it.</summary>
    public long Size { get; }

    public int Blocks { get; }

    /// <summary>The shard that the object with this map is; <see cref="PgInfo.NoShard"/> without a map.</summary>
    public int Shard => Packed.IsEmpty ? PgInfo.NoShard : Packed[ShardAt];

    /// <summary>An object's map; valid until a transaction changes the object.</summary>
    public static BlockMap Of(IObjectStore store, CollectionId collection, ObjectId? id) =>
        id is not null && store.TryGetAttribute(collection, id, Attribute, out ReadOnlyMemory<byte> packed)
            ? new BlockMap(packed.Span)
            : default;

    /// <summary>As <see cref="Of"/>, but a garbled map counts as none. Only for sums, never for what a client
    /// reads.</summary>
    public static BlockMap OrNone(IObjectStore store, CollectionId collection, ObjectId? id) =>
        id is not null && TryOf(store, collection, id, out BlockMap map) ? map : default;

    /// <summary>As <see cref="Of"/>; false if the object has the attribute, and its bytes are no map.</summary>
    public static bool TryOf(IObjectStore store, CollectionId collection, ObjectId id, out BlockMap map)
    {
        map = default;
        return !store.TryGetAttribute(collection, id, Attribute, out ReadOnlyMemory<byte> packed)
            || TryRead(packed.Span, out map);
    }

    /// <summary>Whether an object has the attribute, and its bytes are no map.</summary>
    public static bool IsGarbled(IObjectStore store, CollectionId collection, ObjectId id) =>
        !TryOf(store, collection, id, out _);

    /// <summary>Whether some bytes are no map.</summary>
    public static bool IsGarbled(ReadOnlySpan<byte> packed) => !TryRead(packed, out _);

    private static bool TryRead(ReadOnlySpan<byte> packed, out BlockMap map)
    {
        try
        {
            map = new BlockMap(packed);
            return !map.NamesUnknownTag();
        }
        catch (MalformedDataException)
        {
            map = default;
            return false;
        }
    }

    /// <summary>The tag of blocks that are written now.</summary>
    /// <param name="sequence">The newest snapshot that the object has taken account of, or 0.</param>
    public static ulong TagAfter(ulong sequence) => sequence + 1;

    /// <summary>A block's tag; blocks behind the end are holes.</summary>
    public ulong TagOf(int block) => block < Blocks ? TagAt(IndexOf(block)) : Hole;

    public bool HasData(int block) => TagOf(block) != Hole;

    /// <summary>The first block behind one that may have another tag. The holes behind the object's end go on to
    /// <see cref="int.MaxValue"/>.</summary>
    public int EndOfRun(int block)
    {
        if (block >= Blocks || _bits == 0)
        {
            return block < Blocks ? Blocks : int.MaxValue;
        }

        int index = IndexOf(block),
            first = block++;
        for (; block < Blocks && IndexOf(block) == index; block++)
        {
            // The last two bytes hold this index alone, so all that equal them are passed at once.
            if ((block + 1) * _bits % 16 == 0 && (block + 1 - first) * _bits >= 16)
            {
                ReadOnlySpan<ushort> pairs = MemoryMarshal.Cast<byte, ushort>(_indexes[((block * _bits / 16) * 2)..]);
                int same = pairs.IndexOfAnyExcept(pairs[0]) is >= 0 and int other ? other : pairs.Length;
                block += (same - 1) * 16 / _bits;
            }
        }

        return Math.Min(block, Blocks);
    }

    /// <summary>How many blocks are no holes.</summary>
    public int CountData()
    {
        int count = 0;
        if (_bits == 1)
        {
            // The map of an object that is being filled has two tags, and is counted with every write.
            foreach (byte eight in _indexes)
            {
                count += BitOperations.PopCount(eight);
            }

            return (TagAt(0) == Hole ? 0 : Blocks - count) + (TagAt(1) == Hole ? 0 : count);
        }

        for (int block = 0, next; block < Blocks; block = next)
        {
            next = EndOfRun(block);
            count += HasData(block) ? next - block : 0;
        }

        return count;
    }

    /// <summary>Whether a shard stores a block in a row. A parity does wherever any data shard does.</summary>
    public bool HasData(StripeLayout layout, int shard, int row)
    {
        if (shard < layout.DataShards)
        {
            return HasData(layout.BlockAt(shard, row));
        }

        for (int data = 0, block = layout.BlockAt(0, row); data < layout.DataShards; data++)
        {
            if (HasData(block + (data * layout.UnitBlocks)))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Whether a shard stores a block in any of some rows.</summary>
    public bool HasData(StripeLayout layout, int shard, RowRange rows)
    {
        for (int row = rows.First; row < rows.End; row++)
        {
            if (HasData(layout, shard, row))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Adds the ranges in which a shard stores blocks within some rows, in bytes of the shard.</summary>
    public void AddExtents(StripeLayout layout, int shard, RowRange rows, List<DataExtent> extents)
    {
        for (int row = rows.First; row < rows.End; row++)
        {
            if (HasData(layout, shard, row))
            {
                AddExtent(extents, (long)row * StripeLayout.BlockBytes, StripeLayout.BlockBytes);
            }
        }
    }

    /// <summary>Adds a range behind others, and joins it with the last one if they touch.</summary>
    public static void AddExtent(List<DataExtent> extents, long offset, long length)
    {
        if (extents.Count > 0 && extents[^1] is var last && last.Offset + last.Length == offset)
        {
            extents[^1] = last with { Length = last.Length + length };
        }
        else
        {
            extents.Add(new DataExtent(offset, length));
        }
    }

    /// <summary>Writes the map that follows from this one by some edits; its shard is 0.</summary>
    /// <param name="edits">What becomes of the blocks, and the new size, which is not 0.</param>
    /// <param name="tag">For the blocks that are written.</param>
    /// <param name="writer">Where to.</param>
    /// <returns>The bytes in the writer.</returns>
    public Span<byte> Apply(BlockEdits edits, ulong tag, WireWriter writer)
    {
        int blocks = StripeLayout.BlocksOf(edits.Size),
            known = _tags.Length / sizeof(ulong);

        // The old tags keep their indexes at first. A hole and the new tag get the next two, unless they are known.
        (int hole, int written) = (Find(Hole, known), Find(tag, known + 1));
        Span<ushort> indexes = blocks <= 2048 ? stackalloc ushort[blocks] : new ushort[blocks];
        Span<int> places = known <= 254 ? stackalloc int[known + 2] : new int[known + 2];
        places.Fill(-1);
        int count = 0;
        for (int block = 0; block < blocks; block++)
        {
            int index = edits.FateOf(block) switch
            {
                BlockFate.Kept => block < Blocks ? IndexOf(block) : hole,
                BlockFate.Hole => hole,
                _ => written,
            };
            places[index] = places[index] < 0 ? count++ : places[index];
            indexes[block] = (ushort)places[index];
        }

        int bits = BitsFor(count);
        Span<byte> packed = writer.Reserve(HeaderBytes + (count * sizeof(ulong)) + (((blocks * bits) + 7) / 8));
        packed.Clear();
        (packed[0], packed[2]) = (FormatVersion, (byte)bits);
        BinaryPrimitives.WriteUInt16LittleEndian(packed[3..], (ushort)count);
        BinaryPrimitives.WriteUInt32LittleEndian(packed[5..], (uint)edits.Size);
        for (int index = 0; index < places.Length; index++)
        {
            if (places[index] >= 0)
            {
                BinaryPrimitives.WriteUInt64LittleEndian(
                    packed[(HeaderBytes + (places[index] * sizeof(ulong)))..],
                    index == hole ? Hole
                        : index == written ? tag
                        : TagAt(index)
                );
            }
        }

        Pack(indexes, bits, packed[(HeaderBytes + (count * sizeof(ulong)))..]);
        return packed;
    }

    /// <summary>The same map with one tag for all blocks that are no holes.</summary>
    public byte[] WithTag(ulong tag)
    {
        byte[] packed = Packed.ToArray();
        for (int index = 0; index < _tags.Length / sizeof(ulong); index++)
        {
            BinaryPrimitives.WriteUInt64LittleEndian(
                packed.AsSpan(HeaderBytes + (index * sizeof(ulong))),
                TagAt(index) == Hole ? Hole : tag
            );
        }

        return packed;
    }

    private static void Pack(ReadOnlySpan<ushort> indexes, int bits, Span<byte> packed)
    {
        for (int block = 0; block < indexes.Length && bits > 0; block++)
        {
            if (bits == 16)
            {
                BinaryPrimitives.WriteUInt16LittleEndian(packed[(block * 2)..], indexes[block]);
            }
            else
            {
                packed[(block * bits) >> 3] |= (byte)(indexes[block] << ((block * bits) & 7));
            }
        }
    }

    private static int BitsFor(int count) =>
        count switch
        {
            1 => 0,
            2 => 1,
            <= 4 => 2,
            <= 16 => 4,
            <= 256 => 8,
            _ => 16,
        };

    // Every operation asks this, so the indexes are compared in bulk. The bits behind the last index are zeroes.
    private bool NamesUnknownTag()
    {
        int count = _tags.Length / sizeof(ulong);
        if (_bits == 0 || count == 1 << _bits)
        {
            return false;
        }

        if (_bits == 16)
        {
            return MemoryMarshal.Cast<byte, ushort>(_indexes).ContainsAnyInRange((ushort)count, ushort.MaxValue);
        }

        return _bits == 8
            ? _indexes.ContainsAnyInRange((byte)count, byte.MaxValue)
            : _indexes.ContainsAnyExcept(s_validBytes[count]);
    }

    private static SearchValues<byte> ValidBytesFor(int count)
    {
        int bits = BitsFor(count);
        return SearchValues.Create([
            .. from value in Enumerable.Range(0, 256)
            where Enumerable.Range(0, 8).All(place => ((value >> (place * bits)) & ((1 << bits) - 1)) < count)
            select (byte)value,
        ]);
    }

    private int Find(ulong tag, int otherwise)
    {
        for (int index = 0; index < _tags.Length / sizeof(ulong); index++)
        {
            if (TagAt(index) == tag)
            {
                return index;
            }
        }

        return otherwise;
    }

    private ulong TagAt(int index) => BinaryPrimitives.ReadUInt64LittleEndian(_tags[(index * sizeof(ulong))..]);

    private int IndexOf(int block)
    {
        int index = _bits switch
        {
            0 => 0,
            16 => BinaryPrimitives.ReadUInt16LittleEndian(_indexes[(block * 2)..]),
            _ => (_indexes[(block * _bits) >> 3] >> ((block * _bits) & 7)) & ((1 << _bits) - 1),
        };
        return index < _tags.Length / sizeof(ulong)
            ? index
            : throw new MalformedDataException($"a block map names tag {index}, which it does not have");
    }
}
