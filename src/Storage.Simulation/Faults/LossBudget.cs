using Storage.Cluster;
using Storage.Simulation.Clusters;

namespace Storage.Simulation.Faults;

/// <summary>Which losses the redundancy of one tier promises to survive.</summary>
internal interface ITierBudget
{
    /// <summary>An operator changes the tier's size, or its min_size to the value given.</summary>
    void OnSizesChanged(int? minSize);

    /// <summary>How many disks, this one among them, may be destroyed now.</summary>
    int CountDestroyable(OsdNode osd);

    /// <summary>Whether a block of the objects with a name may be damaged on a disk.</summary>
    bool MayDamage(string name, OsdNode osd);

    /// <summary>Damages one object of a disk on all members, so that each block can just be mended.</summary>
    /// <returns>False if the tier has nothing to spare now.</returns>
    bool DamageAll(int pick, OsdNode osd);
}

/// <summary>Which losses the pool promises to survive: those that each of its tiers survives.</summary>
internal sealed class LossBudget(SimulatedCluster cluster)
{
    private readonly Dictionary<long, ITierBudget> _budgets = [];

    private PoolInfo[] Tiers => cluster.Groups.TiersIn(cluster.NewestMap);

    // The fragile pool serves from one copy. If that disk were destroyed, its PG would rightly wait for an operator.
    private int FragileSpare =>
        cluster.NewestMap is not { } map || map.FindPool(SimulatedCluster.FragilePoolName) is not { } fragile
            ? int.MaxValue
        : cluster.WhyNotClean(map, PoolGroups.Of(fragile)) is null ? fragile.Size - 1
        : 0;

    /// <summary>The budget of one tier.</summary>
    public ITierBudget Of(PoolInfo tier)
    {
        if (!_budgets.TryGetValue(tier.Id, out ITierBudget? budget))
        {
            _budgets[tier.Id] = budget = tier.Layout is { } layout
                ? new ShardBudget(cluster, tier, layout)
                : new CopyBudget(cluster, tier);
        }

        return budget;
    }

    /// <inheritdoc cref="ITierBudget.CountDestroyable"/>
    public int CountDestroyable(OsdNode osd) =>
        Math.Min(FragileSpare, Tiers.Select(tier => Of(tier).CountDestroyable(osd)).DefaultIfEmpty().Min());

    /// <summary>Whether two disks, this one among them, may lose writes now.</summary>
    public bool SurvivesTwoOldDisks(OsdNode osd) =>
        !cluster.Scenario.RealStores
        && CountDestroyable(osd) > 0
        && cluster.IsClean()
        && !cluster.HasDamage(null, null)
        && Tiers.All(tier => tier.Size - (tier.Layout?.DataShards ?? 1) >= 2);

    /// <inheritdoc cref="ITierBudget.MayDamage"/>
    public bool MayDamage(string name, OsdNode osd) =>
        Tiers is [_, ..] tiers
        && tiers.All(tier =>
            Of(tier).MayDamage(name, osd)
            || (tiers.Length > 1 && osd.ListObjects(tier.Id, id => id.Name == name).Count == 0)
        );

    /// <inheritdoc cref="ITierBudget.DamageAll"/>
    public bool DamageAll(int pick, OsdNode osd) =>
        Tiers is [_, ..] tiers && Of(tiers[pick % tiers.Length]).DamageAll(pick, osd);
}
