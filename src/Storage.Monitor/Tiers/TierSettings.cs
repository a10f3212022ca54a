using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Tiers;

/// <summary>Which pools of the map a setting goes to, where the pool that users know has tiers.</summary>
internal static class TierSettings
{
    /// <summary>Finds the pools that <c>pool set</c> changes.</summary>
    /// <param name="draft">The map.</param>
    /// <param name="name">As <c>POOL</c> or <c>POOL:TIER</c>.</param>
    /// <param name="key">The setting.</param>
    /// <returns>At least one pool. There are several only for settings that move no data.</returns>
    /// <exception cref="RefusedException">There is no such pool or tier, or the setting is not one of it.</exception>
    public static PoolInfo[] FindTargets(MapDraft draft, string name, string key)
    {
        (string pool, string? tier) = TierNames.Split(name);
        PoolInfo owner = TierNames.FindOwner(draft.Pools, pool);
        bool isOwners = key is "name" or "application" or "quota_bytes" or "quota_objects";
        if (tier is not null)
        {
            return isOwners
                ? throw new RefusedException(
                    RefusalReason.InvalidRequest,
                    $"{key} is a setting of the whole pool: run 'storage pool set {pool} {key} …'"
                )
                : [draft.FindPool(TierNames.Find(draft.Crush, owner, tier).Pool)!];
        }

        if (isOwners)
        {
            return [owner];
        }

        IReadOnlyList<PoolTier> tiers = TierNames.TiersOf(draft.Crush, owner);
        bool placesData =
            key
            is "size"
                or "redundancy"
                or "min_size"
                or "pg_num"
                or "pgp_num"
                or "target_size_ratio"
                or "rule"
                or "crush_rule"
                or "failure_domain"
                or "device_class";
        return tiers.Count == 1 || !placesData
            ? [.. tiers.Select(one => draft.FindPool(one.Pool)!)]
            : throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"pool '{pool}' has several tiers, and each has its own {key}: name one of "
                    + $"{string.Join(", ", tiers.Select(one => TierNames.Join(pool, one.Name)))} in place of the pool"
            );
    }

    /// <summary>The refusal to change PGs from or to an erasure code, which takes other PGs.</summary>
    /// <param name="draft">The map.</param>
    /// <param name="store">The pool or tier.</param>
    /// <param name="wanted">The size or redundancy that was asked for.</param>
    public static RefusedException RefuseInPlace(MapDraft draft, PoolInfo store, string wanted)
    {
        PoolInfo owner = draft.FindPool(store.OwnerId)!;
        string has = store.Layout is { } layout ? $"has the erasure code {layout}" : "keeps copies";
        string tier = TierNames.TiersOf(draft.Crush, owner).First(one => one.Pool == store.Id).Name;
        string replace =
            $"run 'storage pool tier add {owner.Name} {TierNames.OfClass(draft.Crush, store)}:{wanted} --below {tier}' "
            + $"and 'storage pool tier drain {owner.Name} {tier}'";
        return new RefusedException(
            RefusalReason.NotSupported,
            owner.Tiering is not { HasSeveral: true }
                    ? $"pool '{owner.Name}' {has}, and its data has to be converted: run 'storage pool set "
                        + $"{owner.Name} redundancy {wanted}'"
                : store.Id == owner.DirectoryId
                    ? $"tier '{tier}' {has}, and the names of all objects. To convert it, drain the other tiers, run "
                        + $"'storage pool set {owner.Name} redundancy {wanted}', and add them again"
                : $"tier '{tier}' {has}, and another tier has to take its place: {replace}"
        );
    }
}
