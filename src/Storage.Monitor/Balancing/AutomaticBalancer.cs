using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Balancing;

/// <summary>The leader's own use of the balancer: some moves at a time, and the next ones only when those before are
/// done. Soft state.</summary>
internal sealed class AutomaticBalancer(MapLeader leader)
{
    // What it costs to move data has to be worth it.
    private const double Tolerance = 0.05;

    private TimeSpan _balancedAt;
    private ClusterMap? _balanced; // a map in which no move helped

    /// <summary>Time passed; called while this monitor leads.</summary>
    public void Tick(ClusterMap map, TimeSpan now)
    {
        MonitorPolicy policy = leader.Policy;
        if (
            !policy.Balances
            || now - _balancedAt < policy.BalanceInterval
            || now - leader.LeadingSince < policy.BalanceInterval
            || (map.Flags & ClusterFlags.NoRebalance) != 0
        )
        {
            return;
        }

        _balancedAt = now;
        if ((_balanced is not null && HasSameBalance(_balanced, map)) || CountUnsettled(map, now) > 0)
        {
            return;
        }

        leader.Request(
            new MapChange(
                (draft, _) =>
                {
                    Verdict verdict = Plan(draft.Base)?.AddTo(draft) ?? Verdict.NoChange;
                    _balanced = verdict == Verdict.NoChange ? draft.Base : null;
                    return verdict;
                }
            ),
            "balance"
        );
    }

    /// <summary>What it does, in one line for the operator.</summary>
    public string Describe(ClusterMap map, TimeSpan now)
    {
        MonitorPolicy policy = leader.Policy;
        return !policy.Balances
                ? "off: 'storage balancer on' lets the monitors even out PGs, 'storage balancer run' does it once"
            : (map.Flags & ClusterFlags.NoRebalance) != 0 ? "waits: flag norebalance is set"
            : Plan(map) is not { } plan ? DescribeRest(map, policy)
            : CountUnsettled(map, now) is > 0 and var groups ? $"waits until {groups} pgs are clean and in their places"
            : string.Create(
                CultureInfo.InvariantCulture,
                $"moves {plan.Moves.Count} pg copies and {plan.PrimaryMoves.Count} primaries within "
                    + $"{policy.BalanceInterval.TotalSeconds:0} s"
            );
    }

    private static string DescribeRest(ClusterMap map, MonitorPolicy policy) =>
        !policy.SpreadsLoad
            ? "rests: no move is worth its cost for the sum of all pools; 'storage config set mon "
                + $"{KnownSettings.SpreadLoad.Name} on' evens out each pool and the primaries too"
        : map.Pools.Any(pool => pool.PlacedPgCount != 0) ? "waits until the pools that were split are spread"
        : map.Level < FormatLevel.UpmapPrimaries
            ? "rests: no move is worth its cost; primaries are evened out after 'storage upgrade finish'"
        : "rests: no move is worth its cost";

    // Planning places every PG. Epochs that only bring snapshots or fences cannot change its result.
    private static bool HasSameBalance(ClusterMap before, ClusterMap after) =>
        !PlacementChanges.Between(before, after).Any()
        && before.Pools.Select(IsStaying).SequenceEqual(after.Pools.Select(IsStaying))
        && before.Flags == after.Flags
        && before.Level == after.Level
        && ReferenceEquals(before.Configuration, after.Configuration);

    // The data of other pools is on its way to other OSDs, or out of the cluster.
    private static bool IsStaying(PoolInfo pool) =>
        pool is { PlacedPgCount: 0, Trash: null } && pool.Tiering?.IsOpen(pool.Id) != false;

    // Null if no move is worth its cost.
    private UpmapPlan? Plan(ClusterMap map)
    {
        MonitorPolicy policy = leader.Policy;
        BalanceGoal goal = policy.SpreadsLoad
            ? new() { Tolerance = Tolerance, MostOf = MostOf }
            : new() { IsByPool = false, MostInAll = policy.BalanceMoves };
        UpmapPlan plan = UpmapBalancer.Plan(map, goal);
        return plan.HasMoves && (policy.SpreadsLoad || plan.WorstBefore > policy.BalanceTolerance) ? plan : null;

        int MostOf(PoolInfo pool) =>
            IsStaying(pool)
                ? Math.Max(policy.BalanceMoves, (int)(policy.TargetMaxMisplacedRatio * pool.PgCount * pool.Size))
                : 0;
    }

    private int CountUnsettled(ClusterMap map, TimeSpan now) =>
        leader
            .Statistics.Views(map, now, leader.Policy.StaleAfter)
            .Count(view => !view.Is("active") || !view.Is("clean") || view.Report is not { MisplacedCopies: 0 });
}
