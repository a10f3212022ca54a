using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Tells tools what a stopped OSD holds of erasure-coded PGs.</summary>
public static class StoredShards
{
    /// <summary>The shard that a store has of a PG, from 0; null if it has whole objects or no such PG.</summary>
    /// <exception cref="MalformedDataException">The PG's own record is garbled.</exception>
    public static int? ShardOf(IObjectStore store, CollectionId collection)
    {
        if (
            !store.TryGetAttribute(
                collection,
                GroupStore.MetaObject,
                GroupStore.InfoAttribute,
                out ReadOnlyMemory<byte> info
            )
        )
        {
            return null;
        }

        var reader = new WireReader(info.Span);
        return PgInfo.Decode(ref reader).Shard is not PgInfo.NoShard and int shard ? shard : null;
    }

    /// <summary>Says in a few words what one of the objects in an erasure-coded PG's collection is.</summary>
    public static string Describe(IObjectStore store, CollectionId collection, ObjectId id)
    {
        if (!StoredIds.IsContent(id))
        {
            return id.Name.Length == 0 ? "record of the placement group" : "undo object, or part of a transfer";
        }

        try
        {
            BlockMap map = BlockMap.Of(store, collection, id);
            return map.Packed.IsEmpty
                ? "object without data"
                : FormattableString.Invariant($"shard {map.Shard} of an object of {map.Size} bytes");
        }
        catch (MalformedDataException e)
        {
            return $"shard with a garbled block map: {e.Message}";
        }
    }
}
