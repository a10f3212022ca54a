using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Decides in which tier the objects belong whose primary this OSD is. It keeps only soft state, and never makes a
/// client wait. Requests leave heat (<see cref="RequestCounter"/>); hot objects move up (<see cref="Promotions"/>),
/// cold ones down when their disks or their budget fill (<see cref="Demotions"/>), and others because of a wish or a
/// drain (<see cref="Sweeper"/>).
/// </summary>
internal sealed class TierPolicy
{
    // 20 MiB. An OSD of 4 TB is the primary for fewer objects of 4 MiB than that.
    private const int MostCounters = 1 << 19;

    private readonly OsdState _state;
    private readonly HeatMeter _meter = new(MostCounters);
    private readonly LedGroups _groups;
    private readonly TierRoom _room;
    private readonly MoveContext _moves;
    private readonly Demotions _demotions;
    private readonly RecordWatch _watch;
    private readonly Sweeper _sweeper;
    private readonly RandomMoves _randomMoves;
    private readonly MoveLane[] _lanes;
    private readonly TierReport _report;
    private TimeSpan? _tickedAt;

    public TierPolicy(
        OsdState state,
        HostedGroups groups,
        PendingSplits splits,
        PeerTable peers,
        DiskSpace space,
        BackgroundWork work,
        TierServices tiers,
        Random random
    )
    {
        _state = state;
        _groups = new LedGroups(state, groups, splits, _meter.Clock);
        _room = new TierRoom(state, space, new TierBudgets(state, groups, _groups));
        _moves = new MoveContext(state, work, tiers, Pump);
        var promotions = new Promotions(state, _meter, _groups);
        _demotions = new Demotions(state, work, _meter, _groups, _room) { Stepped = Pump };
        _watch = new RecordWatch(state, work, _meter.Clock, tiers) { Stepped = Pump };
        _sweeper = new Sweeper(state, work, _meter, _groups, _watch) { Stepped = Pump };
        _randomMoves = new RandomMoves(state, _groups, tiers, random);
        _lanes =
        [
            new MoveLane(_moves, _demotions, () => _demotions.IsUrgent ? MovePace.Ordered : MovePace.ByHeat),
            new MoveLane(_moves, _sweeper, () => MovePace.Ordered),
            new MoveLane(_moves, promotions, () => MovePace.OfPromotions(_moves.ClientDepth)),
        ];
        Requests = new RequestCounter(state, groups, peers, _meter, promotions);
        _report = new TierReport(state, groups, _groups, _meter, _moves, _watch);
    }

    public RequestCounter Requests { get; }

    /// <summary>What the monitors are told, by pool.</summary>
    public Dictionary<long, TierStatistics> Statistics() => _report.Statistics();

    /// <summary>A user's operation has succeeded, with so many bytes of data in it and in its answer.</summary>
    public void OnServed(ClientOperation operation, int bytes)
    {
        if (
            (operation.Flags & OperationFlags.Background) == 0
            && operation.Object.Name.Length > 0
            && _state.Map!.FindPool(operation.Pool) is { } pool
        )
        {
            _moves.OnServed(operation.Arrived);
            Requests.OnServed(operation, pool, bytes);
        }
    }

    /// <summary>The pool of the tier in which a write is to create its object; asked in the directory.</summary>
    public long PlaceNew(GroupState group, ClientOperation write)
    {
        PoolTiering tiering = group.Pool.Tiering!;
        TierWish wish = TierChoice.WishOf(group, write.Object.Name);
        bool isStream = (write.Flags & OperationFlags.Stream) != 0;
        long tier =
            wish == TierWish.Slow || (wish == TierWish.Auto && isStream)
                ? TierChoice.Slowest(tiering)
                : TierChoice.Fastest(tiering);

        // Another tier judges its own headroom, when it is asked to take the object.
        if (tier == group.Pool.Id && TierChoice.HasSlower(group.Pool) && !HasHeadroom(group, write.Object, 0))
        {
            tier = TierChoice.Below(group.Pool)[0];
        }

        if (wish != TierWish.Auto && tier != group.Pool.Id && _groups.Find(group.Id) is { } led)
        {
            _watch.OnChanged(led, write.Object);
        }

        return tier == 0 ? group.Pool.Id : tier;
    }

    /// <summary>Whether a PG of an open tier, whose disks are not full, takes a copy that begins to arrive.</summary>
    public bool Admits(GroupState group, ObjectId id, RecordSwap begin)
    {
        MoveClaim claim = begin.Claim;
        long bytes = Math.Clamp(begin.Bytes, 0, int.MaxValue);
        bool hasAllCopies = group.Acting.Length >= group.Pool.Size;
        bool takes = claim.Reason switch
        {
            MoveReason.Urgent => true,
            MoveReason.Placement => HasHeadroom(group, id, bytes),
            MoveReason.Promotion => hasAllCopies && TakesHot(group, claim, bytes),
            _ => hasAllCopies && HasHeadroom(group, id, bytes),
        };
        if (!takes)
        {
            return false;
        }

        _room.OnArriving(bytes);
        if (claim.Heat > 0 || claim.Reason == MoveReason.Demotion)
        {
            _meter.OnArrival(HeatTable.KeyOf(group.Pool.Id, id.Hash), claim.Heat, (int)bytes);
        }

        return true;
    }

    /// <summary>An object has lost its last data, and its record is left.</summary>
    public void OnEmptied(GroupState group, ObjectId id)
    {
        if (_groups.Find(group.Id) is { } led)
        {
            _watch.OnEmptied(led, id);
        }
    }

    /// <summary>A mover's change of a record is on its way to the members.</summary>
    public void OnRecordChanged(GroupState group, ObjectId id, RecordSwap swap)
    {
        if (_groups.Find(group.Id) is not { } led)
        {
            return;
        }

        if (swap.Expected.Generation != 0 && swap.Next.Generation == 0)
        {
            _meter.Forget(led.KeyOf(id));
            _demotions.OnGone(led, id);
        }

        if (swap.Next != default && !swap.Next.IsStub)
        {
            _watch.OnChanged(led, id);
        }
    }

    /// <inheritdoc cref="GroupSweep.TryEndDisputes"/>
    public bool TryEndDisputes(PgId group) => _groups.Find(group)?.Sweep.TryEndDisputes() ?? false;

    /// <summary>Comes several times a second.</summary>
    public void Tick()
    {
        TimeSpan elapsed = _state.Now - (_tickedAt ?? _state.Now);
        _tickedAt = _state.Now;
        _meter.Advance(elapsed, _state.Options.TierTimeScale);
        _moves.Tick(elapsed);
        _groups.Refresh();
        _room.Tick(elapsed);
        if (_state.IsUp)
        {
            Requests.Tick();
            _report.Tick();
            _demotions.Tick();
            _randomMoves.Tick(elapsed);
            Pump();
        }
    }

    private bool HasHeadroom(GroupState group, ObjectId id, long bytes) =>
        !TierChoice.HasSlower(group.Pool)
        || TierChoice.IsMetadata(group, id.Name)
        || _room.FillWith(group, bytes) <= _room.Marks.Ceiling;

    // Promotions leave half of the headroom to new objects. A budget may be exceeded by one object, or a primary whose
    // budget holds only a few could never exchange one.
    private bool TakesHot(GroupState group, MoveClaim claim, long bytes)
    {
        (double fill, TierFill marks) = (_room.FillWith(group, bytes), _room.Marks);
        bool isBudgetUsed = _room.BudgetFillWith(group, bytes) > marks.Free;
        return (fill <= marks.Free && !isBudgetUsed)
            || (
                Math.Max(fill, _room.BudgetFillWith(group, 0)) <= (marks.Target + marks.Ceiling) / 2
                && _demotions.WouldGiveWay(group, claim.CertainHeat, bytes, isBudgetUsed)
            );
    }

    private void Pump()
    {
        if (!_state.IsUp)
        {
            return;
        }

        foreach (LedGroup group in _groups.All)
        {
            if (group.IsReadable)
            {
                group.Sweep.Advance(group, _meter.Clock);
            }
        }

        foreach (MoveLane lane in _lanes)
        {
            lane.Pump();
        }

        _watch.Pump();
        _sweeper.Pump();
        _demotions.Pump();
    }
}
