using System.Buffers.Binary;
using System.Text;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.ObjectStore.Metadata;

/// <summary>
/// Keys of the metadata database. Byte order is the order of ids: numbers are big-endian (the pool with its sign bit
/// turned), names are UTF-8 with 0 written as 00 FF and ended by 00 00.
/// <code>
/// S                                             store state
/// C pool(8) seed(4)                             collection
/// O pool(8) seed(4) sort hash(4) name snap(8)   object
/// c, o                                          the same of a shard, whose number(1) follows the seed
/// D object number(8) chunk(4)                   block map of 64 blocks
/// M omap number(8) key                          omap entry
/// L log number(8) index(8)                      records of a collection's log, from that index on
/// U kind(1) index(4)                            space map: a SpaceRecord
/// U B collection's key                          space map: what a collection takes
/// U S                                           space map: its sums
/// </code>
/// </summary>
internal static class MetadataKeys
{
    public static ReadOnlySpan<byte> State => "S"u8;

    public static ReadOnlySpan<byte> SpaceState => "US"u8;

    public const byte SpacePrefix = (byte)'U';
    public const byte ChunkPrefix = (byte)'D';
    public const byte OmapPrefix = (byte)'M';
    public const byte LogPrefix = (byte)'L';
    private const byte CollectionPrefix = (byte)'C';
    private const byte ObjectPrefix = (byte)'O';
    private const byte ShardBit = 0x20; // of the prefix
    private const int CollectionLength = 13;

    /// <summary>What the keys of collections begin with.</summary>
    public static ReadOnlySpan<byte> CollectionPrefixes => "Cc"u8;

    /// <summary>What the keys of objects begin with.</summary>
    public static ReadOnlySpan<byte> ObjectPrefixes => "Oo"u8;

    public static void WriteCollection(WireWriter key, CollectionId id) => Write(key, id, CollectionPrefix);

    /// <summary>What the keys of a collection's objects begin with.</summary>
    public static void WriteObjects(WireWriter key, CollectionId collection) => Write(key, collection, ObjectPrefix);

    private static void Write(WireWriter key, CollectionId id, byte prefix)
    {
        key.Clear();
        Append(key, id, prefix);
    }

    private static void Append(WireWriter key, CollectionId id, byte prefix)
    {
        key.WriteByte(id.Shard == 0 ? prefix : (byte)(prefix | ShardBit));
        BinaryPrimitives.WriteUInt64BigEndian(key.Reserve(8), (ulong)id.Group.Pool ^ (1UL << 63));
        BinaryPrimitives.WriteUInt32BigEndian(key.Reserve(4), id.Group.Seed);
        if (id.Shard != 0)
        {
            key.WriteByte(id.Shard);
        }
    }

    /// <summary>Of the key of a collection, or of what an object's key begins with.</summary>
    private static int LengthOf(ReadOnlySpan<byte> key) => CollectionLength + ((key[0] & ShardBit) != 0 ? 1 : 0);

    public static CollectionId ReadCollection(ReadOnlySpan<byte> key) =>
        new(
            new PgId(
                (long)(BinaryPrimitives.ReadUInt64BigEndian(key[1..]) ^ (1UL << 63)),
                BinaryPrimitives.ReadUInt32BigEndian(key[9..])
            ),
            (key[0] & ShardBit) != 0 ? key[CollectionLength] : (byte)0
        );

    public static void WriteObject(WireWriter key, CollectionId collection, ObjectId id)
    {
        WriteObjects(key, collection);
        BinaryPrimitives.WriteUInt32BigEndian(key.Reserve(4), id.SortHash);
        Span<byte> name = stackalloc byte[ObjectId.LongestName * 3];
        int length = Encoding.UTF8.GetBytes(id.Name, name);
        foreach (byte b in name[..length])
        {
            key.WriteByte(b);
            if (b == 0)
            {
                key.WriteByte(0xFF);
            }
        }

        key.WriteUInt16(0);
        BinaryPrimitives.WriteUInt64BigEndian(key.Reserve(8), id.Snapshot);
    }

    public static uint ReadHash(ReadOnlySpan<byte> key) =>
        ReverseBits(BinaryPrimitives.ReadUInt32BigEndian(key[LengthOf(key)..]));

    public static ObjectId ReadObject(ReadOnlySpan<byte> key)
    {
        ReadOnlySpan<byte> rest = key[(LengthOf(key) + 4)..];
        Span<byte> name = stackalloc byte[ObjectId.LongestName * 3];
        int length = 0;
        int at = 0;
        while (true)
        {
            if (rest[at] == 0)
            {
                if (rest[at + 1] == 0)
                {
                    break;
                }

                at++;
                name[length++] = 0;
            }
            else
            {
                name[length++] = rest[at];
            }

            at++;
        }

        ulong snapshot = BinaryPrimitives.ReadUInt64BigEndian(rest[(at + 2)..]);
        return new ObjectId(Encoding.UTF8.GetString(name[..length]), ReadHash(key), snapshot);
    }

    public static bool IsObjectOf(ReadOnlySpan<byte> key, CollectionId collection) =>
        (key[0] & ~ShardBit) == ObjectPrefix && key.Length > LengthOf(key) && ReadCollection(key) == collection;

    public static void WriteChunk(WireWriter key, ulong number, int chunk)
    {
        key.Clear();
        key.WriteByte(ChunkPrefix);
        BinaryPrimitives.WriteUInt64BigEndian(key.Reserve(8), number);
        BinaryPrimitives.WriteInt32BigEndian(key.Reserve(4), chunk);
    }

    public static (ulong Number, int Chunk) ReadChunk(ReadOnlySpan<byte> key) =>
        (BinaryPrimitives.ReadUInt64BigEndian(key[1..]), BinaryPrimitives.ReadInt32BigEndian(key[9..]));

    public static void WriteSpace(WireWriter key, SpaceRecord kind, int index)
    {
        key.Clear();
        key.WriteByte(SpacePrefix);
        key.WriteByte((byte)kind);
        BinaryPrimitives.WriteInt32BigEndian(key.Reserve(4), index);
    }

    public static void WriteSpaceBook(WireWriter key, CollectionId collection)
    {
        key.Clear();
        key.WriteByte(SpacePrefix);
        key.WriteByte((byte)SpaceRecord.Book);
        Append(key, collection, CollectionPrefix);
    }

    public static bool IsSpace(ReadOnlySpan<byte> key, SpaceRecord kind) => key.StartsWith([SpacePrefix, (byte)kind]);

    public static int ReadSpaceIndex(ReadOnlySpan<byte> key) => BinaryPrimitives.ReadInt32BigEndian(key[2..]);

    public static CollectionId ReadSpaceBook(ReadOnlySpan<byte> key) => ReadCollection(key[2..]);

    public static void WriteOmap(WireWriter key, ulong omap, ReadOnlySpan<byte> name)
    {
        key.Clear();
        key.WriteByte(OmapPrefix);
        BinaryPrimitives.WriteUInt64BigEndian(key.Reserve(8), omap);
        key.WriteRaw(name);
    }

    public static void WriteLog(WireWriter key, ulong log, long index)
    {
        key.Clear();
        key.WriteByte(LogPrefix);
        BinaryPrimitives.WriteUInt64BigEndian(key.Reserve(8), log);
        BinaryPrimitives.WriteInt64BigEndian(key.Reserve(8), index);
    }

    public static (ulong Log, long Index) ReadLog(ReadOnlySpan<byte> key) =>
        (BinaryPrimitives.ReadUInt64BigEndian(key[1..]), BinaryPrimitives.ReadInt64BigEndian(key[9..]));

    public static bool IsOmapOf(ReadOnlySpan<byte> key, ulong omap) =>
        key.Length >= 9 && key[0] == OmapPrefix && BinaryPrimitives.ReadUInt64BigEndian(key[1..]) == omap;

    public static ReadOnlySpan<byte> OmapName(ReadOnlySpan<byte> key) => key[9..];

    private static uint ReverseBits(uint value)
    {
        value = ((value >> 1) & 0x55555555) | ((value & 0x55555555) << 1);
        value = ((value >> 2) & 0x33333333) | ((value & 0x33333333) << 2);
        value = ((value >> 4) & 0x0F0F0F0F) | ((value & 0x0F0F0F0F) << 4);
        return BinaryPrimitives.ReverseEndianness(value);
    }
}
