using Storage.ObjectStore;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Storage.Simulation.Running;

namespace Storage.Simulation.Disks;

/// <summary>The production store of one OSD through all its lives: its device is simulated, and its database lies in
/// a temporary folder. All of the store's work runs on the loop, so a seed still repeats itself.</summary>
internal sealed class RealDisk : IDisposable
{
    private const long JournalBytes = 1 << 20;
    private const long DataOffset = (1 << 20) + JournalBytes;

    private readonly string _folder = Directory.CreateTempSubdirectory("storage-simulation-").FullName;
    private readonly DiskStoreOptions _options;
    private (DeviceImage Image, Dictionary<string, byte[]> Files) _backup;
    private DiskObjectStore? _store;
    private (ulong Transactions, JournalDamage Damage) _promised;
    private bool _wasFaulty;

    public RealDisk(Random random, Guid id, bool stages)
    {
        // Small enough that a run goes round the ring, and has large writes and checkpoints.
        _options = new DiskStoreOptions
        {
            JournalBytes = JournalBytes,
            CheckpointBytes = 128 << 10 << random.Next(3),
            CheckpointInterval = TimeSpan.FromSeconds(2),
            DirectWriteBytes = (stages ? 4 : 8) << 10 << random.Next(3),

            // An operation waits if the database's cache lacks a block. That must depend neither on a compaction's
            // thread nor on evictions, which follow random keys.
            DatabaseCompaction = false,
            DatabaseCacheBytes = 256 << 20,
            InlineCheckpoints = true,
            InlineCompression = true,
            WritesOnceAtAnyLoad = random.Next(2) == 0,
            FlushesForEachCommit = id.ToByteArray()[0] % 2 == 0,
            StagesAtAnyLoad = stages,
            Pool = new BufferPool(idleBudget: 0),
        };
        DiskObjectStore.Format(_folder, DeviceImage.Length, id, _options);
        string path = Path.Combine(_folder, DiskObjectStore.BlockFileName);
        using var block = new FileStream(
            path,
            FileMode.Open,
            FileAccess.Read,
            FileShare.None,
            0,
            FileOptions.DeleteOnClose
        );
        byte[] superblocks = new byte[2 * StoreLimits.BlockSize];
        block.ReadExactly(superblocks);
        Image = new DeviceImage(random);
        Image.Put(0, superblocks);
    }

    private DeviceImage Image { get; set; }

    private string Database => Path.Combine(_folder, DiskObjectStore.DatabaseName);

    /// <summary>Mounts the store.</summary>
    /// <param name="process">The loop of the OSD's new life.</param>
    /// <param name="complete">Runs the end of an operation when the disk has done it.</param>
    /// <param name="count">Counts what the mount has found.</param>
    /// <exception cref="SimulationFailedException">A sound disk has lost writes, or is said to have.</exception>
    public DiskObjectStore Open(IEventLoop process, Action<Action> complete, Action<string> count)
    {
        if (_store is { WrittenOnceBytes: > 0 })
        {
            count("journal.side_writes");
        }

        if (_store is { StagedBytes: > 0 })
        {
            count("journal.staged");
        }

        _backup = (Image.Copy(), Directory.GetFiles(Database).ToDictionary(file => file, File.ReadAllBytes));
        var loop = new MountLoop(process);
        var device = new SimulatedDevice(Image, end => (loop.IsMounting ? AtOnce : complete)(end))
        {
            SlowFrom = _options.StagesAtAnyLoad ? DataOffset : long.MaxValue,
        };
        _store = loop.Mount(() => DiskObjectStore.OpenAsync(loop, device, Database, _options));
        JournalDamage found = _store.JournalDamage;
        if (!_wasFaulty && (_store.DurableTransactions < _promised.Transactions || found.RottenAt > 0))
        {
            throw new SimulationFailedException(
                $"a sound disk had confirmed {_promised.Transactions} transactions, and its mount finds "
                    + $"{_store.DurableTransactions} and {found}"
            );
        }

        count(
            found.CutAt > _promised.Damage.CutAt ? "journal.cut"
            : found.RottenAt > _promised.Damage.RottenAt ? "journal.rotten"
            : found.TornAt > _promised.Damage.TornAt ? "journal.torn"
            : "journal.sound"
        );
        return _store;

        void AtOnce(Action end) => loop.Defer(_ => end(), null);
    }

    /// <summary>The process is gone, and its machine's power.</summary>
    public void Crash()
    {
        _promised = (_store!.DurableTransactions, _store.JournalDamage);
        _store.Abandon();
        Image.CutPower();
    }

    /// <summary>The crash that follows loses confirmed writes.</summary>
    public void BreakPromises()
    {
        _wasFaulty = true;
        Image.BreakPromises();
    }

    public void MisdirectNextWrite() => _wasFaulty = Image.MisdirectsNext = true;

    /// <summary>Puts device and database back as they were before the last start.</summary>
    public void RestoreBackup()
    {
        (_wasFaulty, Image) = (true, _backup.Image);
        Array.ForEach(Directory.GetFiles(Database), File.Delete);
        foreach ((string file, byte[] content) in _backup.Files)
        {
            File.WriteAllBytes(file, content);
        }
    }

    public void Dispose()
    {
        _store?.Abandon();
        Directory.Delete(_folder, recursive: true);
    }
}
