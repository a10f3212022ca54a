using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Takes the steps of all PGs' sweeps in turn. It orders the moves that drains and wishes ask for, and hands
/// unsettled records to the <see cref="RecordWatch"/>. The listing runs only a little ahead of the moves.</summary>
internal sealed class Sweeper(OsdState state, BackgroundWork work, HeatMeter meter, LedGroups groups, RecordWatch watch)
    : ReadingWork(state, work),
        IMoveSource
{
    private readonly Queue<TieredMove> _moves = new();
    private LedGroup? _swept;
    private int _nextGroup;

    private readonly record struct TieredMove(LedGroup Group, TieredObject Found);

    public PlannedMove? Take()
    {
        while (_moves.TryDequeue(out TieredMove next))
        {
            // The tiers or the wishes may have changed since the listing.
            (LedGroup group, TieredObject found) = next;
            TierWish wish =
                !group.IsCurrent || found.IsMetadata ? found.Wish : TierChoice.WishOf(group.State, found.Id.Name);
            long[] targets = group.IsCurrent ? TierChoice.TargetsOf(group.State.Pool, wish) : [];
            if (targets.Length > 0 && group.MayMove && !group.Sweep.HasGivenUp)
            {
                var claim = new MoveClaim(
                    found.IsMetadata ? MoveReason.Urgent : MoveReason.Ordered,
                    meter.HeatOf(group.KeyOf(found.Id))
                );
                return new PlannedMove(group, found.Id, found.Bytes, targets, claim);
            }

            group.Sweep.OnMoveEnded(targets.Length > 0 ? MoveOutcome.GaveWay : MoveOutcome.NotThere);
        }

        return null;
    }

    public void OnEnded(PlannedMove move, MoveOutcome outcome)
    {
        DrainObstacle obstacle = outcome switch
        {
            MoveOutcome.GaveWay => DrainObstacle.Unfinished,
            MoveOutcome.Refused => DrainObstacle.Refused,
            MoveOutcome.Disputed => DrainObstacle.Disputed,
            MoveOutcome.Failed when move.Group.State.HasCodedTier && move.Bytes > StripeLayout.LargestObjectBytes =>
                DrainObstacle.TooLarge,
            MoveOutcome.Failed => DrainObstacle.Failed,
            _ => DrainObstacle.None,
        };
        move.Group.Sweep.OnObstacle(obstacle, move.Id);
        move.Group.Sweep.OnMoveEnded(outcome);
    }

    protected override bool Prepare()
    {
        for (int i = 0; i < groups.All.Count && _moves.Count < IdsPerStep && !watch.IsBehind; i++)
        {
            _swept = groups.All[_nextGroup = (_nextGroup + 1) % groups.All.Count];
            if (MayList(_swept))
            {
                return true;
            }
        }

        return false;
    }

    protected override void Fetch(FetchWait wait)
    {
        if (MayList(_swept!))
        {
            _swept!.FetchListing(_swept.Sweep.Cursor, IdsPerStep, wait);
        }
    }

    protected override void Step()
    {
        LedGroup group = _swept!;
        if (!MayList(group))
        {
            return;
        }

        List<ObjectId> ids = group.List(group.Sweep.Cursor, IdsPerStep, out ObjectId? next);
        foreach (ObjectId id in ids)
        {
            Look(group, group.Inspect(id));
        }

        group.Sweep.OnListed(next);
    }

    private static bool MayList(LedGroup group) => group.Sweep.IsListing && group.IsReadable;

    private void Look(LedGroup group, in TieredObject found)
    {
        group.Sweep.Count(in found);
        if (!found.Record.IsStub && !Placement.HasHashOfName(found.Id))
        {
            // A mover would work on another object with the same name.
            group.Sweep.OnObstacle(DrainObstacle.WrongHash, found.Id);
        }
        else if (found.IsUnsettled)
        {
            watch.OnFound(group, in found);
        }
        else if (found.IsMovable && TierChoice.TargetsOf(group.State.Pool, found.Wish).Length > 0)
        {
            if (group.MayMove)
            {
                group.Sweep.OnMovePlanned();
                _moves.Enqueue(new TieredMove(group, found));
            }
            else
            {
                group.Sweep.OnMoveHeldBack();
            }
        }
    }
}
