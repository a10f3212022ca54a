using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Decides which scattered chunks are put in order again, and when. Write-back names the chunks that it scatters, and
/// long reads those that they meet, so nothing is ever searched. A deep scrub reads all chunks. Loop only.
/// </summary>
/// <param name="loop">The store's loop.</param>
/// <param name="mover">Moves one chunk at a time.</param>
/// <param name="fetcher">Reads a chunk's map away from the loop; it has often left the cache by its turn.</param>
/// <param name="speed">Tells whether seeks are dear, and whether clients use the disk.</param>
/// <param name="writeBack">Tells whether small writes leave the disk time.</param>
/// <param name="checkpointer">Moves happen between its checkpoints.</param>
/// <param name="hasRoom">Tells whether the disk has room for copies until the next checkpoint.</param>
/// <param name="health">Ends it all.</param>
/// <param name="mode">See <see cref="DiskStoreOptions.Defragmentation"/>.</param>
internal sealed class Defragmenter(
    IEventLoop loop,
    ChunkMover mover,
    IMetadataFetcher fetcher,
    DiskSpeed speed,
    WriteBack writeBack,
    Checkpointer checkpointer,
    Func<bool> hasRoom,
    StoreHealth health,
    DefragmentationMode mode
) : FetchWait
{
    // Runs that a move has to save, of 64 at most. Flash reads scattered blocks nearly as fast, and wears.
    private const int LeastGainOnHardDisk = 6;
    private const int LeastGainOnFlash = 32;

    // The pause after a move, in lengths of the move: a twentieth of the disk's time beside clients, else half.
    private const int PauseBesideClients = 19;
    private const int PauseAlone = 1;
    private static readonly TimeSpan s_shortestPause = TimeSpan.FromMilliseconds(5);
    private static readonly TimeSpan s_poll = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_pauseWithoutRoom = TimeSpan.FromMinutes(1);

    // An object that is still being written would be scattered again.
    private static readonly TimeSpan s_quiet = TimeSpan.FromSeconds(30);
    private readonly FragmentedChunks _chunks = new();
    private ILoopTimer? _timer;
    private ChunkName? _moving;
    private int _fetchRounds;
    private TimeSpan _beganAt;
    private TimeSpan _restUntil;
    private long _clientOperations; // when the last move ended
    private bool _isStopped = mode == DefragmentationMode.Off;

    /// <summary>Bytes of objects that wait to be put in order, in whole chunks.</summary>
    public long WaitingBytes => _chunks.Count * Chunk.Blocks * StoreLimits.BlockSize;

    /// <inheritdoc cref="ChunkMover.MovedBytes"/>
    public long MovedBytes => mover.MovedBytes;

    private bool IsEager => mode == DefragmentationMode.Eager;

    private int LeastGain =>
        IsEager ? 1
        : speed.IsSlow ? LeastGainOnHardDisk
        : LeastGainOnFlash;

    /// <summary>Write-back has put blocks of a chunk into new space. On flash, order is worth its wear only for
    /// chunks that are read at length.</summary>
    public void OnScattered(Chunk chunk)
    {
        if (IsEager || !speed.IsFlash)
        {
            Note(chunk, loop.Now);
        }
        else if (_chunks.Count > 0 && chunk.Owner is { } owner)
        {
            _chunks.Postpone(new ChunkName(owner.Collection.Id, owner.Id, chunk.Index), loop.Now);
        }
    }

    /// <summary>Side writes are scattering objects. They are too many to note which, so all wait.</summary>
    public void OnSideWrites() => _restUntil = loop.Now + s_quiet;

    /// <summary>A chunk is read. It may have been scattered before the store was opened.</summary>
    public void OnRead(Chunk chunk)
    {
        // Many of these may turn out to be shared with snapshots; they must not keep write-back's chunks out.
        if (_chunks.IsLessThanHalfFull)
        {
            Note(chunk, writtenAt: TimeSpan.Zero);
        }
    }

    private void Note(Chunk chunk, TimeSpan writtenAt)
    {
        int leastRuns = LeastGain + 1;
        if (!_isStopped && chunk.Owner is { } owner && ChunkMover.CountRuns(chunk, leastRuns) == leastRuns)
        {
            _chunks.Add(new ChunkName(owner.Collection.Id, owner.Id, chunk.Index), writtenAt);
            StepAfter(s_poll);
        }
    }

    /// <summary>No further move begins while the store is open.</summary>
    public void Stop()
    {
        _isStopped = true;
        _timer?.Cancel();
    }

    /// <inheritdoc/>
    protected override void OnFetched()
    {
        if (health.IsRunning && !_isStopped && checkpointer.IsIdle)
        {
            FetchAndMove(_moving!.Value);
        }
        else
        {
            OnEnded(ChunkMoveOutcome.Interrupted);
        }
    }

    private void StepAfter(TimeSpan pause)
    {
        if (_timer is null && _moving is null && !_isStopped && _chunks.Count > 0)
        {
            _timer = loop.Schedule(
                IsEager ? TimeSpan.FromMilliseconds(1) : pause,
                static state => ((Defragmenter)state!).Step(),
                this
            );
        }
    }

    private void Step()
    {
        _timer = null;
        if (!health.IsRunning)
        {
            return;
        }

        if (
            !checkpointer.IsIdle
            || !(IsEager || (writeBack.IsLoadLight && loop.Now >= _restUntil))
            || !hasRoom()
            || !_chunks.TryTake(IsEager ? loop.Now : loop.Now - s_quiet, out ChunkName chunk)
        )
        {
            StepAfter(s_poll);
            return;
        }

        (_moving, _fetchRounds) = (chunk, 0);
        FetchAndMove(chunk);
    }

    private void FetchAndMove(ChunkName chunk)
    {
        const long ChunkBytes = Chunk.Blocks * StoreLimits.BlockSize;
        if (_fetchRounds++ < MostRounds)
        {
            fetcher.FetchObject(chunk.Collection, chunk.Id, chunk.Index * ChunkBytes, ChunkBytes, DataUse.Change, this);
        }

        _beganAt = loop.Now;
        if (!IsPending && !mover.TryBegin(chunk, LeastGain, OnEnded))
        {
            _moving = null;
            StepAfter(s_shortestPause);
        }
    }

    private void OnEnded(ChunkMoveOutcome outcome)
    {
        if (outcome is ChunkMoveOutcome.Interrupted or ChunkMoveOutcome.NoRoom)
        {
            _chunks.Add(_moving!.Value, writtenAt: TimeSpan.Zero);
        }

        _moving = null;
        TimeSpan pause =
            (loop.Now - _beganAt) * (speed.ClientOperations == _clientOperations ? PauseAlone : PauseBesideClients);
        _clientOperations = speed.ClientOperations;
        StepAfter(outcome == ChunkMoveOutcome.NoRoom ? s_pauseWithoutRoom : s_shortestPause + pause);
    }
}
