using Storage.Cluster;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>What one OSD holds of an erasure-coded PG.</summary>
/// <param name="Shard">The shard's number, from 0; the data shards come first.</param>
/// <param name="DataBytes">The shard's data before compression: in whole blocks, without holes, once where clones
/// share it.</param>
public readonly record struct ShardStatistics(int Shard, long DataBytes)
{
    private const int EntryBytes = sizeof(long) + sizeof(uint) + sizeof(byte) + sizeof(long);

    internal static void EncodeAll(WireWriter writer, IReadOnlyDictionary<PgId, ShardStatistics> shards)
    {
        writer.WriteInt32(shards.Count);
        foreach ((PgId group, ShardStatistics held) in shards)
        {
            writer.WriteInt64(group.Pool);
            writer.WriteUInt32(group.Seed);
            writer.WriteByte((byte)held.Shard);
            writer.WriteInt64(held.DataBytes);
        }
    }

    internal static Dictionary<PgId, ShardStatistics> DecodeAll(ref WireReader reader)
    {
        var shards = new Dictionary<PgId, ShardStatistics>();
        for (int left = reader.ReadCount(EntryBytes); left > 0; left--)
        {
            var group = new PgId(reader.ReadInt64(), reader.ReadUInt32());
            shards[group] = new ShardStatistics(reader.ReadByte(), reader.ReadSize());
        }

        return shards;
    }
}
