namespace Storage.Files;

/// <summary>Creates and connects what the operations of one mounted file system share.</summary>
internal sealed class FileSystemParts
{
    public FileSystemParts(MetadataStore store)
    {
        Store = store;
        Receipts = new CallReceipts(store);
        Allocator = new ZoneAllocator(store.Layout, store.Disk);
        Extents = new ExtentTable(store.Layout, store.Disk);
        Placement = new BlockPlacement(store.Layout, Allocator, Extents);
        Unmapped = new UnmappedBlocks(store, Allocator);
        Runs = new PageRuns(store, Allocator, Unmapped);
        Reclaimer = new FileReclaimer(store, Inodes, Extents, Unmapped, Locks);
        store.Borrow = Runs.BorrowAsync;
        store.CheckpointEnded += Runs.Return.Start;
        Inodes.Orphaned += Reclaimer.Wake;
    }

    public MetadataStore Store { get; }

    public CallReceipts Receipts { get; }

    public InodeTable Inodes { get; } = new();

    public BlockRangeLocks Locks { get; } = new();

    public ZoneAllocator Allocator { get; }

    public ExtentTable Extents { get; }

    public BlockPlacement Placement { get; }

    public UnmappedBlocks Unmapped { get; }

    public PageRuns Runs { get; }

    public FileReclaimer Reclaimer { get; }

    /// <summary>Waits for the space that is being freed in the background. The caller must have no file's
    /// turn.</summary>
    public Task WhenReclaimedAsync() => Task.WhenAll(Reclaimer.Work.Ended, Unmapped.Retry.Ended, Runs.Return.Ended);

    /// <summary>Runs a transaction that may make a file longer, once the file has nothing left beyond its
    /// end.</summary>
    public async ValueTask<FileResult<T>> RunUncutAsync<T>(
        ulong file,
        Func<TreeTransaction, FileResult<T>> body,
        bool isStep
    )
    {
        while (true)
        {
            bool isBeingCut = false;
            FileResult<T> result = await Store.RunAsync(
                transaction =>
                    (isBeingCut = InodeTable.FindStored(transaction, file) is { IsBeingCut: true })
                        ? FileError.Io
                        : body(transaction),
                isStep
            );
            if (!isBeingCut)
            {
                return result;
            }

            if (await Reclaimer.FinishCutAsync(file) is not FileError.None and var error)
            {
                return error;
            }
        }
    }
}
