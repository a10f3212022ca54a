using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Replaces the space map in the database by one that is counted from all block maps. A mount does this once after a
/// release that keeps no space map has had the store, and when it is asked to repair. The sums are written last, so a
/// rebuild that is cut off is made again. Blocking.
/// </summary>
/// <param name="database">Has the block maps, and gets the space map.</param>
/// <param name="collections">All that the database has.</param>
/// <param name="units">Of the disk.</param>
/// <param name="options">Memory, and whom to tell the progress.</param>
internal sealed class SpaceRebuild(
    MetadataDatabase database,
    IReadOnlyDictionary<CollectionId, DiskCollection> collections,
    long units,
    DiskStoreOptions options
)
{
    private const int BatchBytes = 16 << 20;

    /// <summary>Counts, and writes.</summary>
    /// <exception cref="MalformedDataException">An object or a block map cannot be read.</exception>
    /// <exception cref="IOException">The database refuses.</exception>
    public void Run()
    {
        using MetadataIterator at = database.Iterate();
        ObjectTable objects = ReadObjects(at);
        var count = new SpaceRecount(at, objects, units, options.RecountBytes, options.RecountProgress);
        var records = new SpaceRecordWriter(SpaceMap.PagesOf(units)) { Changes = new MetadataChanges(options.Pool) };
        try
        {
            if (at.TrySeekPrefix([MetadataKeys.SpacePrefix]))
            {
                records.Changes.DeleteRange([MetadataKeys.SpacePrefix], [MetadataKeys.SpacePrefix + 1]);
            }

            count.Run(
                (_, page) =>
                {
                    if (page is not null)
                    {
                        records.WritePage(page);
                        Store(records, BatchBytes, options.Pool);
                    }
                }
            );
            WriteSums(records, count, objects);
            Store(records, 0, options.Pool);
        }
        finally
        {
            records.Changes.Dispose();
        }
    }

    private ObjectTable ReadObjects(MetadataIterator at)
    {
        var objects = new ObjectTable(database);
        long read = 0;
        foreach (byte prefix in MetadataKeys.ObjectPrefixes)
        {
            for (at.Seek([prefix]); at.IsValid && at.Key[0] == prefix; at.Next())
            {
                if (collections.TryGetValue(MetadataKeys.ReadCollection(at.Key), out DiskCollection? collection))
                {
                    var onode = new Onode(collection, MetadataKeys.ReadObject(at.Key));
                    OnodeFormat.Read(at.Value, onode);
                    if (onode.PersistedChunks > 0)
                    {
                        objects.Add(onode);
                    }
                }

                if (++read % SpaceRecount.RecordsPerReport == 0)
                {
                    options.RecountProgress?.Invoke(0);
                }
            }
        }

        objects.Sort();
        return objects;
    }

    private void WriteSums(SpaceRecordWriter records, SpaceRecount count, ObjectTable objects)
    {
        if (count.Beyond > 0)
        {
            throw new MalformedDataException($"block maps refer to {count.Beyond} units beyond the end of the disk");
        }

        foreach ((CollectionId collection, SpaceBook book) in count.Books)
        {
            records.WriteBook(collection, book);
        }

        foreach ((StoredObject owner, int chunk) in count.Overlaid)
        {
            records.AddOverlaid(owner.Collection.Id, objects.IdOf(owner), chunk);
        }

        while (records.WriteGroup()) { }

        records.End(new SpaceState(database.Get(MetadataKeys.State)!, units, count.Allocated, 0, 0, count.Compressed));
    }

    private void Store(SpaceRecordWriter records, int leastBytes, BufferPool pool)
    {
        if (records.Changes.Bytes >= leastBytes)
        {
            using var batch = new MetadataBatch();
            records.Changes.CopyTo(batch);
            database.WriteAndFlush(batch);
            records.Changes.Dispose();
            records.Changes = new MetadataChanges(pool);
        }
    }
}
