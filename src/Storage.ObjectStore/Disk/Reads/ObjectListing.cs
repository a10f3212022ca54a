using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Lists collections and objects: what the database has, with what came and went since the last checkpoint.
/// Loop only.</summary>
internal sealed class ObjectListing(OnodeCache objects, MetadataDatabase database)
{
    private static readonly SortedSet<ObjectId> s_noNames = [];
    private readonly WireWriter _key = new();

    /// <inheritdoc cref="IObjectStore.ListCollections"/>
    public IReadOnlyList<CollectionId> ListCollections()
    {
        var list = new List<CollectionId>();
        foreach (DiskCollection collection in objects.Collections.Values)
        {
            if (collection.Exists)
            {
                list.Add(collection.Id);
            }
        }

        list.Sort();
        return list;
    }

    /// <inheritdoc cref="IObjectStore.ListObjects"/>
    public bool ListObjects(CollectionId collection, ObjectId? from, int limit, List<ObjectId> ids)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(limit, 1);
        if (objects.FindCollection(collection) is not { } found)
        {
            return false;
        }

        SortedSet<ObjectId>.Enumerator unsettled = (UnsettledFrom(found, from) ?? s_noNames).GetEnumerator();
        bool hasUnsettled = unsettled.MoveNext();
        using MetadataIterator stored = database.Iterate();
        if (from is null)
        {
            MetadataKeys.WriteObjects(_key, collection);
        }
        else
        {
            MetadataKeys.WriteObject(_key, collection, from);
        }

        stored.Seek(_key.WrittenSpan);
        int added = 0;
        while (true)
        {
            ObjectId? next =
                stored.IsValid && MetadataKeys.IsObjectOf(stored.Key, collection)
                    ? MetadataKeys.ReadObject(stored.Key)
                    : null;
            if (next is null && !hasUnsettled)
            {
                return false;
            }

            int order =
                next is null ? 1
                : !hasUnsettled ? -1
                : next.CompareTo(unsettled.Current);
            ObjectId id = order < 0 ? next! : unsettled.Current;
            if (order < 0 || found.Onodes.Find(id)!.Exists)
            {
                if (added++ == limit)
                {
                    return true;
                }

                ids.Add(id);
            }

            if (order <= 0)
            {
                stored.Next();
            }

            if (order >= 0)
            {
                hasUnsettled = unsettled.MoveNext();
            }
        }
    }

    private static SortedSet<ObjectId>? UnsettledFrom(DiskCollection collection, ObjectId? from)
    {
        ObjectId? last = collection.Unsettled.Max;
        return last is null ? null
            : from is null ? collection.Unsettled
            : last < from ? null
            : collection.Unsettled.GetViewBetween(from, last);
    }
}
