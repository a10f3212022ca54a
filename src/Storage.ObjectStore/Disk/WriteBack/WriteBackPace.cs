using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// How fast small writes leave the journal, and where they go. All at once they would have the disk and the loop to
/// themselves for most of a second, and every commit meanwhile would wait behind them. So a checkpoint that nobody
/// waits for writes back as many blocks as come in, a little faster, and all that is left where nothing comes in.
/// Nearly every disk write counts: a block that returns to its place is one of its own, where 64 that go to new space
/// are one. So blocks return only as far as the measured speed of the disk allows. Loop only.
/// </summary>
/// <param name="loop">The store's loop.</param>
/// <param name="journal">Tells what comes in.</param>
/// <param name="memory">Tells how much may come in until the next checkpoint.</param>
/// <param name="health">Ends the looks once the store is closed.</param>
/// <param name="speed">What the disk can do.</param>
/// <param name="largeWrites">Those that are under way.</param>
/// <param name="hasSeparateJournal">Commits of small writes do not use this disk.</param>
/// <param name="place">Where blocks go.</param>
/// <param name="more">Called when more may be written than before.</param>
internal sealed class WriteBackPace(
    IEventLoop loop,
    Journal journal,
    MemoryBudget memory,
    StoreHealth health,
    DiskSpeed speed,
    UnitsInFlight largeWrites,
    bool hasSeparateJournal,
    WriteBackPlace place,
    Action more
)
{
    /// <summary>Blocks that return to their place in one paced step.</summary>
    public const int ReturnedAtOnce = 4;

    // Of the disk's time, what blocks that return may take. A load beyond it has use for every write that the disk can
    // make.
    private const double ShareBesideJournal = 1.0 / 8;
    private const double ShareWithoutJournal = 1.0 / 3;
    private const double LongestAwaitedSeconds = 1; // of blocks that return while somebody waits

    // The same beside large writes. These ask for a checkpoint several times a second, to get back the space that they
    // have freed, and would share the disk with scattered writes all the time.
    private const double LongestSecondsBesideLargeWrites = 0.02;
    private const double LeastHeavyLoad = 1000; // blocks a second; decides alone until the disk is measured
    private const int ProbeSteps = 2; // in each write-back
    private const double PacedShare = 0.7; // of the next checkpoint's journal, within which all blocks are on their way
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(2);
    private ChangeRate _changeRate;
    private long _total; // blocks, when it began
    private long _started;
    private long _idleBlocks; // allowed because nothing came in
    private int _idleLooks; // one after the other
    private long _journaledAtLook;
    private int _probesLeft;
    private bool _isBesideLargeWrites; // some were under way when somebody began to wait
    private long _clientOperations; // when the last scattered writes ended
    private TimeSpan _scatteredUntil;
    private TimeSpan _restUntil;
    private ILoopTimer? _timer;

    /// <summary>True while a write-back is under way that nobody waits for.</summary>
    public bool IsPaced { get; private set; }

    /// <summary>Whether blocks go back to where they lay, one write each, which keeps objects in one piece.</summary>
    public bool MayReturn =>
        place switch
        {
            WriteBackPlace.InPlace => true,
            WriteBackPlace.NewSpace => false,
            _ => !speed.IsMeasured
                || (IsLoadLight && (IsPaced || _total - _started <= speed.WritesPerSecond * SecondsToReturn)),
        };

    /// <summary>True if the disk could write each block that changes back to its place, and have time left.</summary>
    public bool IsLoadLight =>
        _changeRate.PerSecond(loop.Now)
        <= speed.WritesPerSecond * (hasSeparateJournal ? ShareWithoutJournal : ShareBesideJournal);

    /// <summary>True if blocks change too fast to return to their places.</summary>
    public bool IsLoadHeavy => !IsLoadLight && _changeRate.PerSecond(loop.Now) >= LeastHeavyLoad;

    /// <summary>True if a few blocks return in spite of the load. Only blocks that return measure the disk: without
    /// them, a measurement from a bad moment would stand for ever.</summary>
    public bool IsProbeDue => place == WriteBackPlace.Adaptive && IsPaced && _probesLeft > 0;

    /// <summary>True if no more than <see cref="ReturnedAtOnce"/> blocks should return in one step.</summary>
    public bool TakesSmallSteps => IsPaced || (place == WriteBackPlace.Adaptive && !speed.IsMeasured);

    private double SecondsToReturn => _isBesideLargeWrites ? LongestSecondsBesideLargeWrites : LongestAwaitedSeconds;

    /// <summary>Blocks that should be on their way by now; a whole write more than there are in the end, so that the
    /// last one starts.</summary>
    private long DueBlocks =>
        _idleBlocks
        + (long)(
            (_total + WriteBack.MostBlocks)
            * Math.Min(1.0, journal.BytesSinceCheckpoint / (memory.CheckpointBytes * PacedShare))
        );

    /// <summary>A small write changes so many blocks.</summary>
    public void CountChanges(int blocks) => _changeRate.Add(blocks);

    /// <summary>A write-back begins.</summary>
    /// <param name="paced">Nobody waits for it.</param>
    /// <param name="blocks">What there is to write.</param>
    public void Begin(bool paced, long blocks)
    {
        IsPaced = paced;
        _isBesideLargeWrites = !paced && largeWrites.Any;
        _total = blocks;
        _probesLeft = ProbeSteps;
        _started = _idleBlocks = _journaledAtLook = _idleLooks = 0;
        if (paced)
        {
            Arm();
        }
    }

    /// <summary>So many blocks are on their way.</summary>
    public void CountStarted(int blocks) => _started += blocks;

    /// <summary>The writes of one step have ended, of which at least one brought a block back to its place.</summary>
    /// <param name="writes">How many.</param>
    /// <param name="beganAt">When the disk got them.</param>
    public void OnScattered(int writes, TimeSpan beganAt)
    {
        // Steps that overlap share the disk's time.
        TimeSpan elapsed = loop.Now - (beganAt > _scatteredUntil ? beganAt : _scatteredUntil);
        _scatteredUntil = loop.Now;
        _probesLeft--;
        speed.OnScattered(writes, elapsed);

        // The clients of a hard disk get its arm for at least half of the time.
        bool isShared = speed.IsSlow && speed.ClientOperations != _clientOperations;
        _restUntil = isShared ? loop.Now + elapsed : TimeSpan.Zero;
        _clientOperations = speed.ClientOperations;
    }

    /// <summary>True if the next write of a paced write-back would be too early.</summary>
    public bool IsAhead(bool mayReturn) =>
        IsPaced
        && (
            _started + (mayReturn ? ReturnedAtOnce : WriteBack.MostBlocks) > DueBlocks
            || (mayReturn && loop.Now < _restUntil)
        );

    /// <summary>The journal has grown, so more may be due.</summary>
    public void Follow()
    {
        _changeRate.PerSecond(loop.Now); // so that its periods stay short: the next write-back may be far
        if (IsPaced)
        {
            more();
        }
    }

    /// <summary>Somebody waits now.</summary>
    /// <returns>True if nobody did before.</returns>
    public bool Hurry()
    {
        bool wasPaced = IsPaced;
        _isBesideLargeWrites |= largeWrites.Any;
        IsPaced = false;
        return wasPaced;
    }

    /// <summary>The write-back is over, or the store closed.</summary>
    public void End()
    {
        IsPaced = false;
        _timer?.Cancel();
        _timer = null;
    }

    private void Arm() => _timer = loop.Schedule(s_look, static state => ((WriteBackPace)state!).Look(), this);

    // A client with one write at a time leaves gaps as well: what is allowed for a gap begins small.
    private void Look()
    {
        _timer = null;
        if (!IsPaced || health.IsClosed)
        {
            return;
        }

        long journaled = journal.BytesSinceCheckpoint;
        _idleLooks = journaled == _journaledAtLook ? _idleLooks + 1 : 0;
        _idleBlocks += Math.Min(_idleLooks, WriteBack.MostBlocks);
        _journaledAtLook = journaled;
        Arm();
        more();
    }
}
