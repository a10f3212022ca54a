using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Folders;
using Storage.Machine.Disks;
using Storage.ObjectStore;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Offline;
using Storage.Reactor;

namespace Storage.Nodes.Osds;

/// <summary>Works on the store of a stopped OSD.</summary>
public static class OfflineStore
{
    /// <summary>Opens a store, which replays its journal, runs some work on the store's loop, and closes it.</summary>
    /// <exception cref="OperatorException">The folder holds no store.</exception>
    public static async Task<T> UseAsync<T>(
        string folder,
        Func<DiskObjectStore, Task<T>> work,
        DiskStoreOptions? options = null
    )
    {
        if (!File.Exists(Path.Combine(folder, DiskObjectStore.BlockFileName)))
        {
            throw new OperatorException(
                $"{folder} holds no store. --data has to name the folder of a stopped OSD. A deactivated OSD has "
                    + "none: run 'storage osd activate --all', then stop it with 'storage daemon stop osd.N'."
            );
        }

        using var thread = new LoopThread("store", failure => Environment.FailFast("the event loop ended", failure));
        return await thread.InvokeAsync(async () =>
        {
            // Reads would make the store move fragmented data, and the disk may be dying.
            options = (options ?? new DiskStoreOptions()) with { Defragmentation = DefragmentationMode.Off };
            DiskObjectStore store = await OsdFolder.OpenStoreAsync(thread.Loop, folder, options: options);
            try
            {
                return await work(store);
            }
            finally
            {
                await store.CloseAsync();
            }
        });
    }

    /// <summary>Lets a store use more space, and first grows its partition if it has one.</summary>
    /// <param name="folder">The OSD's data folder.</param>
    /// <param name="bytes">The block file's new size; 0 for all that the file or device has.</param>
    /// <returns>The bytes for data before and after.</returns>
    public static (long Before, long After) Grow(string folder, long bytes)
    {
        OsdDisk.GrowPartition(folder);
        return DiskObjectStore.Grow(folder, bytes);
    }

    /// <summary>Writes an object's data to a stream.</summary>
    /// <exception cref="OperatorException">A part of it cannot be read.</exception>
    public static async Task CopyDataAsync(DiskObjectStore store, CollectionId collection, ObjectId id, Stream stream)
    {
        store.TryStat(collection, id, out long size);
        const int Piece = 1 << 20;
        for (long at = 0; at < size; at += Piece)
        {
            (ReadStatus status, BufferSegment data) = await store.ReadAsync(
                collection,
                id,
                at,
                (int)Math.Min(Piece, size - at)
            );
            if (status != ReadStatus.Ok)
            {
                throw new OperatorException($"bytes from {at} on cannot be read: {status}.");
            }

            stream.Write(data.Span);
            data.Buffer?.Release();
        }
    }

    /// <summary>Calls an action for each object of a PG, in the store's order.</summary>
    public static void ForEachObject(DiskObjectStore store, CollectionId collection, Action<ObjectId> action)
    {
        var page = new List<ObjectId>();
        ObjectId? from = null;
        bool more = true;
        while (more)
        {
            page.Clear();
            more = store.ListObjects(collection, from, 1001, page);
            from = more ? page[^1] : null;
            for (int i = 0; i < (more ? page.Count - 1 : page.Count); i++)
            {
                action(page[i]);
            }
        }
    }

    /// <summary>Finds a PG by its name, such as <c>2.1f</c> or <c>meta</c>.</summary>
    /// <exception cref="OperatorException">The store has no such PG.</exception>
    public static CollectionId FindGroup(DiskObjectStore store, string text)
    {
        CollectionId collection = CollectionId.TryParse(text, out CollectionId id)
            ? id
            : throw new OperatorException($"'{text}' is no placement group: one looks like 2.1f.");
        return store.ListCollections().Contains(collection)
            ? collection
            : throw new OperatorException($"the store has no placement group {text}: see storage store ls.");
    }
}
