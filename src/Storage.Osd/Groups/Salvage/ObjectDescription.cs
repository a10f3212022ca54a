using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// All of one version of an object but its data, for a primary that may have none of it.
/// <code>size i64, extents (offset i64, length i64), attributes (name, value), omap is whole (bool), omap</code>
/// </summary>
internal sealed class ObjectDescription
{
    private const int MostExtents = 16384;
    private const int MostOmapBytes = 256 << 10;

    /// <summary>The object's length as clients know it.</summary>
    public long Size { get; private init; }

    /// <summary>Where it may have data, in ascending order.</summary>
    public List<DataExtent> Extents { get; } = [];

    public SortedDictionary<string, byte[]> Attributes { get; } = new(StringComparer.Ordinal);

    /// <summary>Null if it is too long for a message.</summary>
    public List<(byte[] Key, byte[] Value)>? Omap { get; private set; } = [];

    /// <summary>In an erasure-coded PG: which blocks have data.</summary>
    public BlockMap Map => new(Attributes.GetValueOrDefault(BlockMap.Attribute));

    public SnapSet Snapshots => SnapSet.DecodeOrEmpty(Attributes.GetValueOrDefault(SnapSet.Attribute));

    /// <summary>What was given up of it earlier.</summary>
    public LostRanges Lost =>
        Attributes.TryGetValue(LostRanges.Attribute, out byte[]? packed) ? LostRanges.Decode(packed) : LostRanges.None;

    /// <summary>Describes an object of this copy, whose block map is not garbled.</summary>
    public static ObjectDescription Of(IObjectStore content, CollectionId collection, ObjectId id)
    {
        content.TryStat(collection, id, out long size);
        var description = new ObjectDescription { Size = size };
        content.ListExtents(collection, id, 0, size, description.Extents);
        if (description.Extents.Count > MostExtents)
        {
            description.Extents.Clear();
            description.Extents.Add(new DataExtent(0, size));
        }

        foreach ((string name, ReadOnlyMemory<byte> value) in content.GetAttributes(collection, id))
        {
            description.Attributes[name] = value.ToArray();
        }

        long bytes = 0;
        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in content.AllOmap(collection, id))
        {
            bytes += key.Length + value.Length + 8;
            if (bytes > MostOmapBytes)
            {
                description.Omap = null;
                break;
            }

            description.Omap!.Add((key.ToArray(), value.ToArray()));
        }

        return description;
    }

    /// <exception cref="MalformedDataException">The bytes describe no object of a PG with this layout.</exception>
    public static ObjectDescription Decode(ref WireReader reader, StripeLayout? layout)
    {
        var description = new ObjectDescription { Size = reader.ReadInt64() };
        bool isValid = description.Size is >= 0 and <= StoreLimits.LargestObject;
        long end = 0;
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            var extent = new DataExtent(reader.ReadInt64(), reader.ReadInt64());
            isValid &= extent.Offset >= end && extent.Length > 0 && extent.Length <= description.Size - extent.Offset;
            end = unchecked(extent.Offset + extent.Length);
            description.Extents.Add(extent);
        }

        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            description.Attributes[reader.ReadString()] = reader.ReadBytes().ToArray();
        }

        description.Omap = reader.ReadBoolean() ? [] : null;
        for (int i = description.Omap is null ? 0 : reader.ReadCount(8); i > 0; i--)
        {
            description.Omap!.Add((reader.ReadBytes().ToArray(), reader.ReadBytes().ToArray()));
        }

        isValid &=
            layout is null
            || (
                !BlockMap.IsGarbled(description.Attributes.GetValueOrDefault(BlockMap.Attribute))
                && description.Map.Size == description.Size
            );
        return isValid
            ? description
            : throw new MalformedDataException(
                $"the extents or the block map of an object of {description.Size} bytes"
            );
    }

    public void Encode(WireWriter writer)
    {
        writer.WriteInt64(Size);
        writer.WriteInt32(Extents.Count);
        foreach (DataExtent extent in Extents)
        {
            writer.WriteInt64(extent.Offset);
            writer.WriteInt64(extent.Length);
        }

        writer.WriteInt32(Attributes.Count);
        foreach ((string name, byte[] value) in Attributes)
        {
            writer.WriteString(name);
            writer.WriteBytes(value);
        }

        writer.WriteBoolean(Omap is not null);
        if (Omap is not null)
        {
            writer.WriteInt32(Omap.Count);
            foreach ((byte[] key, byte[] value) in Omap)
            {
                writer.WriteBytes(key);
                writer.WriteBytes(value);
            }
        }
    }
}
