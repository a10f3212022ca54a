using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Status;

namespace Storage.Monitor.Core;

// The automatic balancer: a few moves at a time, and the next ones only when those before are done.
public sealed partial class MapLeader
{
    private TimeSpan _balancedAt;
    private ClusterMap? _balanced; // a map in which no move helped

    /// <summary>Puts a plan into a draft.</summary>
    /// <param name="draft">The draft; the plan was made from its base.</param>
    /// <param name="plan">The plan.</param>
    /// <returns>The verdict.</returns>
    public static Verdict DraftBalance(MapDraft draft, UpmapPlan plan)
    {
        if (plan.Moves.Count == 0)
        {
            return Verdict.NoChange;
        }

        foreach ((PgId group, (OsdId From, OsdId To)[] items) in plan.Items)
        {
            draft.SetUpmap(group, items);
        }

        draft.Log(
            EventLevel.Info,
            "balancer",
            string.Create(
                CultureInfo.InvariantCulture,
                $"{plan.Moves.Count} pg copies move: farthest from its share {plan.WorstBefore:0.0} pgs, then "
                    + $"{plan.WorstAfter:0.0}"
            )
        );
        return Verdict.Drafted;
    }

    /// <summary>What the automatic balancer does, for the operator.</summary>
    /// <param name="worst">How far some OSD is from its share, in PGs.</param>
    /// <param name="now">Time on the loop.</param>
    /// <returns>One line.</returns>
    public string DescribeBalancer(double worst, TimeSpan now)
    {
        ClusterMap map = _state.Map!;
        return !Policy.Balances
                ? "off: 'storage balancer on' lets the monitors even out PGs, 'storage balancer run' does it once"
            : (map.Flags & ClusterFlags.NoRebalance) != 0 ? "waits: flag norebalance is set"
            : worst <= Policy.BalanceTolerance
                ? string.Create(
                    CultureInfo.InvariantCulture,
                    $"rests: no OSD is more than {Policy.BalanceTolerance} pgs from its share"
                )
            : CountUnsettled(map, now) is > 0 and var groups ? $"waits until {groups} pgs are clean and in their places"
            : string.Create(
                CultureInfo.InvariantCulture,
                $"moves up to {Policy.BalanceMoves} pg copies every {Policy.BalanceInterval.TotalSeconds:0} s"
            );
    }

    private int CountUnsettled(ClusterMap map, TimeSpan now) =>
        Statistics
            .Views(map, now, Policy.StaleAfter)
            .Count(view => !view.Is("active") || !view.Is("clean") || view.Report is not { MisplacedCopies: 0 });

    // Planning places every PG. Epochs that only bring snapshots or fences cannot change its result.
    private static bool HasSameBalance(ClusterMap before, ClusterMap after) =>
        !PlacementChanges.Between(before, after).Any()
        && before.Pools.Count() == after.Pools.Count()
        && before.Flags == after.Flags
        && ReferenceEquals(before.Configuration, after.Configuration);

    private void Balance(ClusterMap map, TimeSpan now)
    {
        if (
            !Policy.Balances
            || now - _balancedAt < Policy.BalanceInterval
            || now - LeadingSince < Policy.BalanceInterval
            || (map.Flags & ClusterFlags.NoRebalance) != 0
        )
        {
            return;
        }

        _balancedAt = now;
        if (_balanced is not null && HasSameBalance(_balanced, map))
        {
            return; // nothing has changed since no move helped
        }

        if (CountUnsettled(map, now) > 0)
        {
            return;
        }

        Request(
            new MapChange(
                (draft, _) =>
                {
                    UpmapPlan plan = UpmapBalancer.Plan(draft.Base, Policy.BalanceMoves);
                    Verdict verdict =
                        plan.WorstBefore > Policy.BalanceTolerance ? DraftBalance(draft, plan) : Verdict.NoChange;
                    _balanced = verdict == Verdict.NoChange ? draft.Base : null;
                    return verdict;
                }
            ),
            "balance"
        );
    }
}
