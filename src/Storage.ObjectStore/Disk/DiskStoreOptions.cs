using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Settings of a <see cref="DiskObjectStore"/>.</summary>
public sealed record DiskStoreOptions
{
    /// <summary>Bytes of the journal ring; used by mkfs only. 0 chooses by the device's size: an eighth, 4 MiB to 512
    /// MiB.</summary>
    public long JournalBytes { get; init; }

    /// <summary>Put the journal into <see cref="DiskObjectStore.JournalFileName"/> in the store's directory, a file or
    /// a link to a raw device; used by mkfs only. On a device the ring has at most the device's size less 1
    /// MiB.</summary>
    public bool SeparateJournal { get; init; }

    /// <summary>Opens the journal's device; called only for a store that was made with <see cref="SeparateJournal"/>.
    /// The store disposes the device.</summary>
    public Func<IBlockDevice>? OpenJournal { get; init; }

    /// <summary>Opens the device of the read cache, as <see cref="BlockDevices.CreateReadCache"/> does; null, or a null
    /// result, for no cache. The store ignores what the device holds, and disposes it.</summary>
    public Func<IBlockDevice?>? OpenReadCache { get; init; }

    /// <summary>Opens the file through which the database's device is probed, as
    /// <see cref="BlockDevices.CreateDatabaseProbe"/> does; null, or a null result, for none. The store disposes
    /// it.</summary>
    public Func<IBlockDevice?>? OpenDatabaseProbe { get; init; }

    /// <summary>Bytes that a file beside the database holds back, so that checkpoints and mounts succeed for a while
    /// after somebody else has filled its file system; 0 for none.</summary>
    public long DatabaseReserveBytes { get; init; }

    /// <summary>Checks what else a start needs, as a part of <see cref="IScrubbedStore.ScrubAsync"/>. It is called off
    /// the loop; may be null.</summary>
    public Action<Reactor.Files.FileFindings>? CheckOtherFiles { get; init; }

    /// <summary>How many times a day the read cache may be written in full.</summary>
    internal double ReadCacheWritesPerDay { get; init; } = 1;

    /// <summary>Make the store although the disk holds something else; used by mkfs only.</summary>
    public bool Overwrite { get; init; }

    /// <summary>Writes with at least this many bytes of whole blocks go to free space at once; smaller ones ride in the
    /// journal.</summary>
    public int DirectWriteBytes { get; init; } = 64 << 10;

    /// <summary>Journaled bytes after which small writes are brought to their place and a checkpoint is made.</summary>
    public long CheckpointBytes { get; init; } = 96 << 20;

    /// <summary>A checkpoint is made at least this often while there is anything to write; zero leaves it to the
    /// amount. Less than 4 MiB of changes to omaps, attributes and logs alone wait up to 30 times as long, while
    /// more of them keep coming.</summary>
    public TimeSpan CheckpointInterval { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Share of the space from which data is refused, whoever writes it. The rest is the store's own: small
    /// writes that leave the journal need a place before the old one is free again. An OSD stops clients well
    /// below.</summary>
    public double FullRatio { get; init; } = StoreLimits.FullRatio;

    /// <summary>
    /// Resident memory of the process that the caches' sizes follow; 0 leaves them as given here. May be changed while
    /// the store is open.
    /// </summary>
    public long MemoryTargetBytes { get; init; }

    /// <summary>Memory for objects' metadata, before the first look at the target.</summary>
    public long MetadataCacheBytes { get; init; } = 48 << 20;

    /// <summary>Memory for blocks that were read, before the first look at the target; 0 keeps none.</summary>
    public long DataCacheBytes { get; init; }

    /// <summary>Memory of the metadata database's block cache, before the first look at the target.</summary>
    public long DatabaseCacheBytes { get; init; } = 64 << 20;

    /// <summary>Count the space in use from all block maps while opening, and replace the stored counts by that. It
    /// takes as long as reading the whole database.</summary>
    public bool Recount { get; init; }

    /// <summary>Told now and then the share, 0 to 1, of a count of the space that is done: in a check, with
    /// <see cref="Recount"/>, and when a store is opened that an earlier release had last. May be null.</summary>
    public Action<double>? RecountProgress { get; init; }

    /// <summary>Memory for such a count; a larger disk is counted in parts.</summary>
    internal long RecountBytes { get; init; } = 512 << 20;

    /// <summary>Memory for the database's records where there is no target; 0 keeps none.</summary>
    internal long RecordCacheBytes { get; init; }

    /// <summary>Above 0, even a small database is read by <see cref="Metadata.TableLookup"/>, with so many bytes of
    /// cache; for tests.</summary>
    internal long TableCacheBytes { get; init; }

    /// <summary>The pieces in which that memory is taken; a power of two.</summary>
    internal int RecordSlabBytes { get; init; } = SlabSupply.UsualBytes;

    /// <summary>Memory for pages of the space map where there is no target.</summary>
    internal long SpaceCacheBytes { get; init; } = 32 << 20;

    /// <summary>The data device makes a write durable only by a flush of its whole cache. A commit and its side writes
    /// then share one flush, and the smallest commits have no side writes. It decides only speed.</summary>
    public bool FlushesForEachCommit { get; init; }

    /// <summary>Where small overwrites of whole blocks go when they leave the journal.</summary>
    public WriteBackPlace WriteBackPlace { get; init; } = WriteBackPlace.Adaptive;

    /// <summary>With <see cref="IWriteOnceStore.MayWriteOnce"/>, do so on any disk and at any load; for tests and the
    /// simulator.</summary>
    public bool WritesOnceAtAnyLoad { get; init; }

    /// <summary>With <see cref="IStagingStore.MayStage"/>, do so with any journal and without small writes; for tests
    /// and the simulator.</summary>
    public bool StagesAtAnyLoad { get; init; }

    /// <summary>When objects that small writes have scattered are put in order again.</summary>
    public DefragmentationMode Defragmentation { get; init; } = DefragmentationMode.WhereItPays;

    /// <summary>
    /// Tell the disk what was freed. For devices that use it (thin volumes, flash); a file that gives space back has to
    /// get it again from its file system, at every first write, inside of commits.
    /// </summary>
    public bool Discard { get; init; }

    /// <summary>Write checkpoints on the loop's thread instead of one of their own; for tests.</summary>
    public bool InlineCheckpoints { get; init; }

    /// <summary>Compress and decompress on the loop's thread, a part at a time, instead of on others; for
    /// tests.</summary>
    public bool InlineCompression { get; init; }

    /// <summary>Let the database compact by itself; off where a test needs its files to stay as they are.</summary>
    public bool DatabaseCompaction { get; init; } = true;

    /// <summary>The unit from which space is given out; for tests of large disks.</summary>
    internal long FirstUnit { get; init; } = 1;

    /// <summary>Where buffers come from.</summary>
    public BufferPool Pool { get; init; } = BufferPool.Shared;
}

/// <summary>When objects that small writes have scattered are put in order again.</summary>
public enum DefragmentationMode
{
    /// <summary>Once an object is no longer being written, if that saves many seeks, and with a small share of the
    /// disk's time.</summary>
    WhereItPays,

    /// <summary>Never.</summary>
    Off,

    /// <summary>At once and whatever the load, if that saves a single seek; for tests.</summary>
    Eager,
}

/// <summary>Where small overwrites of whole blocks go when they leave the journal.</summary>
public enum WriteBackPlace
{
    /// <summary>
    /// Back to where the block lay while the load leaves the disk time for that, else to new space. Keeps objects in
    /// one piece under every load the disk can sustain, and commits fast under one that it cannot.
    /// </summary>
    Adaptive,

    /// <summary>Always back to where the block lay: one random write each.</summary>
    InPlace,

    /// <summary>Always to new space, many blocks to a write: fastest, and objects fall to pieces.</summary>
    NewSpace,
}
