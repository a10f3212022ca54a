using Storage.Invariants;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Checkpoints: write-back, flush, a snapshot of everything that changed, and the database batch that makes it the new
/// starting point of a mount. The loop goes on meanwhile, and nothing in it takes long at a time. Loop only.
/// </summary>
/// <param name="loop">The store's loop.</param>
/// <param name="device">Flushed after a write-back.</param>
/// <param name="database">Gets the snapshot.</param>
/// <param name="databaseThread">Writes it.</param>
/// <param name="room">Measured after each.</param>
/// <param name="journal">What it no longer needs is given up.</param>
/// <param name="memory">Says how far the journal may grow.</param>
/// <param name="writeBack">The first stage.</param>
/// <param name="packing">Writes that a snapshot fixes as they are.</param>
/// <param name="staging">Writes that only the journal has, until the data disk gets to them.</param>
/// <param name="objects">Tells whether there are shards, which older builds do not know.</param>
/// <param name="dirty">Tells whether another one is needed.</param>
/// <param name="snapshot">The second stage.</param>
/// <param name="space">Its sums are written down.</param>
/// <param name="references">Their sums are written down.</param>
/// <param name="freed">Units that become free by it.</param>
/// <param name="numbers">Written down with it.</param>
/// <param name="health">Ends it all.</param>
/// <param name="interval">See <see cref="DiskStoreOptions.CheckpointInterval"/>.</param>
internal sealed class Checkpointer(
    IEventLoop loop,
    IBlockDevice device,
    MetadataDatabase database,
    DatabaseThread databaseThread,
    MetadataRoom room,
    Journal journal,
    MemoryBudget memory,
    WriteBack writeBack,
    PackQueue packing,
    WriteStaging staging,
    OnodeCache objects,
    DirtyState dirty,
    CheckpointSnapshot snapshot,
    SpaceMap space,
    UnitReferences references,
    FreedUnits freed,
    StoreNumbers numbers,
    StoreHealth health,
    TimeSpan interval
)
{
    private enum Stage
    {
        Idle,
        WriteBack,
        Flush,
        Snapshot,
        WaitForJournal,
        Database,
        Settle,
    }

    private const long LongestTrickle = 4 << 20; // bytes of the journal: a mount replays them in no time
    private const int MostIntervals = 30;

    private static readonly TimeSpan s_retry = TimeSpan.FromSeconds(1);

    private Stage _stage;
    private int _intervals; // that have passed since the last one
    private long _trickled; // bytes of the journal in those
    private bool _isWanted;
    private ILoopTimer? _timer;
    private TaskCompletionSource? _idle;

    /// <summary>Checkpoints completed since the store was opened.</summary>
    public long Count { get; private set; }

    /// <summary>True if none is under way.</summary>
    public bool IsIdle => _stage == Stage.Idle;

    /// <summary>True while the database writes a checkpoint.</summary>
    public bool WaitsForDatabase => _stage == Stage.Database && !LacksRoom;

    /// <summary>Whether one that finds no room in the database is tried again until there is some. Reads go on
    /// meanwhile, and so do writes while the journal has room. If not, the store fails.</summary>
    public bool WaitsForRoom { get; set; }

    /// <summary>True while one waits in that way.</summary>
    public bool LacksRoom { get; private set; }

    /// <summary>Starts one, or another one after that under way, as fast as the disk allows.</summary>
    public void Request()
    {
        if (_stage != Stage.Idle || !health.IsRunning)
        {
            _isWanted = true;
            writeBack.Hurry();
            return;
        }

        Start(paced: false);
    }

    /// <summary>Makes one.</summary>
    /// <returns>Ends on the loop when none is under way any more, or the store failed.</returns>
    public Task RunAsync()
    {
        _idle ??= new TaskCompletionSource();
        Task task = _idle.Task;
        Request();
        return task;
    }

    /// <summary>Makes the first one, which records the mount's epoch. Small writes stay in the journal until the next
    /// one: a hard disk would take seconds to write them back, and the store could not serve meanwhile.</summary>
    /// <returns>Ends on the loop when none is under way any more, or the store failed.</returns>
    public Task RunAfterMountAsync()
    {
        if (!health.IsRunning)
        {
            return Task.CompletedTask; // a fetch of the replay has met damage
        }

        Invariant.Holds(_stage == Stage.Idle);
        Task ended = (_idle = new TaskCompletionSource()).Task;
        journal.BeginCheckpoint();
        TakeSnapshot();
        return ended;
    }

    /// <summary>The store is mounted: what the journal still has is written back beside the first operations.</summary>
    public void OnMounted()
    {
        WaitsForRoom = true;
        if (writeBack.HasBlocks)
        {
            Start(paced: true);
        }
    }

    /// <summary>Something changed: the next one comes by itself.</summary>
    public void Schedule()
    {
        if (_timer is null && interval > TimeSpan.Zero && !health.IsClosed)
        {
            _timer = loop.Schedule(interval, static state => ((Checkpointer)state!).OnInterval(), this);
        }
    }

    /// <summary>The journal has grown.</summary>
    public void OnJournalWritten()
    {
        if (journal.BytesInUse > memory.JournalLimit / 8 * 7)
        {
            Request();
        }
        else if (staging.NeedsCheckpoint)
        {
            Start(paced: false);
            writeBack.Hurry();
        }
        else if (journal.BytesSinceCheckpoint >= memory.CheckpointBytes)
        {
            Start(paced: true);
        }

        writeBack.Follow();
        Advance();
    }

    /// <summary>All blocks that could be written back were.</summary>
    public void OnWrittenBack()
    {
        Invariant.Holds(_stage == Stage.WriteBack);
        _stage = Stage.Flush;
        if (writeBack.HasWritten)
        {
            device.Flush(new FlushCompletion(this));
        }
        else
        {
            TakeSnapshot();
        }
    }

    /// <summary>The snapshot is complete.</summary>
    public void OnSnapshotTaken()
    {
        _stage = Stage.WaitForJournal;
        journal.SchedulePump();
        Advance();
    }

    /// <summary>Hands the snapshot to the database once all it contains is durable in the journal, or needs no place
    /// there, and once the data disk has its staged writes.</summary>
    public void Advance()
    {
        if (
            _stage == Stage.WaitForJournal
            && health.IsRunning
            && !journal.IsAwaited(snapshot.State.LastTransaction)
            && !staging.IsAwaited(snapshot.State.LastTransaction)
        )
        {
            _stage = Stage.Database;
            HandToDatabase(snapshot.Changes);
        }
    }

    /// <summary>What was kept for the snapshot's sake is forgotten: the checkpoint is over.</summary>
    public void OnSettled()
    {
        _stage = Stage.Idle;
        if (_isWanted)
        {
            Request();
        }
        else if (dirty.Any)
        {
            Schedule();
        }

        if (_stage == Stage.Idle)
        {
            EndWait();
        }
    }

    /// <summary>The store failed: whoever waits looks at why.</summary>
    public void OnFailed() => EndWait();

    /// <summary>The store is closed: none begins any more.</summary>
    public void Stop() => _timer?.Cancel();

    /// <summary>The store is closed: whoever waits is told so.</summary>
    public void Abandon(Exception reason)
    {
        TaskCompletionSource? idle = _idle;
        _idle = null;
        idle?.TrySetException(reason);
    }

    private void EndWait()
    {
        TaskCompletionSource? idle = _idle;
        _idle = null;
        idle?.SetResult();
    }

    // Gateways' signs of life never end. Alone they are not worth a file in the database and its syncs each time.
    // A write that nothing follows does not wait: if the disk damaged it, a mount would take it for torn.
    private void OnInterval()
    {
        _timer = null;
        bool concernsData = dirty.HasChunks || writeBack.HasBlocks || freed.Waiting > 0;
        bool trickles = journal.BytesSinceCheckpoint > _trickled && journal.BytesSinceCheckpoint < LongestTrickle;
        if (!concernsData && trickles && ++_intervals < MostIntervals)
        {
            _trickled = journal.BytesSinceCheckpoint;
            Schedule();
            return;
        }

        Start(paced: true);
    }

    private void Start(bool paced)
    {
        if (_stage != Stage.Idle || !health.IsRunning)
        {
            return;
        }

        _isWanted = false;
        (_intervals, _trickled) = (0, 0);
        _timer?.Cancel();
        _timer = null;
        _stage = Stage.WriteBack;
        journal.BeginCheckpoint();
        writeBack.Begin(paced);
    }

    private void OnFlushed(int result)
    {
        if (health.IsClosed)
        {
            return;
        }

        if (result < 0)
        {
            health.Fail(DeviceResult.Failure("flush", 0, result));
            return;
        }

        TakeSnapshot();
    }

    private void TakeSnapshot()
    {
        journal.CloseOpen();
        packing.Fix();
        freed.BeginCheckpoint();
        _stage = Stage.Snapshot;
        snapshot.Take(
            journal.Describe(numbers.Last) with
            {
                HasShards = objects.HasShards,
            },
            space,
            freed,
            references.Compressed
        );
    }

    private void HandToDatabase(MetadataChanges changes)
    {
        bool hasFailed = LacksRoom;
        databaseThread.Run(() =>
        {
            IOException? error = Write(changes, hasFailed);
            loop.Post(static state => ((DatabaseResult)state!).Deliver(), new DatabaseResult(this, error));
        });
    }

    private void Retry()
    {
        if (health.IsRunning)
        {
            HandToDatabase(snapshot.Changes);
        }
    }

    private IOException? Write(MetadataChanges changes, bool hasFailed)
    {
        try
        {
            using var batch = new MetadataBatch();
            changes.CopyTo(batch);
            room.MakeRoom(batch.Bytes, hasFailed);
            database.WriteAndFlush(batch);
            room.Measure();
            freed.Sort();
            return null;
        }
        catch (IOException error)
        {
            return error;
        }
    }

    private void OnDatabaseWritten(Exception? error)
    {
        LacksRoom = error is DatabaseFullException && WaitsForRoom && health.IsRunning;
        if (LacksRoom)
        {
            loop.Schedule(s_retry, static state => ((Checkpointer)state!).Retry(), this);
            return;
        }

        snapshot.ReleaseChanges();
        if (health.IsClosed)
        {
            return;
        }

        if (error is not null)
        {
            health.Fail(error);
            return;
        }

        journal.GiveUp(snapshot.State);
        snapshot.End();
        freed.EndCheckpoint();
        Count++;
        _stage = Stage.Settle;
        room.Watch();
        journal.AcknowledgeUnplaced(snapshot.State);
        snapshot.Settle();
    }

    private sealed class FlushCompletion(Checkpointer checkpointer) : BlockCompletion
    {
        public override void OnDone(int result) => checkpointer.OnFlushed(result);
    }

    private sealed class DatabaseResult(Checkpointer checkpointer, Exception? error)
    {
        public void Deliver() => checkpointer.OnDatabaseWritten(error);
    }
}
