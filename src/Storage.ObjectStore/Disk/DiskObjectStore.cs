using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Metadata;
using Storage.ObjectStore.Offline;
using Storage.Reactor;
using Storage.Reactor.Files;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// The production store: a block file or raw device with the journal ring and the data, and a metadata database beside
/// it. The ring may have a faster device of its own.
/// </summary>
/// <remarks>
/// A transaction is encoded into the open journal batch and applied to memory at once. Batches go to the ring one at a
/// time with a durable write, which commits them. Large writes go to free space first, unless they are staged
/// (<see cref="WriteStaging"/>). Small ones stay in memory (overlay) until a checkpoint brings them, merged, to their
/// old place or to newly allocated space; then the block maps, attributes and omap entries that changed go to the
/// database in one batch, and the journal up to there is given up. Of what the last checkpoint refers to, only blocks
/// whose whole new content the journal holds are overwritten, so replaying the journal over it is safe any number of
/// times. Each of these duties has a class of its own; <see cref="StoreParts"/> lists them.
/// </remarks>
public sealed class DiskObjectStore
    : IObjectStore,
        ICompressingStore,
        IMemoryTarget,
        IReadCachingStore,
        IScrubbedStore,
        IStagingStore,
        IWatchedStore,
        IWriteOnceStore,
        IDisposable
{
    /// <summary>Name of the block file (or of a link to a raw device) in the store's directory.</summary>
    public const string BlockFileName = "block";

    /// <summary>Name of the journal's file (or of a link to a raw device), in a store made with
    /// <see cref="DiskStoreOptions.SeparateJournal"/>.</summary>
    public const string JournalFileName = "journal";

    /// <summary>Name of the metadata database's directory.</summary>
    public const string DatabaseName = "db";

    private readonly StoreParts _parts;

    private DiskObjectStore(
        IEventLoop loop,
        IBlockDevice device,
        IBlockDevice? journal,
        MetadataDatabase database,
        string databasePath,
        Superblock super,
        DiskStoreOptions options
    ) =>
        _parts = new StoreParts(loop, device, journal, database, databasePath, super, options, failed: error =>
            Failed?.Invoke(error)
        );

    /// <summary>Makes a new store: allocates the block file, zeroes the journal ring and creates the database.
    /// Blocking.</summary>
    /// <param name="directory">The store's directory, created if missing; may hold a link named <c>block</c> to a raw
    /// device.</param>
    /// <param name="sizeBytes">Size of the block file; for a device at most its size, 0 for all of it.</param>
    /// <param name="store">Identity of the new store.</param>
    /// <param name="options">Settings; null for the defaults.</param>
    /// <exception cref="DiskNotEmptyException">There is something else on it, and the options do not say to overwrite
    /// that.</exception>
    /// <exception cref="IOException">The disk is in use, or refuses. What was made so far is taken back.</exception>
    public static void Format(string directory, long sizeBytes, Guid store, DiskStoreOptions? options = null) =>
        StoreFolder.Format(directory, sizeBytes, store, options);

    /// <summary>Takes a store back that <see cref="Format"/> has just made and nobody has used. Blocking.</summary>
    /// <param name="directory">The store's directory.</param>
    /// <exception cref="IOException">The disk refuses.</exception>
    public static void Unformat(string directory) => StoreFolder.Unformat(directory);

    /// <summary>Gives a stopped store more space: lengthens and allocates its block file, or takes all of a device that
    /// has grown. Blocking.</summary>
    /// <param name="directory">The store's directory.</param>
    /// <param name="sizeBytes">The new size of the block file; 0 for what the file or device has.</param>
    /// <returns>Bytes for data before and after.</returns>
    /// <exception cref="IOException">The store is in use, or the disk refuses.</exception>
    /// <exception cref="ArgumentException">It would not get longer.</exception>
    /// <exception cref="MalformedDataException">Not a store.</exception>
    public static (long Before, long After) Grow(string directory, long sizeBytes) =>
        StoreFolder.Grow(directory, sizeBytes);

    /// <summary>Moves the journal of a stopped store from its block file to <see cref="JournalFileName"/>, a file or a
    /// link to a raw device. The ring keeps its size, and its old place stays unused. Does nothing if the journal has
    /// moved already, so it can be repeated after a crash. Blocking.</summary>
    /// <param name="directory">The store's directory.</param>
    /// <exception cref="DiskNotEmptyException">The journal's device holds something else.</exception>
    /// <exception cref="IOException">The store is in use, or the device is too small or refuses.</exception>
    /// <exception cref="MalformedDataException">Not a store.</exception>
    public static void MoveJournal(string directory) => StoreFolder.MoveJournal(directory);

    /// <summary>Opens a store: reads the metadata, replays the journal, makes a checkpoint.</summary>
    /// <param name="loop">The loop it lives on; called on it.</param>
    /// <param name="device">The block file or device; the store disposes it.</param>
    /// <param name="databasePath">Directory of the metadata database.</param>
    /// <param name="options">Settings; null for the defaults.</param>
    /// <returns>The open store.</returns>
    /// <exception cref="MalformedDataException">Not a store, of another version, or damaged; nothing was
    /// changed.</exception>
    /// <exception cref="IOException">The disk or the database refuses.</exception>
    public static async Task<DiskObjectStore> OpenAsync(
        IEventLoop loop,
        IBlockDevice device,
        string databasePath,
        DiskStoreOptions? options = null
    )
    {
        options ??= new DiskStoreOptions();
        Superblock super = await StoreMount.ReadSuperblockAsync(device, options.Pool);
        if (!Directory.Exists(databasePath))
        {
            throw new IOException($"the metadata database {databasePath} is missing");
        }

        MetadataRoom.MakeRoomForMount(databasePath);
        IBlockDevice? journal = await SeparateJournal.OpenAsync(super, options);
        MetadataDatabase database;
        try
        {
            database = new MetadataDatabase(
                databasePath,
                create: false,
                options.DatabaseCacheBytes,
                options.DatabaseCompaction
            );
        }
        catch
        {
            journal?.Dispose();
            throw;
        }

        var store = new DiskObjectStore(loop, device, journal, database, databasePath, super, options);
        try
        {
            await store._parts.MountAsync();
            return store;
        }
        catch
        {
            store.Abandon();
            throw;
        }
    }

    /// <inheritdoc/>
    public event Action<Exception>? Failed;

    /// <summary>Identity of this store, as written by mkfs.</summary>
    public Guid StoreId => _parts.Super.Store;

    /// <summary>True if the journal has a device of its own.</summary>
    public bool HasSeparateJournal => _parts.Super.JournalId is not null;

    /// <summary>Why the store stopped accepting writes, or null while it is well.</summary>
    public Exception? Failure => _parts.Health.Failure;

    /// <inheritdoc/>
    public void Submit(Transaction transaction, IStoreCompletion? completion, ulong token)
    {
        _parts.Committer.Submit(transaction, completion, token);
        ReadFaults.OnSubmitted(transaction);
    }

    /// <inheritdoc/>
    public void Read(
        CollectionId collection,
        ObjectId id,
        long offset,
        int length,
        IReadCompletion completion,
        ulong token
    ) => _parts.Reads.Read(collection, id, offset, length, completion, token);

    /// <inheritdoc/>
    public bool TryMend(
        CollectionId collection,
        ObjectId id,
        long offset,
        BufferSegment content,
        long unknownFrom,
        long unknownTo,
        Transaction transaction
    ) => _parts.Mending.TryMend(collection, id, offset, content, unknownFrom, unknownTo, transaction);

    /// <inheritdoc/>
    public IReadOnlyList<CollectionId> ListCollections() => _parts.Listing.ListCollections();

    /// <inheritdoc/>
    public bool ListObjects(CollectionId collection, ObjectId? from, int limit, List<ObjectId> objects) =>
        _parts.Listing.ListObjects(collection, from, limit, objects);

    /// <inheritdoc/>
    public bool TryStat(CollectionId collection, ObjectId id, out long size)
    {
        Onode? onode = _parts.Objects.Find(collection, id);
        size = onode?.Size ?? 0;
        return onode is not null;
    }

    /// <inheritdoc/>
    public bool TryGetAttribute(CollectionId collection, ObjectId id, string name, out ReadOnlyMemory<byte> value)
    {
        Onode? onode = _parts.Objects.Find(collection, id);
        byte[]? found = onode?.Attributes.Find(name);
        value = found is null ? default : onode!.Lend(found);
        return found is not null;
    }

    /// <inheritdoc/>
    public IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> GetAttributes(
        CollectionId collection,
        ObjectId id
    ) =>
        _parts.Objects.Find(collection, id) is { } onode
            ? Array.ConvertAll(onode.Attributes.All.ToArray(), one => new KeyValuePair<string, ReadOnlyMemory<byte>>(
                one.Name,
                onode.Lend(one.Value)
            ))
            : [];

    /// <inheritdoc/>
    public bool TryGetOmap(CollectionId collection, ObjectId id, ReadOnlySpan<byte> key, out ReadOnlyMemory<byte> value)
    {
        value = default;
        return _parts.Objects.Find(collection, id) is { } onode && _parts.Omaps.TryGet(onode, key, out value);
    }

    /// <inheritdoc/>
    public bool ListOmap(
        CollectionId collection,
        ObjectId id,
        ReadOnlySpan<byte> from,
        int limit,
        List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> entries
    )
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(limit, 1);
        return _parts.Objects.Find(collection, id) is { } onode && _parts.Omaps.List(onode, from, limit, entries);
    }

    /// <inheritdoc/>
    public LogRange GetLog(CollectionId collection) =>
        _parts.Objects.FindCollection(collection) is { } found
            ? new LogRange(found.Log.First, found.Log.Next)
            : default;

    /// <inheritdoc/>
    public void ReadLog(CollectionId collection, List<ReadOnlyMemory<byte>> records)
    {
        if (_parts.Objects.FindCollection(collection) is { } found)
        {
            _parts.Logs.Read(found, records);
        }
    }

    /// <inheritdoc/>
    public void ListExtents(CollectionId collection, ObjectId id, long offset, long length, List<DataExtent> extents) =>
        _parts.Layout.ListExtents(collection, id, offset, length, extents);

    /// <inheritdoc/>
    public StoredSize Measure(
        CollectionId collection,
        ObjectId id,
        ObjectId? newer,
        long offset = 0,
        long length = long.MaxValue
    ) => _parts.Layout.Measure(collection, id, newer, offset, length);

    /// <inheritdoc/>
    public bool HasUnsharedClones(CollectionId collection) =>
        _parts.Objects.FindCollection(collection) is { HasUnsharedClones: true };

    /// <inheritdoc/>
    public void LocateBlocks(CollectionId collection, ObjectId id, long firstBlock, Span<BlockPlace> places) =>
        _parts.Layout.LocateBlocks(collection, id, firstBlock, places);

    /// <inheritdoc/>
    public void ListChanges(CollectionId collection, ObjectId id, ObjectId older, List<DataExtent> changes) =>
        _parts.Layout.ListChanges(collection, id, older, changes);

    /// <summary>Runs of adjacent blocks that objects lie in on the disk: one per object is ideal, one per block the
    /// worst.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="objects">The objects to look at; missing ones count nothing.</param>
    /// <returns>The sum over all of them, blocks still in the journal not counted.</returns>
    public long CountRuns(CollectionId collection, ReadOnlySpan<ObjectId> objects) =>
        _parts.Layout.CountRuns(collection, objects);

    /// <inheritdoc/>
    public StoreUsage Usage => _parts.Figures.Usage;

    /// <inheritdoc/>
    public ulong DurableTransactions => _parts.Journal.DurableTransaction;

    /// <inheritdoc/>
    public JournalDamage JournalDamage => _parts.Journal.Damage;

    /// <inheritdoc/>
    public IMetadataFetcher Fetcher => _parts.Fetcher;

    /// <inheritdoc/>
    public SpaceUse GetUse(CollectionId collection) => _parts.Figures.GetUse(collection);

    /// <inheritdoc/>
    public SpaceUse GetGrowth(CollectionId collection, ObjectId id, long offset, long length) =>
        _parts.Figures.GetGrowth(collection, id, offset, length);

    /// <inheritdoc/>
    public IReadOnlyDictionary<long, CompressionFigures> Compression => _parts.References.Compressed;

    /// <inheritdoc/>
    public void SetCompression(long pool, CompressionSettings settings) => _parts.Compressions.Set(pool, settings);

    /// <inheritdoc/>
    public Task<List<PackedBlock>> ReadPackedAsync(CollectionId collection, ObjectId id, IReadOnlyList<uint> blocks) =>
        _parts.BlobMending.ReadAsync(collection, id, blocks);

    /// <inheritdoc/>
    public Task<byte[]?> GuessPackedAsync(CollectionId collection, ObjectId id, uint block) =>
        _parts.BlobMending.GuessAsync(collection, id, block);

    /// <inheritdoc/>
    public Task<int> MendPackedAsync(CollectionId collection, ObjectId id, IReadOnlyList<PackedBlock> offered) =>
        _parts.BlobMending.MendAsync(collection, id, offered);

    /// <inheritdoc/>
    public long MemoryTargetBytes
    {
        get => _parts.Memory.TargetBytes;
        set => _parts.Memory.TargetBytes = value;
    }

    /// <inheritdoc/>
    public bool IsMetadataCacheFull => _parts.Records.IsFull;

    /// <inheritdoc/>
    public ReadCacheFigures? ReadCache => _parts.ReadCache?.Figures;

    /// <inheritdoc/>
    public void LimitReadCache(long bytes)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(bytes);
        _parts.ReadCache?.Space.LimitBytes = bytes;
    }

    /// <inheritdoc/>
    public IReadOnlyList<DeviceMeter> Devices => _parts.Devices.Meters;

    /// <inheritdoc/>
    public ReadFaults ReadFaults => _parts.Devices.ReadFaults;

    /// <inheritdoc/>
    public void Probe(bool thorough) => _parts.Probe(thorough);

    /// <inheritdoc/>
    public string KnownDamage => _parts.Scrub.KnownDamage;

    /// <inheritdoc/>
    public Task<FileFindings?> ScrubAsync(Func<int, Task> turn) => _parts.Scrub.RunAsync(turn);

    /// <inheritdoc/>
    public bool MayWriteOnce
    {
        get => _parts.WriteOnce.IsAllowed;
        set => _parts.WriteOnce.IsAllowed = value;
    }

    /// <summary>Bytes of small writes that have bypassed the journal since the store was opened.</summary>
    public long WrittenOnceBytes => _parts.WriteOnce.Blocks * StoreLimits.BlockSize;

    /// <inheritdoc/>
    public bool MayStage
    {
        get => _parts.Staging.IsAllowed;
        set => _parts.Staging.IsAllowed = value;
    }

    /// <inheritdoc/>
    public byte Backlog => _parts.Staging.Backlog;

    /// <summary>Bytes of large writes that the journal has got a copy of since the store was opened.</summary>
    public long StagedBytes => _parts.Staging.Bytes;

    /// <summary>Transactions whose commit has waited for the data disk since the store was opened: for a large write,
    /// their own or an earlier one, or for room in the journal.</summary>
    public long HeldCommits => _parts.Journal.HeldTransactions;

    /// <summary>Bytes that data read before takes in memory.</summary>
    public long DataCacheBytes => _parts.Cache.Bytes;

    /// <summary>Blocks found in the data cache, and not found, since the store was opened.</summary>
    public (long Hits, long Misses) DataCacheLookups => (_parts.Cache.Hits, _parts.Cache.Misses);

    /// <summary>Bytes that objects' metadata takes in memory, as estimated.</summary>
    public long MetadataBytes => _parts.Objects.Bytes + _parts.Records.Bytes;

    /// <summary>Bytes that the disk was told to be free since the store was opened.</summary>
    public long DiscardedBytes => _parts.Freed.DiscardedBytes;

    /// <summary>Bytes of the journal from which a mount would start to read to its end.</summary>
    public long JournalBytesInUse => _parts.Journal.BytesInUse;

    /// <summary>Writes to scattered places that the data device makes in a second, as write-back has measured it; 0
    /// until it has.</summary>
    public double ScatteredWritesPerSecond => _parts.Speed.WritesPerSecond;

    /// <summary>Bytes of scattered objects that wait to be put in order.</summary>
    public long FragmentedBytes => _parts.Defragmenter.WaitingBytes;

    /// <summary>Bytes that were put in order since the store was opened.</summary>
    public long DefragmentedBytes => _parts.Defragmenter.MovedBytes;

    /// <summary>Checkpoints completed since the store was opened.</summary>
    public long Checkpoints => _parts.Checkpointer.Count;

    /// <summary>Brings everything to its place, makes a last checkpoint and closes. No calls may follow.</summary>
    /// <returns>A task that completes on the loop.</returns>
    public Task CloseAsync() => _parts.CloseAsync();

    /// <summary>Stops as a crash would, without a checkpoint: what was acknowledged is in the journal. No calls may
    /// follow.</summary>
    public void Abandon() => _parts.Dispose();

    /// <inheritdoc cref="Abandon"/>
    public void Dispose() => Abandon();

    /// <summary>Starts a checkpoint, or another one after that under way, as fast as the disk allows.</summary>
    public void RequestCheckpoint() => _parts.Checkpointer.Request();

    /// <summary>Makes a checkpoint; the task ends when it is durable.</summary>
    /// <returns>A task that completes on the loop.</returns>
    public Task CheckpointAsync() => _parts.Checkpointer.RunAsync();

    /// <summary>
    /// Checks everything the store holds. For a store that nobody else uses: opened (which replays its journal), idle.
    /// </summary>
    /// <param name="readData">Read every block and compare its checksum.</param>
    /// <param name="repair">Remove records that belong to no object. Damaged data stays: the OSD gets it from other
    /// copies by scrub.</param>
    /// <param name="problem">Told of each finding.</param>
    /// <returns>The sums; completes on the loop.</returns>
    public async Task<StoreCheckReport> CheckAsync(bool readData, bool repair, Action<string> problem)
    {
        ArgumentNullException.ThrowIfNull(problem);
        _parts.Defragmenter.Stop();
        await CheckpointAsync();
        var check = new StoreCheck(
            _parts.Database,
            _parts.Objects.Collections,
            _parts.Numbers.Last,
            _parts.SpaceParts,
            _parts.Options,
            problem
        );
        return await check.RunAsync(readData ? new DataCheck(_parts.Device, _parts.Super, _parts.Pool) : null, repair);
    }

    /// <summary>Makes the store behave as if so much more of its space were in use: it reports it and refuses writes
    /// for want of it. For tests of failures on real processes.</summary>
    /// <param name="bytes">Bytes, 0 or more; more than there are stands for all. Replaces what was withheld
    /// before.</param>
    public void WithholdSpace(long bytes) => _parts.Figures.Withhold(bytes);

    /// <summary>Chooses blocks that hold data. For tests of failures on real processes.</summary>
    /// <param name="count">How many at most; fewer if fewer are in use.</param>
    /// <param name="random">Chooses.</param>
    /// <returns>Where they begin on the device, in bytes; each once.</returns>
    public IReadOnlyList<long> PickUsedBlocks(int count, Random random) =>
        UsedBlocks.Pick(_parts.Super, _parts.Space, count, random);

    /// <summary>What is left where metadata lies; null to ask the file system. For tests.</summary>
    internal Func<long>? MetadataRoomSource
    {
        get => _parts.Room.Source;
        set => _parts.Room.Source = value;
    }

    /// <summary>The metadata database, for benchmarks.</summary>
    internal MetadataDatabase Database => _parts.Database;

    /// <summary>The space map, for tests.</summary>
    internal SpaceParts Space => _parts.SpaceParts;

    /// <summary>Units in use that no collection's book has: zero, whatever was done. For tests.</summary>
    internal long UnitsInNoBook =>
        _parts.Ledger.UnitsInUse - _parts.Objects.Collections.Values.Sum(static collection => collection.Space.Units);
}
