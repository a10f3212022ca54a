using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// Says when a PG goes through all its objects, and keeps what it finds. A sweep is due in each new interval, when the
/// tiers or the wishes change, and when the last one has left work undone. A settled PG is never swept again.
/// </summary>
internal sealed class GroupSweep
{
    private const int MostRefusalsInARow = 16;
    private const uint LongestDrainBackoff = 16;
    private const uint BackoffWhenStuck = 4; // reached by the third sweep in a row that moves nothing
    private const uint LongestBackoff = 24 * 60;

    // Wishes and misplaced objects get their sweep after a pause of so many times the last one's duration.
    private const int PauseFactor = 4;

    private Epoch? _tiersSwept;
    private ulong _wishesSwept;
    private uint _beganAt;
    private uint _wishesFrom;
    private uint? _againAt;
    private uint _backoff;
    private bool _waitsForMoves;
    private bool _hasMisplaced;
    private bool _isToldToEndDisputes;

    // Of the sweep that is under way.
    private TierSweep _found;
    private StuckObject _stuck;
    private bool _isOpen;
    private bool _hasMoved;
    private bool _hasFailed;
    private int _refusals;
    private int _movesUnderWay;

    /// <summary>What the last complete sweep has found; null if there was none.</summary>
    public TierSweep? Last { get; private set; }

    /// <inheritdoc cref="TierSweep.Stuck"/>
    public StuckObject Stuck { get; private set; }

    /// <summary>Whether the moves of the sweep that is under way drop the copies that dispute their objects.</summary>
    public bool EndsDisputes { get; private set; }

    /// <summary>Whether a sweep has begun and not yet seen all objects.</summary>
    public bool IsListing { get; private set; }

    /// <summary>Where the listing goes on; null at its beginning.</summary>
    public ObjectId? Cursor { get; private set; }

    /// <summary>Whether the other tiers have refused so much that this sweep tries no more moves.</summary>
    public bool HasGivenUp => _refusals >= MostRefusalsInARow;

    /// <summary>Ends a sweep whose moves have ended, and begins one if that is due.</summary>
    public void Advance(LedGroup group, HeatClock clock)
    {
        GroupState state = group.State;
        if (_isOpen && !IsListing && _movesUnderWay == 0)
        {
            Close(state, clock);
        }

        Epoch tiers = state.Pool.Tiering!.Changed;
        ulong wishes = state.Map.TierWishes.StampOf(state.Map.OwnerOf(state.Pool));
        bool isDue =
            ((wishes != _wishesSwept || (_hasMisplaced && _againAt is null)) && clock.HasReached(_wishesFrom))
            || (_againAt is { } again && clock.HasReached(again))
            || ((_waitsForMoves || _isToldToEndDisputes) && group.MayMove);
        if (tiers != _tiersSwept || (isDue && !_isOpen))
        {
            Stuck = tiers == _tiersSwept ? Stuck : default;
            (EndsDisputes, _isToldToEndDisputes, _stuck) = (
                _isToldToEndDisputes && tiers == _tiersSwept,
                false,
                default
            );
            _backoff =
                tiers != _tiersSwept || (wishes != _wishesSwept && state.Pool.Tiering.IsOpen(state.Pool.Id))
                    ? 0
                    : _backoff;
            (_tiersSwept, _wishesSwept, _beganAt, _againAt, _waitsForMoves) = (tiers, wishes, clock.Now, null, false);
            (_isOpen, IsListing, Cursor, _hasMoved, _hasFailed, _refusals) = (true, true, null, false, false, 0);
            (_found, _hasMisplaced) = (new TierSweep(state.Map.Epoch, 0, 0, 0, 0), false);
        }
    }

    /// <summary>Counts what the listing has found.</summary>
    public void Count(in TieredObject found) =>
        _found = _found with
        {
            Objects = _found.Objects + (found.HasContent ? 1 : 0),
            Unsettled = _found.Unsettled + (found.IsUnsettled ? 1 : 0),
            Stubs = _found.Stubs + (found.Record.IsStub ? 1 : 0),
            Records = _found.Records + 1,
        };

    /// <summary>The listing has come so far; null for its end.</summary>
    public void OnListed(ObjectId? next)
    {
        (Cursor, IsListing) = (next, next is not null);
        Last = IsListing ? Last : _found;
    }

    /// <summary>An object has to move, but moves are stopped.</summary>
    public void OnMoveHeldBack() => _waitsForMoves = true;

    public void OnMovePlanned() => _movesUnderWay++;

    public void OnMoveEnded(MoveOutcome outcome)
    {
        _movesUnderWay--;
        _hasMoved |= outcome == MoveOutcome.Moved;
        Stuck = _hasMoved ? default : Stuck;
        _hasFailed |= outcome is not (MoveOutcome.Moved or MoveOutcome.NotThere);
        _refusals =
            outcome == MoveOutcome.Refused ? _refusals + 1
            : outcome == MoveOutcome.Moved ? 0
            : _refusals;
    }

    /// <summary>An object lies where it does not belong: its tier was full, or its move was called off.</summary>
    public void OnMisplaced() => _hasMisplaced = true;

    /// <summary>An object that has to move has stayed. The worst obstacle of a sweep is kept.</summary>
    public void OnObstacle(DrainObstacle obstacle, ObjectId id) =>
        _stuck = obstacle > _stuck.Obstacle ? new StuckObject(obstacle, id.Name) : _stuck;

    /// <summary>An operator gives up the copies that dispute this PG's objects. That holds for one sweep, which begins
    /// as soon as it can.</summary>
    /// <returns>False if no dispute holds a drain up here.</returns>
    public bool TryEndDisputes() => _isToldToEndDisputes = Stuck.Obstacle == DrainObstacle.Disputed;

    /// <summary>Records that have to be looked at were too many to be remembered.</summary>
    public void OnOverflow(HeatClock clock) => _againAt = clock.Now;

    private void Close(GroupState state, HeatClock clock)
    {
        (_isOpen, EndsDisputes) = (false, false);
        _wishesFrom = clock.Now + (Math.Min(clock.Now - _beganAt, LongestBackoff) * PauseFactor);
        bool drains = !state.Pool.Tiering!.IsOpen(state.Pool.Id);
        bool isLeft = drains && _found.Records > (state.IsDirectory ? _found.Stubs : 0);
        Stuck = default;
        if (_waitsForMoves || !(isLeft || _hasFailed))
        {
            return;
        }

        _backoff = _hasMoved ? 0 : Math.Clamp(_backoff * 2, 1, drains ? LongestDrainBackoff : LongestBackoff);
        Stuck = drains && _backoff >= BackoffWhenStuck ? _stuck : default;
        _againAt = _againAt is { } due && clock.HasReached(due) ? due : clock.Now + _backoff;
    }
}
