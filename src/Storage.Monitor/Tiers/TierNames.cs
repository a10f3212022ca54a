using Storage.Cluster;
using Storage.Coding;
using Storage.Crush;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;

namespace Storage.Monitor.Tiers;

/// <summary>The names of tiers. Operators address a tier as <c>POOL:TIER</c>, and that is also the name of the hidden
/// pool that stores it. No other pool's name has a colon.</summary>
internal static class TierNames
{
    private const char Separator = ':';

    /// <summary>The name of the hidden pool of a tier.</summary>
    public static string Join(string owner, string tier) => owner + Separator + tier;

    /// <summary>Splits <c>POOL:TIER</c>; the tier is null in a pool's plain name.</summary>
    public static (string Pool, string? Tier) Split(string name) =>
        name.Split(Separator, 2) is [var pool, var tier] ? (pool, tier) : (name, null);

    /// <summary>The name of a tier that is the only one of its class: the class.</summary>
    public static string OfClass(CrushMap crush, PoolInfo store) =>
        PoolRules.ClassOf(crush, store) is { Length: > 0 } deviceClass ? deviceClass : PoolRules.AnyClass;

    /// <summary>The name for a new tier: its class, and also its redundancy if another tier has that name.</summary>
    public static string Choose(CrushMap crush, PoolInfo store, IReadOnlyList<PoolTier> others)
    {
        string name = OfClass(crush, store);
        while (others.Any(tier => tier.Name == name))
        {
            name += "-" + store.Redundancy;
        }

        return name;
    }

    /// <summary>A pool's tiers. A single one is named by its present class.</summary>
    public static IReadOnlyList<PoolTier> TiersOf(CrushMap crush, PoolInfo owner) =>
        owner.Tiering is { HasSeveral: true } tiering
            ? tiering.Tiers
            : [new PoolTier(owner.DirectoryId, OfClass(crush, owner))];

    /// <summary>What texts call a pool of the map: <c>POOL:TIER</c> if it is one of several tiers.</summary>
    public static string LabelOf(ClusterMap map, PoolInfo store) =>
        store.Tiering is { HasSeveral: true } tiering && tiering.IndexOf(store.Id) is >= 0 and int index
            ? Join(map.OwnerOf(store).Name, tiering.Tiers[index].Name)
            : map.OwnerOf(store).Name;

    /// <summary>Finds a tier by its name.</summary>
    /// <exception cref="RefusedException">The pool has no such tier.</exception>
    public static PoolTier Find(CrushMap crush, PoolInfo owner, string name)
    {
        IReadOnlyList<PoolTier> tiers = TiersOf(crush, owner);
        return tiers.FirstOrDefault(tier => tier.Name == name) is { Pool: > 0 } found
            ? found
            : throw NoTier(owner, tiers, name);
    }

    /// <summary>The ids of the pools whose PGs store <c>POOL</c> or <c>POOL:TIER</c>.</summary>
    /// <exception cref="RefusedException">There is no such pool or tier.</exception>
    public static long[] FindStores(ClusterMap map, string name)
    {
        (string pool, string? tier) = Split(name);
        PoolInfo owner = FindOwner(map.Pools, pool);
        return tier is null ? [.. map.TiersOf(owner).Select(store => store.Id)] : [Find(map.Crush, owner, tier).Pool];
    }

    /// <summary>Finds a pool that users know.</summary>
    /// <exception cref="RefusedException">There is none of that name.</exception>
    public static PoolInfo FindOwner(IEnumerable<PoolInfo> pools, string name) =>
        pools.FirstOrDefault(pool => IsKnown(pool) && pool.Name == name) ?? throw NoPool(pools, name);

    /// <summary>The refusal of a name that no pool has.</summary>
    public static RefusedException NoPool(IEnumerable<PoolInfo> pools, string name) =>
        new(
            RefusalReason.NotFound,
            $"there is no pool '{name}'"
                + (
                    PoolTrash.In(pools).Any(pool => pool.Name == name)
                        ? ": it is in the trash, see 'storage pool trash ls'"
                        : NearestName.Hint(name, pools.Where(IsKnown).Select(pool => pool.Name))
                )
        );

    /// <summary>Gives a pool's hidden pools the names that follow from its own and from those of its tiers.</summary>
    public static void RenameHiddenPools(MapDraft draft, PoolInfo owner)
    {
        foreach (PoolTier tier in owner.Tiering?.Tiers ?? [])
        {
            string name = Join(owner.Name, tier.Name);
            if (draft.FindPool(tier.Pool) is { TierOf: > 0 } hidden && hidden.Name != name)
            {
                draft.Set(hidden with { Name = name });
            }
        }
    }

    private static bool IsKnown(PoolInfo pool) => pool is { TierOf: 0, Trash: null };

    private static RefusedException NoTier(PoolInfo owner, IReadOnlyList<PoolTier> tiers, string name) =>
        new(
            RefusalReason.NotFound,
            $"pool '{owner.Name}' has no tier '{name}'; it has {string.Join(", ", tiers.Select(tier => tier.Name))}"
        );
}
