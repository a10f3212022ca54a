using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.ObjectStore.Disk;

/// <summary>The metadata database and its file system, in bytes.</summary>
/// <param name="TotalBytes">Size of the file system.</param>
/// <param name="UsedBytes">The database's files, without its text log and the reserve.</param>
/// <param name="RoomBytes">What the file system has left for the database. As much as the database takes does not
/// count: a compaction writes nearly all of it anew before the old files go.</param>
internal sealed record MetadataFigures(long TotalBytes, long UsedBytes, long RoomBytes);

/// <summary>What is left where metadata lies. Measured with every checkpoint, and every few seconds: others may fill
/// the file system, or make room, while no checkpoint comes.</summary>
internal sealed class MetadataRoom(
    IEventLoop loop,
    string databasePath,
    long reserveBytes,
    DatabaseThread thread,
    StoreHealth health
)
{
    // What a mount needs. So much of the reserve is kept for the next one.
    private const long MountBytes = 4 << 20;

    // What RocksDB wants to see free before it takes writes again, and a little more.
    private const long ResumeBytes = 10 << 20;

    private static readonly TimeSpan s_look = TimeSpan.FromSeconds(3);
    private readonly ReserveFile _reserve = new(databasePath, reserveBytes);
    private ILoopTimer? _timer;
    private volatile MetadataFigures _figures = new(0, 0, long.MaxValue);

    /// <summary>As of the last measurement. Any thread.</summary>
    public MetadataFigures Figures => _figures;

    /// <summary>What the read cache takes of the file system. It counts as room, because the cache gives it back as the
    /// database grows. Any thread.</summary>
    public long LentBytes
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Replaces the file system's answer; null to ask it. For tests.</summary>
    public Func<long>? Source { get; set; }

    /// <summary>Draws on the reserve if a mount would find no room. Blocking.</summary>
    /// <exception cref="IOException">The file system refuses.</exception>
    public static void MakeRoomForMount(string databasePath) => new ReserveFile(databasePath, 0).MakeRoom(MountBytes);

    /// <summary>Draws on the reserve if a batch would find no room. For the database's thread.</summary>
    /// <param name="bytes">The batch's size.</param>
    /// <param name="hasFailed">Its last try has found none.</param>
    /// <exception cref="IOException">The file system refuses.</exception>
    public void MakeRoom(long bytes, bool hasFailed) =>
        _reserve.MakeRoom((2 * bytes) + (hasFailed ? ResumeBytes : 1 << 20), keptBytes: MountBytes);

    /// <summary>Asks the file system. Any thread; blocking.</summary>
    /// <exception cref="IOException">It does not answer.</exception>
    public void Measure()
    {
        _reserve.Refill();
        var drive = new DriveInfo(databasePath);
        long used = new DirectoryInfo(databasePath)
            .EnumerateFiles()
            .Where(file => !InfoLog.Has(file) && file.Name != ReserveFile.Name)
            .Sum(LengthOf);
        long room = Source?.Invoke() ?? Math.Max(0, drive.AvailableFreeSpace + LentBytes - used);
        _figures = new MetadataFigures(drive.TotalSize, used, room);
    }

    /// <summary>Goes on measuring. Loop only.</summary>
    public void Watch()
    {
        if (_timer is null && health.IsRunning)
        {
            _timer = loop.Schedule(s_look, static state => ((MetadataRoom)state!).Look(), this);
        }
    }

    /// <summary>The store is closed.</summary>
    public void Stop() => _timer?.Cancel();

    private static long LengthOf(FileInfo file)
    {
        try
        {
            return file.Length;
        }
        catch (FileNotFoundException)
        {
            return 0; // a compaction was done with it meanwhile
        }
    }

    private void Look()
    {
        _timer = null;
        thread.Run(MeasureAlone);
        Watch();
    }

    private void MeasureAlone()
    {
        try
        {
            Measure();
        }
        catch (IOException error)
        {
            loop.Post(
                _ =>
                {
                    if (!health.IsClosed)
                    {
                        health.Fail(error); // as if a write had failed
                    }
                },
                null
            );
        }
    }
}
