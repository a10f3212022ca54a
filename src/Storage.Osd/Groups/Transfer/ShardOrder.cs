using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Which shard of an object is to be sent. A primary that lacks an object has none of its metadata either,
/// so it has another OSD gather its shard, and tells that one whom to ask.</summary>
/// <param name="Shard">The receiver's.</param>
/// <param name="Sources">Whom to ask; null where the primary itself sends.</param>
internal readonly record struct ShardOrder(int Shard, List<ShardSource>? Sources)
{
    public static ShardOrder ToRebuild(int shard, ObjectId id, ShardReader reader)
    {
        var sources = new List<ShardSource>();
        reader.ListSources(id, avoidsSlow: false, sources);
        return new ShardOrder(shard, sources);
    }

    public static ShardOrder Decode(ref WireReader reader, StripeLayout layout)
    {
        int shard = reader.ReadShard();
        var sources = new List<ShardSource>();
        for (int i = reader.ReadCount(6); i > 0; i--)
        {
            sources.Add(new ShardSource(new OsdId(reader.ReadInt32()), reader.ReadShard(), reader.ReadBoolean()));
        }

        return shard < layout.Shards && sources.TrueForAll(source => source.Shard < layout.Shards)
            ? new ShardOrder(shard, sources)
            : throw new MalformedDataException($"an order that names a shard which the code {layout} does not have");
    }

    public void Encode(WireWriter writer)
    {
        writer.WriteByte((byte)Shard);
        writer.WriteInt32(Sources!.Count);
        foreach (ShardSource source in Sources)
        {
            writer.WriteInt32(source.Osd.Value);
            writer.WriteByte((byte)source.Shard);
            writer.WriteBoolean(source.IsDoubtful);
        }
    }
}
