using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Tells an operator which entries in a tier's PG are not what they seem.</summary>
public static class StoredTiers
{
    /// <summary>The id of the pool to which an object has moved; null if the entry is no stub.</summary>
    public static long? FindForward(IObjectStore store, CollectionId collection, ObjectId id) =>
        RecordOf(store, collection, id) is { Generation: 0, Forward.Pool: > 0 and long pool } ? pool : null;

    /// <summary>A few words on a stub, or on a copy that a move has not finished; null for any other entry.</summary>
    public static string? Describe(IObjectStore store, CollectionId collection, ObjectId id) =>
        FindForward(store, collection, id) is { } pool ? $"stub: the object lies in a PG of pool {pool}"
        : RecordOf(store, collection, id).IsArriving ? "arriving from another tier: it may be incomplete"
        : null;

    private static TierRecord RecordOf(IObjectStore store, CollectionId collection, ObjectId id)
    {
        try
        {
            return StoredIds.IsContent(id)
                ? StoredGroups.StayOf(store, collection, id.WithSnapshot(ObjectId.NoSnapshot))?.Record ?? default
                : default;
        }
        catch (MalformedDataException)
        {
            // A damaged record must not keep an operator from the object's bytes. 'store dump' prints it.
            return default;
        }
    }
}
