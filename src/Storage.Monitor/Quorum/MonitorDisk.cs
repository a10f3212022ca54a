using System.Runtime.ExceptionServices;
using Storage.Consensus;
using Storage.Reactor.Files;
using Storage.Reactor.Metrics;

namespace Storage.Monitor.Quorum;

/// <summary>Writes to a monitor's storage, one call after the other, and measures its disk. Probes show the disk's
/// state also while the map does not change. A write that finds no room is repeated until there is some.</summary>
internal sealed class MonitorDisk(MonitorContext context, IRaftStorage storage)
{
    private const int ProbesKept = 5;
    private const long SpareBytes = 4 * FileRaftStorage.DefaultSegmentBytes;

    private static readonly TimeSpan s_betweenProbes = TimeSpan.FromSeconds(3);

    private readonly Queue<(Action Work, Action<TimeSpan> Done)> _calls = new();
    private readonly Queue<TimeSpan> _probes = new();
    private bool _isRunning;
    private bool _foundNoRoom;
    private long _freeBytes = long.MaxValue;
    private TimeSpan _probeAt;

    /// <summary>Raised when the storage may have lost what this monitor has promised.</summary>
    public event Action<Exception>? Failed;

    /// <summary>How long synced writes of the log took.</summary>
    public LatencyBuckets PersistLatency { get; } = new();

    /// <summary>How long the present call has run. It is counted in ticks, so a pause of the whole process is not
    /// blamed on the disk.</summary>
    public TimeSpan BusyFor { get; private set; }

    /// <summary>How long the fastest of the last probes took, which a few delays do not raise; -1 at first.</summary>
    public int SyncMilliseconds => _probes.Count < ProbesKept ? -1 : (int)_probes.Min().TotalMilliseconds;

    /// <summary>Whether the next snapshot and the next segments of the log may not fit.</summary>
    public bool IsFull => _foundNoRoom || _freeBytes < SpareBytes + (2L * context.Raft.Snapshot.Data.Length);

    /// <summary>Whether a snapshot will probably fit. One that does not would hold up the log behind it.</summary>
    public bool HasRoomForSnapshot => _freeBytes > (1 << 20) + (2L * context.Raft.Snapshot.Data.Length);

    /// <summary>Reads the storage, before any other call.</summary>
    public RaftStartState? Load() => storage.Load();

    /// <summary>Makes a batch durable, and then calls back.</summary>
    public void Persist(Ready ready, Action done) =>
        Enqueue(
            () => storage.Persist(ready),
            took =>
            {
                PersistLatency.Add(took);
                done();
            }
        );

    /// <summary>Saves a snapshot. Nobody waits for that, because the log has the same entries.</summary>
    public void SaveSnapshot(RaftSnapshot snapshot) => Enqueue(() => storage.SaveSnapshot(snapshot), _ => { });

    /// <summary>Checks all that the next start needs, mends what it can, and then calls back.</summary>
    public void Check(Action<FileFindings> done)
    {
        var findings = new FileFindings();
        Enqueue(
            () =>
            {
                storage.Check(findings);
                context.Options.CheckOtherFiles?.Invoke(findings);
            },
            _ => done(findings)
        );
    }

    /// <summary>Probes the disk if that is due, and repeats a write that has found no room.</summary>
    public void Tick()
    {
        BusyFor += _isRunning ? context.Options.PolicyInterval : TimeSpan.Zero;
        RunNext();
        if (context.Loop.Now < _probeAt)
        {
            return;
        }

        _probeAt = TimeSpan.MaxValue;
        long free = 0;
        Enqueue(
            () =>
            {
                free = storage.Probe();
                UseReserve(reserve => reserve.Refill());
            },
            took =>
            {
                (_freeBytes, _probeAt) = (free, context.Loop.Now + s_betweenProbes);
                _probes.Enqueue(took);
                if (_probes.Count > ProbesKept)
                {
                    _probes.Dequeue();
                }
            }
        );
    }

    private static Exception? Try(Action work)
    {
        try
        {
            work();
            return null;
        }
        catch (Exception e) when (e is RaftStorageFailedException or RaftStorageFullException)
        {
            return e;
        }
    }

    private void Enqueue(Action work, Action<TimeSpan> done)
    {
        _calls.Enqueue((WorkOrMakeRoom, done));
        RunNext();

        void WorkOrMakeRoom()
        {
            try
            {
                work();
            }
            catch (RaftStorageFullException)
            {
                UseReserve(reserve => reserve.Release(FileRaftStorage.DefaultSegmentBytes));
                throw;
            }
        }
    }

    private void UseReserve(Action<ReserveFile> use)
    {
        try
        {
            if (context.Options.Reserve is { } reserve)
            {
                use(reserve);
            }
        }
        catch (IOException error)
        {
            throw new RaftStorageFailedException($"cannot change the monitor's reserve: {error.Message}", error);
        }
    }

    private void RunNext()
    {
        if (_isRunning || _calls.Count == 0 || context.IsStopped)
        {
            return;
        }

        _isRunning = true;
        long began = context.Time.GetTimestamp();
        if (context.Options.DiskWorker is { } worker)
        {
            worker.Run(_calls.Peek().Work, failure => OnEnded(began, failure));
        }
        else
        {
            OnEnded(began, Try(_calls.Peek().Work));
        }
    }

    private void OnEnded(long began, Exception? failure)
    {
        (_isRunning, BusyFor, _foundNoRoom) = (false, TimeSpan.Zero, failure is RaftStorageFullException);
        if (context.IsStopped || _foundNoRoom)
        {
            return;
        }

        if (failure is RaftStorageFailedException)
        {
            Failed?.Invoke(failure);
            return;
        }

        if (failure is not null)
        {
            ExceptionDispatchInfo.Throw(failure);
        }

        _calls.Dequeue().Done(context.Time.GetElapsedTime(began));
        RunNext();
    }
}
