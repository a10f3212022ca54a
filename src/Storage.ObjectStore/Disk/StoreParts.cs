using Storage.Cluster;
using Storage.ObjectStore.Compression;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Metadata;
using Storage.ObjectStore.Transactions;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>The parts of an open store: made, known to each other, started and stopped together. Loop only.</summary>
internal sealed class StoreParts : IDisposable
{
    private readonly Packer _packer = new(); // for what is too little to be worth a thread's while
    private readonly BlockMaps _maps;
    private readonly BlockInstaller _installer;
    private readonly MountedJournal _mounted = new();
    private readonly StepRunner _steps;
    private readonly DataWriter _writer;
    private readonly WriteBack _writeBack;
    private readonly DirtyState _dirty;
    private readonly DirtyMetadataLimit _pressure;
    private readonly CheckpointSnapshot _snapshot;
    private readonly DatabaseThread _databaseThread;
    private readonly Action<Exception> _failed;
    private readonly IBlockDevice? _journalDevice; // null where the ring lies on the data device

    public StoreParts(
        IEventLoop loop,
        IBlockDevice device,
        IBlockDevice? journalDevice,
        MetadataDatabase database,
        string databasePath,
        Superblock super,
        DiskStoreOptions options,
        Action<Exception> failed
    )
    {
        (Database, Super, Pool) = (database, super, options.Pool);
        (Options, _failed) = (options, failed);
        Devices = new StoreDevices(loop, options);
        device = Devices.Watch(device, DeviceRole.Data);
        journalDevice = journalDevice is null ? null : Devices.Watch(journalDevice, DeviceRole.Journal);
        _journalDevice = journalDevice;
        var periods = new ReadPeriods();
        Health = new StoreHealth(OnFailed);
        _databaseThread = new DatabaseThread(options.InlineCheckpoints);
        var fetchThreads = new FetchThreads(loop, options.InlineCheckpoints);
        Cache = new DataCache(options.InlineCheckpoints);
        Records = new RecordCache(new SlabSupply(options.RecordSlabBytes, options.InlineCheckpoints));
        _dirty = new DirtyState(changed: () => Checkpointer!.Schedule());
        Room = new MetadataRoom(loop, databasePath, options.DatabaseReserveBytes, _databaseThread, Health);
        Memory = new MemoryBudget(loop, database, Cache, Records, Room, _dirty, Health, options, super.RingLength, () =>
            Objects!
        );

        ReadCache = options.OpenReadCache?.Invoke() is { } flash
            ? new ReadCache(loop, device, Speed, Devices.Watch(flash, DeviceRole.Cache), Room, Memory, Health, options)
            : null;
        Device = ReadCache?.Device ?? device;
        device = new MeteredBlockDevice(loop, Device, Speed); // background work takes Device, and is not counted

        // Space.
        SpaceParts = new SpaceParts(
            fetchThreads,
            database,
            Records,
            super.DataUnits,
            options,
            () => Memory.TargetBytes,
            Health
        );
        Freed = new FreedUnits(loop, device, super, SpaceParts, Cache, periods, Health, options.Discard);
        References = new UnitReferences(Space, Freed);

        // The ways to the disk: the journal, large writes, and write-back of small ones.
        DataWriter writer = _writer = new DataWriter(device, super, Health, ready: OnDataReady);
        var sideWrites = new GatheredWrites(writer, Pool, areSideWrites: true);
        Journal = new Journal(
            loop,
            journalDevice ?? device,
            super,
            Pool,
            Memory,
            Health,
            sideWrites,
            Speed,
            options.FlushesForEachCommit,
            full: () => Checkpointer!.Request(),
            written: OnCommitted
        );
        Staging = new WriteStaging(loop, Journal, Memory, journalDevice is not null, options.StagesAtAnyLoad);
        var packing = new PackQueue(
            loop,
            Pool,
            writer,
            Health,
            options.InlineCompression ? _packer : null,
            install: (job, runs, checksums) => _installer!.Install(job, runs, checksums)
        );
        var inFlight = new UnitsInFlight(writer, packing, sideWrites);
        var unpacker = new BlobUnpacker(_packer);
        _writeBack = new WriteBack(
            loop,
            Device,
            super,
            Pool,
            Space,
            periods,
            inFlight,
            unpacker,
            Health,
            Journal,
            Memory,
            Speed,
            options.WriteBackPlace,
            install: (in WriteBackItem item, ReadOnlySpan<byte> content) => _installer!.Install(in item, content),
            overlays: () => (Overlays!.Version, Overlays.Count),
            scattered: chunk => Defragmenter!.OnScattered(chunk),
            ended: () => Checkpointer!.OnWrittenBack()
        );

        // What is where.
        Overlays = new Overlays(References, _writeBack, Memory);
        Ledger = new SpaceLedger(Space, Freed, Overlays, References, SpaceParts.Changes);
        DirtyMetadataLimit pressure = _pressure = new DirtyMetadataLimit(loop, Memory, _dirty, Health, () =>
            Checkpointer!.Request()
        );
        Objects = new OnodeCache(
            database,
            Records,
            Memory,
            new ChunkLoader(Overlays, _dirty, Pool, _mounted),
            pressure
        );
        Fetcher = new MetadataFetcher(database, Records, Objects, SpaceParts, _dirty, Health, fetchThreads, pressure);
        var compressed = new CompressedBlocks(Objects, References, Space, Overlays, Ledger, _dirty);
        _maps = new BlockMaps(Objects, References, Space, Overlays, compressed, _dirty, _writeBack);
        _installer = new BlockInstaller(Overlays, Ledger, References, Space, _dirty, Cache, Pool);
        Logs = new CollectionLogs(database, Pool, Numbers, _dirty);
        Omaps = new OmapReader(database);

        // Reads.
        Listing = new ObjectListing(Objects, database);
        Layout = new DataLayout(Objects);
        Mending = new BlockMending(Objects);
        BlobMending = new BlobMending(Device, super, Objects, unpacker, Pool, periods, Health, periodOver: OnReadsOver);
        var reader = new BlockReader(
            loop,
            device,
            super,
            Pool,
            Cache,
            ReadCache,
            inFlight,
            _packer,
            unpacker,
            periods,
            Health,
            Devices.ReadFaults,
            options.InlineCompression,
            periodOver: OnReadsOver
        );
        Reads = new ObjectReads(Objects, reader, onLongRead: chunk => Defragmenter!.OnRead(chunk));

        // Checkpoints.
        _snapshot = new CheckpointSnapshot(
            loop,
            Pool,
            Records,
            _dirty,
            SpaceParts.Changes,
            Health,
            taken: () => Checkpointer!.OnSnapshotTaken(),
            settled: () => Checkpointer!.OnSettled()
        );
        Checkpointer = new Checkpointer(
            loop,
            device,
            database,
            _databaseThread,
            Room,
            Journal,
            Memory,
            _writeBack,
            packing,
            Staging,
            Objects,
            _dirty,
            _snapshot,
            Space,
            References,
            Freed,
            Numbers,
            Health,
            options.CheckpointInterval
        );

        var deviceScrub = new DeviceScrub(Device, journalDevice, super, Journal, Checkpointer, Pool, Health);
        Scrub = new StoreScrub(loop, deviceScrub, database, databasePath, options, Health);
        Defragmenter = new Defragmenter(
            loop,
            new ChunkMover(
                Device,
                super,
                Pool,
                Objects,
                Space,
                Ledger,
                References,
                inFlight,
                _dirty,
                _writeBack,
                Checkpointer,
                Health
            ),
            Fetcher,
            Speed,
            _writeBack,
            Checkpointer,
            hasRoom: () => Figures!.HasRoomForCopies && Space.HasFreeStretches,
            Health,
            options.Defragmentation
        );

        // Transactions.
        var omapWriter = new OmapWriter(database, Numbers, _dirty);
        var whole = new ObjectSteps(Objects, _snapshot, _maps, Ledger, Numbers, _dirty);
        var data = new DataSteps(Objects, _maps, Space, _dirty);
        _steps = new StepRunner(
            Objects,
            whole,
            data,
            new CloneSteps(Objects, whole, data, Omaps, omapWriter, _maps, compressed, Overlays),
            omapWriter,
            new CollectionSteps(Objects, Listing, whole, Logs, _maps, Ledger, _dirty),
            Logs,
            _maps,
            compressed,
            Ledger
        );
        Figures = new SpaceFigures(super, Space, Freed, Overlays, Objects, Room, options.FullRatio);
        WriteOnce = new WriteOncePolicy(Speed, _writeBack, Space, Figures, options);
        Committer = new Committer(
            new TransactionCheck(Objects),
            new SpaceLimit(super, SpaceParts, Freed, Figures, Checkpointer, options.FullRatio),
            new WritePlanner(
                Objects,
                Space,
                Compressions,
                packing,
                writer,
                WriteOnce,
                sideWrites,
                Staging,
                Pool,
                options.DirectWriteBytes
            ),
            Journal,
            _steps,
            Health
        );
    }

    public IBlockDevice Device { get; }

    public StoreDevices Devices { get; }

    public MetadataDatabase Database { get; }

    public BufferPool Pool { get; }

    public Superblock Super { get; }

    public StoreHealth Health { get; }

    public StoreNumbers Numbers { get; } = new();

    public DataCache Cache { get; }

    public ReadCache? ReadCache { get; }

    public RecordCache Records { get; }

    public PoolCompressions Compressions { get; } = new();

    public MemoryBudget Memory { get; }

    public DiskStoreOptions Options { get; }

    public SpaceParts SpaceParts { get; }

    public SpaceMap Space => SpaceParts.Map;

    public FreedUnits Freed { get; }

    public UnitReferences References { get; }

    public SpaceLedger Ledger { get; }

    public SpaceFigures Figures { get; }

    public MetadataRoom Room { get; }

    public Overlays Overlays { get; }

    public OnodeCache Objects { get; }

    public MetadataFetcher Fetcher { get; }

    public CollectionLogs Logs { get; }

    public OmapReader Omaps { get; }

    public ObjectListing Listing { get; }

    public DataLayout Layout { get; }

    public ObjectReads Reads { get; }

    public BlockMending Mending { get; }

    public BlobMending BlobMending { get; }

    public Journal Journal { get; }

    public WriteOncePolicy WriteOnce { get; }

    public WriteStaging Staging { get; }

    public Committer Committer { get; }

    public Checkpointer Checkpointer { get; }

    public StoreScrub Scrub { get; }

    public DiskSpeed Speed { get; } = new();

    public Defragmenter Defragmenter { get; }

    /// <summary>Begins where the store was, with a checkpoint.</summary>
    /// <exception cref="MalformedDataException">Damaged, or the parts of two stores.</exception>
    /// <exception cref="IOException">The disk or the database refuses.</exception>
    public async Task MountAsync()
    {
        var mount = new StoreMount(
            Device,
            _journalDevice ?? Device,
            Super,
            Database,
            Pool,
            _mounted,
            new MetadataLoader(Database, Objects, Fetcher, Logs, SpaceParts, References, Options),
            new JournalReplay(Journal, _steps, Space, Fetcher),
            Journal,
            Numbers
        );

        // Nobody may read a rotten batch. Write-back turns its blocks into ordinary damaged ones on the disk.
        bool isRotten = await mount.RunAsync();
        await (isRotten && Health.IsRunning ? Checkpointer.RunAsync() : Checkpointer.RunAfterMountAsync());
        if (Health.Failure is not null)
        {
            throw new IOException("the checkpoint after mounting failed", Health.Failure);
        }

        if (isRotten && _writeBack.HasRottenBlocks)
        {
            throw new IOException(
                "the journal is damaged, and the disk has no room for the journal's blocks. Give the store more space, "
                    + "or make the OSD anew and let it be filled from the other copies."
            );
        }

        Memory.IsMounted = true;
        SpaceParts.Pages.Cached = Memory.OnCached;
        Fetcher.OnMounted();
        Checkpointer.OnMounted();
        ReadCache?.Space.Watch();
    }

    /// <inheritdoc cref="IWatchedStore.Probe"/>
    public void Probe(bool thorough)
    {
        if (!Health.IsRunning)
        {
            return;
        }

        // A sound database may take long for a checkpoint, which harms nobody while the journal has room.
        bool holdsUp = Checkpointer.WaitsForDatabase && (Journal.LacksRoom || _pressure.IsExceeded);
        Devices.NoteDatabaseWork(Fetcher.Threads.Progress, holdsUp ? Checkpointer.Count : null);
        Devices.Probe(thorough);
    }

    /// <inheritdoc cref="DiskObjectStore.CloseAsync"/>
    public async Task CloseAsync()
    {
        Defragmenter.Stop();
        Checkpointer.WaitsForRoom = false; // the journal has all that was confirmed

        // A disk without room for write-back keeps small writes in the journal, where the next mount finds them.
        for (
            int round = 0;
            round < 8
                && Health.Failure is null
                && (_dirty.Any || Overlays.Count > 0 || !Journal.IsEmpty || !Checkpointer.IsIdle);
            round++
        )
        {
            await Checkpointer.RunAsync();
        }

        await Freed.ReleasedAsync();
        Dispose();
    }

    /// <inheritdoc cref="DiskObjectStore.Abandon"/>
    public void Dispose()
    {
        if (Health.IsClosed)
        {
            return;
        }

        Health.Close();
        Checkpointer.Stop();
        Defragmenter.Stop();
        Room.Stop();
        _writeBack.Stop();
        Memory.Stop();
        foreach (Chunk chunk in _writeBack.Chunks)
        {
            for (int block = 0; chunk.Owner is not null && chunk.OverlayCount > 0 && block < Chunk.Blocks; block++)
            {
                _maps.DropBlock(chunk, block);
            }
        }

        Journal.Abandon();
        _writer.Abandon();
        _mounted.End();
        _databaseThread.Stop();
        Scrub.Stop();
        Fetcher.Threads.Stop();
        CollectionLogs.Abandon(Objects.Collections.Values);
        _snapshot.Dispose();
        Database.Dispose();
        _journalDevice?.Dispose();
        ReadCache?.Dispose();
        Devices.Dispose();
        Device.Dispose(); // after the others, because it waits for a discard that may hang
        Cache.Dispose();
        Records.Dispose();
        _packer.Dispose();
        Exception reason = Health.Failure ?? new ObjectDisposedException(nameof(DiskObjectStore));
        Checkpointer.Abandon(reason);
        Freed.Abandon(reason);
    }

    private void OnFailed(Exception error)
    {
        _failed(error);
        Checkpointer.OnFailed();
        Freed.OnFailed();
    }

    private void OnCommitted()
    {
        Checkpointer.OnJournalWritten();
        WriteOnce.Reconsider(Journal.LastCommitBytes);
        if (WriteOnce.Applies)
        {
            Defragmenter.OnSideWrites();
        }
    }

    private void OnDataReady()
    {
        Journal.OnDataWritten();
        Checkpointer.Advance();
    }

    private void OnReadsOver()
    {
        Freed.Release();
        _writeBack.Continue();
    }
}
