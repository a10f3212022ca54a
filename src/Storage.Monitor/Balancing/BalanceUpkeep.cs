using Storage.Cluster;
using Storage.Crush;
using Storage.Monitor.Core;

namespace Storage.Monitor.Balancing;

/// <summary>What the balancer adds to a change of the map that somebody else has drafted, in the same epoch.</summary>
internal static class BalanceUpkeep
{
    // The leader's loop waits for the plan. The automatic balancer does what is left, in steps.
    private const int MostMoves = 10_000;

    /// <summary>Evens out the pools and tiers that a draft creates. They are empty, so that costs nothing yet.
    /// </summary>
    /// <param name="draft">The draft.</param>
    /// <param name="increment">What the draft has come to.</param>
    /// <returns>Whether the draft has changed.</returns>
    public static bool BalanceNewPools(MapDraft draft, ClusterMapIncrement increment)
    {
        if (
            !increment.Pools.Exists(IsNew)
            || !KnownSettings.Balancer.In(draft.Base)
            || !KnownSettings.SpreadLoad.In(draft.Base)
        )
        {
            return false;
        }

        UpmapPlan plan = UpmapBalancer.Plan(
            draft.Base.Apply(increment),
            new BalanceGoal { MostOf = pool => IsNew(pool) ? MostMoves : 0 }
        );
        plan.SetExceptions(draft);
        return plan.HasMoves;

        bool IsNew(PoolInfo pool) => pool.Id > draft.Base.LastPoolId;
    }

    /// <summary>Leaves the primaries to CRUSH again in the pools whose rule a draft changes. The new rule may want them
    /// elsewhere: at the other site, or on faster disks than the other copies.</summary>
    public static void DropPrimariesOfOldRules(MapDraft draft)
    {
        ClusterMap map = draft.Base;
        if (map.UpmapPrimaries.IsEmpty)
        {
            return;
        }

        HashSet<long> changed =
        [
            .. from pool in draft.Pools
            where map.FindPool(pool.Id) is { } old && !StepsOf(map.Crush, old).SequenceEqual(StepsOf(draft.Crush, pool))
            select pool.Id,
        ];
        foreach (PgId group in changed.Count == 0 ? [] : map.UpmapPrimaries.Keys)
        {
            if (changed.Contains(group.Pool) && !map.PgTemp.ContainsKey(group))
            {
                draft.SetPrimary(group, OsdId.None);
            }
        }
    }

    private static CrushStep[] StepsOf(CrushMap crush, PoolInfo pool) =>
        crush.GetRule(pool.RuleId)?.Steps.ToArray() ?? [];
}
