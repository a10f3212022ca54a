using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Hosting.Faults;
using Storage.Machine.Disks;
using Storage.ObjectStore;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Osd;
using Storage.Reactor;

namespace Storage.Hosting.Folders;

/// <summary>Creates an OSD's data folder, and opens the store in it.</summary>
public static class OsdFolder
{
    /// <summary>Size of a block file where none is given.</summary>
    public const long DefaultSize = 8L << 30;

    /// <summary>Four checkpoints' worth: more would only take longer to make and to replay.</summary>
    private const long LargestJournal = 256L << 20;

    private const long SmallestJournal = 16L << 20;

    private const double BytesPerWeight = 1L << 40;

    /// <summary>Refuses a store too small for its journal and some data.</summary>
    /// <exception cref="OperatorException">It is.</exception>
    public static void RequireSize(long bytes)
    {
        const long least = 128L << 20;
        if (bytes < least)
        {
            throw new OperatorException(
                $"{Amount.Bytes(bytes)} are too little for an OSD's store; at least {Amount.Bytes(least)} are needed."
            );
        }
    }

    /// <summary>The CRUSH weight of a disk.</summary>
    public static double WeightOf(long bytes) => Math.Max(Math.Round(bytes / BytesPerWeight, 5), 0.0001);

    /// <summary>The size of the journal within a block file.</summary>
    public static long JournalBytesOf(long bytes) => Math.Clamp(bytes / 8, SmallestJournal, LargestJournal);

    /// <summary>Makes an OSD's store, which belongs to none so far.</summary>
    /// <param name="folder">The store's folder.</param>
    /// <param name="bytes">The size of its block file.</param>
    /// <param name="uuid">Its id.</param>
    /// <param name="overwrite">What its devices hold may be lost.</param>
    /// <param name="separateJournalBytes">The size of the device that <c>journal</c> leads to; 0 for none.</param>
    public static void FormatStore(
        string folder,
        long bytes,
        Guid uuid,
        bool overwrite = false,
        long separateJournalBytes = 0
    ) =>
        DiskObjectStore.Format(
            folder,
            bytes,
            uuid,
            new DiskStoreOptions
            {
                SeparateJournal = separateJournalBytes > 0,
                JournalBytes = separateJournalBytes > 0 ? separateJournalBytes : JournalBytesOf(bytes),
                Overwrite = overwrite,
            }
        );

    /// <summary>Makes an OSD's data folder; complete once the configuration file is there.</summary>
    public static Task FormatAsync(string folder, long bytes, Guid uuid, DaemonFile file)
    {
        FormatStore(folder, bytes, uuid);
        return GiveAsync(folder, uuid, file);
    }

    /// <summary>Makes a new store an OSD's, and writes its configuration file.</summary>
    public static async Task GiveAsync(string folder, Guid uuid, DaemonFile file)
    {
        using (var thread = new LoopThread("mkfs", failure => Environment.FailFast("the event loop ended", failure)))
        {
            await thread
                .InvokeAsync(async () =>
                {
                    DiskObjectStore store = await OpenStoreAsync(thread.Loop, folder);
                    var formatted = new FormatCompletion();
                    OsdDaemon.Format(store, file.Fsid, new OsdId(file.Id), uuid, formatted);
                    await formatted.Task;
                    await store.CloseAsync();
                })
                .ConfigureAwait(false);
        }

        file.Write(folder);
    }

    /// <summary>Opens the store in a folder; on the loop.</summary>
    public static Task<DiskObjectStore> OpenStoreAsync(
        ReactorLoop loop,
        string folder,
        FaultPoints? faults = null,
        Action<IBlockDevice>? opened = null,
        DiskStoreOptions? options = null
    )
    {
        OsdDisk.RequireDatabase(folder);
        string path = Path.Combine(folder, DiskObjectStore.BlockFileName);
        IBlockDevice device = BlockDevices.Open(loop, path);
        opened?.Invoke(device);
        if (faults is not null)
        {
            device = faults.LyingDevice = new LyingBlockDevice(loop, device);
            device = faults.Device = new FaultyBlockDevice(loop, device);
        }

        return DiskObjectStore.OpenAsync(
            loop,
            device,
            Path.Combine(folder, DiskObjectStore.DatabaseName),
            (options ?? new DiskStoreOptions()) with
            {
                Discard = BlockDevices.IsRawDevice(path),
                FlushesForEachCommit = (Disk.At(path) ?? Disk.Holding(path))?.NeedsFlushes == true,
                OpenJournal = () => BlockDevices.Open(loop, Path.Combine(folder, DiskObjectStore.JournalFileName)),
            }
        );
    }

    private sealed class FormatCompletion : IStoreCompletion
    {
        private readonly TaskCompletionSource _done = new();

        public Task Task => _done.Task;

        public void OnCommitted(ulong token) => _done.SetResult();
    }
}
