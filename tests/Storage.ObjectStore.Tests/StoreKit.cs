using Storage.Cluster;
using Storage.ObjectStore;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Storage.Reactor.Virtual;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>A disk store over memory with its database in a temporary directory, and the calls tests make on any
/// store.</summary>
internal sealed class StoreKit : IDisposable
{
    public const int DiskBytes = 24 << 20;

    /// <summary>Settings for so small a disk; checkpoints come by amount or when asked for.</summary>
    public static readonly DiskStoreOptions Small = new()
    {
        CheckpointInterval = TimeSpan.Zero,
        JournalBytes = 1 << 20,
        DirectWriteBytes = 16 << 10,
        CheckpointBytes = 256 << 10,
    };

    // Tests that mount hundreds of times would spend most of their time waiting for the database's syncs.
    private static readonly string s_memoryFolder =
        System.IO.Directory.Exists("/dev/shm") && new DriveInfo("/dev/shm").AvailableFreeSpace > 1L << 30
            ? "/dev/shm"
            : Path.GetTempPath();

    public StoreKit(
        DiskStoreOptions? options = null,
        WriteBackPlace place = WriteBackPlace.Adaptive,
        bool discard = false,
        bool threads = false,
        bool inMemory = false
    )
    {
        Pool = new BufferPool(trace: true);
        Options = (options ?? Small) with
        {
            Pool = Pool,
            WriteBackPlace = place,
            Discard = discard,
            InlineCheckpoints = true,
            InlineCompression = !threads,
            DatabaseCompaction = false,
            DatabaseCacheBytes = 1 << 20,
            SpaceCacheBytes = 0, // so that pages come and go even on this disk
            RecordCacheBytes = 64 << 10,
            RecordSlabBytes = 4096,
            RecountBytes = 1000,
            ReadCacheWritesPerDay = 1e6,
        };
        Directory = Path.Combine(
            inMemory ? s_memoryFolder : Path.GetTempPath(),
            "store-" + Guid.NewGuid().ToString("N")
        );
        System.IO.Directory.CreateDirectory(Directory);
        Image = new byte[DiskBytes];
        var store = new Guid("6f3d0c51-2a7e-4a5b-9a0e-1c2d3e4f5a6b");
        Guid? journal = Options.SeparateJournal ? Guid.NewGuid() : null;
        Superblock.Plan(store, DiskBytes, Options.JournalBytes, journal).Write(Image.AsSpan(0, 4096));
        JournalImage = new byte[journal is null ? 0 : Superblock.HeadBytes + Options.JournalBytes];
        if (journal is not null)
        {
            new JournalLabel(store, journal.Value).Write(JournalImage);
        }

        StoreFolder.WriteFirstState(Path.Combine(Directory, "db"), store, Options);
    }

    public VirtualLoop Loop { get; } = new();

    public BufferPool Pool { get; }

    public DiskStoreOptions Options { get; }

    public string Directory { get; }

    public byte[] Image { get; }

    /// <summary>The journal's device; empty unless the options ask for a separate journal.</summary>
    public byte[] JournalImage { get; }

    /// <summary>The data device. Its log also has the operations of the journal's device.</summary>
    public RecordingBlockDevice? Device { get; private set; }

    /// <summary>What the store is told about pool 1 whenever it is opened.</summary>
    public PoolCompression Compression { get; init; }

    /// <summary>See <see cref="RecordingBlockDevice.AccessTime"/>; for the data device.</summary>
    public TimeSpan AccessTime { get; init; }

    /// <summary>See <see cref="RecordingBlockDevice.DurableLag"/>; for the data device.</summary>
    public int DurableLag { get; init; }

    /// <summary>The size of the read cache's device; 0 for no such cache.</summary>
    public long FlashBytes { get; init; }

    /// <summary>The share of that device's operations that fail, and the share that flip a bit.</summary>
    public double FlashFaults { get; init; }

    /// <summary>The read cache's device of the store that was opened last.</summary>
    public MemoryFlash? Flash { get; private set; }

    /// <summary>See <see cref="RecordingBlockDevice.Unreadable"/>; for the data device.</summary>
    public List<long> Unreadable { get; } = [];

    public DiskObjectStore Open(bool record = false, Func<DiskStoreOptions, DiskStoreOptions>? change = null)
    {
        Device = new RecordingBlockDevice(Loop, Image, record)
        {
            AccessTime = AccessTime,
            DurableLag = DurableLag,
            Unreadable = Unreadable,
        };
        Flash =
            FlashBytes > 0 ? new MemoryFlash(Loop, FlashBytes) { Failing = FlashFaults, Flipping = FlashFaults } : null;
        DiskStoreOptions options = (change?.Invoke(Options) ?? Options) with
        {
            OpenJournal = () => new RecordingBlockDevice(Loop, JournalImage, record) { Log = Device.Log },
            OpenReadCache = () => Flash,
        };
        DiskObjectStore store = Loop.Run(
            () => DiskObjectStore.OpenAsync(Loop, Device, Path.Combine(Directory, "db"), options),
            TimeSpan.FromMinutes(1)
        );
        store.SetCompression(1, new CompressionSettings(Compression));
        return store;
    }

    public void Close(DiskObjectStore store) => Loop.Run(store.CloseAsync, TimeSpan.FromMinutes(1));

    /// <summary>Checks the metadata and the stored space map.</summary>
    public void AssertSound(DiskObjectStore store, string when) =>
        Loop.Run(
            () => store.CheckAsync(readData: false, repair: false, problem => Assert.Fail($"{when}: {problem}")),
            TimeSpan.FromMinutes(1)
        );

    public void Settle() => Loop.RunFor(TimeSpan.FromSeconds(5));

    /// <summary>Runs until something holds that other threads may have a part in.</summary>
    public bool RunUntil(Func<bool> condition) =>
        SpinWait.SpinUntil(
            () => Loop.RunUntil(condition, TimeSpan.FromMilliseconds(Options.InlineCompression ? 60_000 : 1)),
            TimeSpan.FromMinutes(1)
        );

    public BufferSegment Data(byte[] bytes)
    {
        PageBuffer buffer = Pool.Rent(bytes.Length);
        bytes.CopyTo(buffer.Span);
        return buffer.Slice(0, bytes.Length);
    }

    public (ReadStatus Status, byte[] Data) Read(
        IObjectStore store,
        CollectionId collection,
        ObjectId id,
        long offset,
        int length
    )
    {
        var result = new ReadResult();
        store.Read(collection, id, offset, length, result, 7);
        Assert.True(RunUntil(() => result.Done));
        return (result.Status, result.Data);
    }

    public void AssertNoLeaks() =>
        Assert.True(
            Pool.Outstanding == 0,
            $"{Pool.Outstanding} buffers leaked:\n" + string.Join("\n---\n", Pool.OutstandingTraces.Take(2))
        );

    public void Dispose() => System.IO.Directory.Delete(Directory, recursive: true);

    private sealed class ReadResult : IReadCompletion
    {
        public bool Done { get; private set; }

        public ReadStatus Status { get; private set; }

        public byte[] Data { get; private set; } = [];

        public void OnRead(ulong token, ReadStatus status, BufferSegment data)
        {
            Assert.Equal(7ul, token);
            Assert.False(Done);
            Done = true;
            Status = status;
            Data = data.Span.ToArray();
            data.Buffer?.Release();
        }
    }
}

internal sealed class CommitLog : IStoreCompletion
{
    public List<ulong> Committed { get; } = [];

    public void OnCommitted(ulong token) => Committed.Add(token);
}
