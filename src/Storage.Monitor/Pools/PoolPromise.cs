using Storage.Cluster;
using Storage.Crush;

namespace Storage.Monitor.Pools;

/// <summary>What the rules of a pool promise, whatever their form. An object may lie in any tier, so the widest
/// failure domain of one tier is a promise for all of them.</summary>
internal static class PoolPromise
{
    /// <summary>The types of bucket over which a rule spreads a PG; none if it only takes different OSDs.</summary>
    public static IEnumerable<int> DomainsOf(CrushMap crush, PoolInfo store) =>
        from step in crush.GetRule(store.RuleId)?.Steps.ToArray() ?? []
        where
            step.Kind
                is CrushStepKind.ChooseFirstN
                    or CrushStepKind.ChooseIndep
                    or CrushStepKind.ChooseLeafFirstN
                    or CrushStepKind.ChooseLeafIndep
        where step is { Argument1: not 1, Argument2: > 0 } // the choice of one bucket keeps a PG together
        select step.Argument2;

    /// <summary>The widest such type of some tiers; 0 for OSDs. CRUSH numbers its types from the bottom up.</summary>
    public static int WidestDomain(CrushMap crush, IEnumerable<PoolInfo> stores) =>
        stores.SelectMany(store => DomainsOf(crush, store)).DefaultIfEmpty().Max();

    /// <summary>The OSDs that a rule chooses from: those of its device class, below the buckets it takes.</summary>
    public static HashSet<int> OsdsOf(CrushMap crush, PoolInfo store)
    {
        return
        [
            .. (crush.GetRule(store.RuleId)?.Steps.ToArray() ?? [])
                .Where(step => step.Kind == CrushStepKind.Take)
                .SelectMany(step => Below(step.Argument1)),
        ];

        IEnumerable<int> Below(int item) =>
            item >= 0 ? [item] : crush.GetBucket(item)?.Items.ToArray().SelectMany(Below) ?? [];
    }

    /// <summary>What operators call a type of bucket.</summary>
    public static string NameOf(CrushMap crush, int domain) => crush.Types.GetValueOrDefault(domain, $"type{domain}");
}
