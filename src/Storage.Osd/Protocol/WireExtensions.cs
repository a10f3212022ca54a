using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd.Protocol;

/// <summary>Small values that many messages and records share.</summary>
internal static class WireExtensions
{
    private const int VersionBytes = 12;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void WriteVersion(this WireWriter writer, PgVersion version)
    {
        Span<byte> bytes = writer.Reserve(VersionBytes);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes, version.Epoch.Value);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes[4..], version.Number);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static PgVersion ReadPgVersion(this ref WireReader reader)
    {
        ReadOnlySpan<byte> bytes = reader.ReadRaw(VersionBytes);
        return new(
            new Epoch(BinaryPrimitives.ReadUInt32LittleEndian(bytes)),
            BinaryPrimitives.ReadUInt64LittleEndian(bytes[4..])
        );
    }

    /// <summary>Reads a version byte of a body whose older versions nobody has any more.</summary>
    public static void ReadExactVersion(this ref WireReader reader, byte version, string what)
    {
        byte found = reader.ReadByte();
        if (found != version)
        {
            throw Unknown(what, found, version);
        }

        static MalformedDataException Unknown(string what, byte found, byte known) =>
            new($"{what} has format version {found}; this build knows {known}");
    }

    public static Epoch ReadEpoch(this ref WireReader reader) => new(reader.ReadUInt32());

    public static int ReadShard(this ref WireReader reader) =>
        reader.ReadByte() is var shard && shard < StripeLayout.MostShards
            ? shard
            : throw new MalformedDataException($"shard {shard}; no code has so many");

    public static void WriteOsds(this WireWriter writer, OsdId[] osds)
    {
        writer.WriteInt32(osds.Length);
        foreach (OsdId osd in osds)
        {
            writer.WriteInt32(osd.Value);
        }
    }

    public static OsdId[] ReadOsds(this ref WireReader reader)
    {
        var osds = new OsdId[reader.ReadCount(4)];
        for (int i = 0; i < osds.Length; i++)
        {
            osds[i] = new OsdId(reader.ReadInt32());
        }

        return osds;
    }

    /// <summary>Writes up to which object something has come, or that it is at its beginning or end.</summary>
    public static void WriteCursor(this WireWriter writer, ObjectId? cursor)
    {
        writer.WriteBoolean(cursor is not null);
        cursor?.Encode(writer);
    }

    public static ObjectId? ReadCursor(this ref WireReader reader) =>
        reader.ReadBoolean() ? ObjectId.Decode(ref reader) : null;

    public static void WriteMissing(this WireWriter writer, Dictionary<ObjectId, PgVersion> missing)
    {
        writer.WriteInt32(missing.Count);
        foreach ((ObjectId id, PgVersion version) in missing)
        {
            id.Encode(writer);
            writer.WriteVersion(version);
        }
    }

    public static Dictionary<ObjectId, PgVersion> ReadMissing(this ref WireReader reader)
    {
        int count = reader.ReadCount(28);
        var missing = new Dictionary<ObjectId, PgVersion>(count);
        for (int i = 0; i < count; i++)
        {
            ObjectId id = ObjectId.Decode(ref reader);
            missing[id] = reader.ReadPgVersion();
        }

        return missing;
    }
}
