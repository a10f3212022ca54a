using System.Buffers.Binary;
using System.Globalization;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.ObjectStore;

/// <summary>A set of objects that commits in order: one per placement group, or for each shard of one, and one for the
/// OSD itself.</summary>
public readonly record struct CollectionId : IComparable<CollectionId>
{
    // Apart, so that the shard takes no more memory: two of these are in every step of a transaction.
    private readonly long _pool;
    private readonly uint _seed;

    /// <summary>Names a collection.</summary>
    /// <param name="group">The placement group.</param>
    /// <param name="shard">Which part of each of its objects the OSD keeps, from 1; 0 where it keeps whole
    /// objects.</param>
    public CollectionId(PgId group, byte shard = 0) => (_pool, _seed, Shard) = (group.Pool, group.Seed, shard);

    /// <summary>The OSD's own collection (map cache, superblock).</summary>
    public static CollectionId Meta => new(new PgId(-1, 0));

    /// <summary>The placement group.</summary>
    public PgId Group => new(_pool, _seed);

    /// <summary>Which part of each of its objects the OSD keeps, from 1; 0 where it keeps whole objects.</summary>
    public byte Shard { get; }

    /// <inheritdoc/>
    public int CompareTo(CollectionId other)
    {
        int order = Group.CompareTo(other.Group);
        return order != 0 ? order : Shard.CompareTo(other.Shard);
    }

    /// <summary>As operators write it: the placement group, and its shard if it has one.</summary>
    /// <returns>For example <c>1.2a</c> or <c>1.2as3</c>.</returns>
    public override string ToString() =>
        _pool < 0 ? "meta"
        : Shard == 0 ? Group.ToString()
        : string.Create(CultureInfo.InvariantCulture, $"{Group}s{Shard}");

    /// <summary>Reads the form that <see cref="ToString"/> writes.</summary>
    /// <param name="text">For example <c>1.2as3</c>.</param>
    /// <param name="id">The id.</param>
    /// <returns>Whether the text has that form.</returns>
    public static bool TryParse(string text, out CollectionId id)
    {
        ArgumentNullException.ThrowIfNull(text);
        id = Meta;
        if (text == id.ToString())
        {
            return true;
        }

        int mark = text.IndexOf('s', StringComparison.Ordinal);
        byte shard = 0;
        bool isGood =
            PgId.TryParse(mark < 0 ? text : text[..mark], out PgId group)
            && (
                mark < 0
                || (
                    byte.TryParse(text.AsSpan(mark + 1), NumberStyles.None, CultureInfo.InvariantCulture, out shard)
                    && shard > 0
                )
            );
        id = new CollectionId(group, shard);
        return isGood;
    }

    /// <summary>Writes <c>pool(8) seed(4)</c>, and <c>shard(1)</c> where it is asked for.</summary>
    internal void Encode(WireWriter writer, bool withShard)
    {
        Span<byte> group = writer.Reserve(12);
        BinaryPrimitives.WriteInt64LittleEndian(group, _pool);
        BinaryPrimitives.WriteUInt32LittleEndian(group[8..], _seed);
        if (withShard)
        {
            writer.WriteByte(Shard);
        }
    }

    internal static CollectionId Decode(ref WireReader reader, bool withShard) =>
        new(new PgId(reader.ReadInt64(), reader.ReadUInt32()), withShard ? reader.ReadByte() : (byte)0);
}
