using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>
/// Primary OSD → client: which members of an erasure-coded PG hold its data shards. The map does not say so. Body:
/// version u8, sequence u64, count i32, and that many OSD ids (i32).
/// </summary>
/// <param name="Sequence">Of the operation that has asked with <see cref="OperationFlags.WantsShardHolders"/>.</param>
/// <param name="Osds">By shard number; <see cref="OsdId.None"/> where no acting member holds the shard.</param>
public sealed record ShardHolders(ulong Sequence, OsdId[] Osds)
{
    private const byte FormatVersion = 1;

    /// <summary>Reads a message's body.</summary>
    /// <exception cref="MalformedDataException">It is none.</exception>
    public static ShardHolders Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "shard holders");
        ulong sequence = reader.ReadUInt64();
        var osds = new OsdId[reader.ReadCount(sizeof(int))];
        for (int shard = 0; shard < osds.Length; shard++)
        {
            osds[shard] = new OsdId(reader.ReadInt32());
        }

        return new ShardHolders(sequence, osds);
    }

    /// <summary>Writes a message's body.</summary>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(Sequence);
        writer.WriteInt32(Osds.Length);
        foreach (OsdId osd in Osds)
        {
            writer.WriteInt32(osd.Value);
        }
    }
}
