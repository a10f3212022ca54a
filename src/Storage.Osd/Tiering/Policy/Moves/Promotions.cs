using System.Runtime.CompilerServices;
using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// Chooses the hottest objects of slower tiers to move up. Requests nominate their objects, so nothing is searched. The
/// faster tier decides; once it has refused three times, only hotter objects are offered to it for a while.
/// </summary>
internal sealed class Promotions(OsdState state, HeatMeter meter, LedGroups groups) : IMoveSource
{
    private const int Slots = 256;
    private const int RefusalsInARow = 3;
    private const uint RestAfterTry = 30;
    private const uint ShortestBarMinutes = 15;
    private const int MostDoublings = 4;
    private const float BarAboveRefused = 1.5f;

    // Each slot keeps the hottest of the objects whose hashes lead to it.
    private readonly Nominee[] _slots = new Nominee[Slots];
    private readonly Dictionary<long, Bar> _bars = [];
    private bool _hasAny;

    private readonly record struct Nominee(long Pool, ObjectId? Id, float Density);

    private readonly record struct Bar(int Refusals, float Density, uint Until);

    /// <summary>An object of a tier that has a faster one has got a request.</summary>
    public void Nominate(long pool, PoolHeat sums, ObjectId id, in HeatCounter counter)
    {
        if (!HeatRules.PaysForMove(counter.Steady, counter.Bytes, sums) || !meter.Clock.HasReached(counter.RestsUntil))
        {
            return;
        }

        ref Nominee slot = ref _slots[id.Hash * 0x9E3779B1 / ((uint.MaxValue / Slots) + 1)];
        float density = counter.Steady / counter.Bytes;
        if (density > slot.Density)
        {
            (slot, _hasAny) = (new Nominee(pool, id, density), true);
        }
    }

    public PlannedMove? Take()
    {
        (PlannedMove? best, int bestSlot, (float, float) bestRank, bool hadAny) = (null, 0, default, _hasAny);
        _hasAny = false;
        for (int i = 0; hadAny && i < Slots; i++)
        {
            if (Judge(_slots[i]) is not var (group, bytes, claim))
            {
                _slots[i] = default;
                continue;
            }

            _hasAny = true;
            (float, float) rank = (claim.CertainHeat / bytes, claim.Heat / bytes);
            if (rank.CompareTo(bestRank) > 0)
            {
                (best, bestSlot, bestRank) = (new PlannedMove(group, _slots[i].Id!, bytes, [], claim), i, rank);
            }
        }

        if (best is null)
        {
            return null;
        }

        // Its requests must not nominate it again while it is under way.
        _slots[bestSlot] = default;
        meter.Rest(best.Group.KeyOf(best.Id), RestAfterTry);
        return best with { Targets = TierChoice.Above(best.Group.State.Pool) };
    }

    public void OnEnded(PlannedMove move, MoveOutcome outcome)
    {
        long pool = move.Group.State.Pool.Id;
        if (outcome == MoveOutcome.Moved)
        {
            _bars.Remove(pool);
            return;
        }

        meter.Rest(move.Group.KeyOf(move.Id), RestAfterTry);
        if (outcome == MoveOutcome.Refused)
        {
            Bar before = _bars.GetValueOrDefault(pool);
            (int refusals, float density) = (
                before.Refusals + 1,
                move.Claim.CertainHeat / move.Bytes * BarAboveRefused
            );
            uint minutes =
                refusals < RefusalsInARow
                    ? 0
                    : ShortestBarMinutes << Math.Min(refusals - RefusalsInARow, MostDoublings);
            _bars[pool] = new Bar(
                refusals,
                refusals > 1 ? Math.Min(before.Density, density) : density,
                meter.Clock.Now + minutes
            );
        }
    }

    private (LedGroup Group, int Bytes, MoveClaim Claim)? Judge(Nominee nominee)
    {
        if (
            nominee.Id is not { } id
            || state.Map!.FindPool(nominee.Pool) is not { } pool
            || groups.Find(pool, id.Hash) is not { MayMoveByHeat: true } group
            || !TierChoice.HasFaster(group.State.Pool)
            || TierChoice.WishOf(group.State, id.Name) == TierWish.Slow
        )
        {
            return null;
        }

        (uint now, PoolHeat sums) = (meter.Clock.Now, meter.Of(pool.Id));
        ref HeatCounter counter = ref meter.Table.Find(group.KeyOf(id));
        if (
            Unsafe.IsNullRef(ref counter)
            || !meter.Clock.HasReached(counter.RestsUntil)
            || !HeatRules.PaysForMove(counter.SteadyAt(now), counter.Bytes, sums)
        )
        {
            return null;
        }

        float certain = HeatRules.CertainHeat(in counter, sums, now);
        return
            _bars.TryGetValue(pool.Id, out Bar bar)
            && !meter.Clock.HasReached(bar.Until)
            && certain / counter.Bytes <= bar.Density
            ? null
            : (group, counter.Bytes, new MoveClaim(MoveReason.Promotion, counter.SteadyAt(now), certain));
    }
}
