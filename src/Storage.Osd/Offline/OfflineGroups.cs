using Storage.Cluster;
using Storage.Coding;
using Storage.ObjectStore;
using Storage.ObjectStore.Offline;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Adds and removes PGs in the store of a stopped OSD. While either is under way the PG is marked for removal,
/// so an OSD that starts after a crash never takes a part of a copy or shard for the whole.</summary>
public static class OfflineGroups
{
    private const int ObjectsPerStep = 256;

    /// <summary>Makes a PG from a file that <see cref="CollectionArchive.ExportAsync"/> wrote.</summary>
    /// <param name="store">The store; call this on its loop.</param>
    /// <param name="file">The file, at its start.</param>
    /// <returns>The PG's collection, and what was written.</returns>
    /// <exception cref="OperatorException">The store has this PG, or the OSD could not start with it; nothing was
    /// changed.</exception>
    /// <exception cref="MalformedDataException">The file is foreign or damaged; nothing was changed.</exception>
    public static async Task<(CollectionId Collection, long Objects, long Bytes)> ImportAsync(
        IObjectStore store,
        Stream file
    )
    {
        (CollectionId collection, Dictionary<string, byte[]> records) = CollectionArchive.ReadFirstObject(file);
        if (store.ListCollections().Contains(collection))
        {
            throw new OperatorException(
                $"the store holds {collection} already, and an OSD holds only one copy or shard of a placement group. "
                    + "Choose another OSD, or run 'storage store remove-pg' first."
            );
        }

        if (!records.TryGetValue(GroupStore.HistoryAttribute, out byte[]? history))
        {
            return await CollectionArchive.ImportAsync(store, file); // no PG that an OSD would load
        }

        RequireMap(store, collection.Group, history);
        (CollectionId, long, long) written = await CollectionArchive.ImportAsync(store, file, creation =>
            GroupStore.MarkForRemoval(creation, collection.Group)
        );
        if (!records.ContainsKey(GroupStore.RemovingAttribute))
        {
            var transaction = new Transaction();
            GroupStore.UnmarkForRemoval(transaction, collection.Group);
            UnsharedObjects.Reset(transaction, collection); // the archive has each clone in full
            await store.CommitAsync(transaction);
        }

        return written;
    }

    /// <summary>Removes a PG. It may be cut off at any time and called again.</summary>
    /// <param name="store">The store, whose splits are finished; call this on its loop.</param>
    /// <param name="collection">One that the store has.</param>
    /// <returns>How many objects were removed, the PG's own records included.</returns>
    /// <exception cref="OperatorException">It is the OSD's own collection.</exception>
    public static async Task<long> RemoveAsync(IObjectStore store, CollectionId collection)
    {
        if (collection == CollectionId.Meta)
        {
            throw new OperatorException("'meta' holds the OSD's identity and maps, and cannot be removed.");
        }

        var transaction = new Transaction();
        GroupStore.MarkForRemoval(transaction, collection.Group);
        if (store.ListCollections().Contains(CollectionId.Meta))
        {
            RemovedGroups.Note(transaction, collection.Group);
        }

        var objects = new List<ObjectId>();
        ObjectId? from = null;
        long count = 1;
        for (bool hasMore = true; hasMore; from = objects.LastOrDefault())
        {
            objects.Clear();
            hasMore = store.ListObjects(collection, from, ObjectsPerStep, objects);
            foreach (ObjectId id in objects.Where(id => id != GroupStore.MetaObject))
            {
                transaction.Remove(collection, id);
                count++;
            }

            await store.CommitAsync(transaction);
            transaction.Clear();
        }

        transaction.RemoveCollection(collection);
        await store.CommitAsync(transaction);
        return count;
    }

    // An OSD loads a PG with the map that the PG saw last, and does not start without that map.
    private static void RequireMap(IObjectStore store, PgId group, byte[] history)
    {
        var reader = new WireReader(history);
        Epoch epoch = PgHistory.Decode(ref reader).MapEpoch;
        var maps = new MapStore(store);
        maps.Load();
        if (maps.Newest is not { } newest || newest.Epoch < epoch)
        {
            throw new OperatorException(
                $"{group} needs map {epoch}, which this OSD has not seen yet. Start the OSD, wait until it is up, stop "
                    + "it, and import again."
            );
        }

        if (maps.MapAt(epoch)?.Contains(group) != true)
        {
            throw new OperatorException(
                $"{group} needs map {epoch}, and this OSD has no such map with that placement group: its maps begin "
                    + $"at {maps.OldestStored}. Import it into an OSD of the same cluster that has this map."
            );
        }
    }
}
