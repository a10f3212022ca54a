using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Tiers;

namespace Storage.Monitor.Pools;

/// <summary>The changes of the map that remove a pool with its tiers, restore it, and purge it. Each is a single
/// change, so no crash can leave half of one.</summary>
internal static class PoolTrash
{
    /// <summary>The removed pools that can be restored, without their hidden tiers.</summary>
    public static IEnumerable<PoolInfo> In(IEnumerable<PoolInfo> pools) =>
        pools.Where(pool => pool is { TierOf: 0, Trash: not null });

    /// <summary>Whether a word may mean a removed pool. Its alias means no other, whatever their names are.</summary>
    public static bool IsCalled(PoolInfo pool, string word) =>
        word == pool.Name
        || word == pool.Id.ToString(CultureInfo.InvariantCulture)
        || word == TrashMark.AliasOf(pool.Id);

    /// <summary>Finds the removed pool that an operator means by its former name or its id.</summary>
    /// <exception cref="RefusedException">There is none, or there are several.</exception>
    public static PoolInfo Find(IEnumerable<PoolInfo> pools, string word) =>
        In(pools).Where(pool => IsCalled(pool, word)).ToArray() switch
        {
            [var only] => only,
            [] => throw new RefusedException(
                RefusalReason.NotFound,
                $"there is no pool '{word}' in the trash: 'storage pool trash ls' lists it, and 'storage log' says "
                    + "when and why a pool was purged"
            ),
            var several => throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"'{word}' means {several.Length} pools in the trash: name one by its id, as "
                    + string.Join(" or ", several.Select(pool => TrashMark.AliasOf(pool.Id)))
                    + " (see 'storage pool trash ls')"
            ),
        };

    /// <summary>When a removed pool's time is over, by the monitors' clock.</summary>
    public static long ExpiryOf(ClusterMap map, TrashMark mark) =>
        mark.ClockMilliseconds + (long)KnownSettings.PoolTrashTime.In(map).TotalMilliseconds;

    /// <summary>The removed pools whose volumes read from a removed pool.</summary>
    public static IEnumerable<PoolInfo> Needing(MapDraft draft, PoolInfo pool) =>
        In(draft.Pools).Where(other => other.Trash!.ReadsFrom.Contains(pool.Id));

    /// <summary>Whether a removed pool reads from another, also by way of further removed ones. Pools that read from
    /// each other must not wait for each other.</summary>
    public static bool ReadsFrom(IEnumerable<PoolInfo> pools, PoolInfo reader, PoolInfo source)
    {
        List<long> reached = [reader.Id];
        for (int i = 0; i < reached.Count; i++)
        {
            long id = reached[i];
            reached.AddRange([
                .. In(pools).Where(pool => pool.Id == id).SelectMany(pool => pool.Trash!.ReadsFrom).Except(reached),
            ]);
        }

        return reached.Contains(source.Id);
    }

    /// <summary>The other removed pools that read from one which reads from them.</summary>
    public static IEnumerable<PoolInfo> PartnersOf(IEnumerable<PoolInfo> pools, PoolInfo pool) =>
        In(pools).Where(other => other.Id != pool.Id && ReadsFrom(pools, pool, other) && ReadsFrom(pools, other, pool));

    /// <summary>Moves a pool to the trash.</summary>
    public static void Put(MapDraft draft, PoolInfo pool, PoolTies ties)
    {
        var mark = new TrashMark(draft.UnixMilliseconds, draft.ClockMilliseconds, PoolLimits.CopiesOf(draft.Pools));

        // Such a pool may have been down at its own removal, and could not tell then.
        foreach (PoolInfo other in In(draft.Pools).Where(other => ties.NeededBy.Contains(other.Id)).ToArray())
        {
            Mark(draft, other, other.Trash! with { ReadsFrom = [.. other.Trash.ReadsFrom.Union([pool.Id])] });
        }

        Mark(draft, pool, mark with { ReadsFrom = [.. draft.Pools.Select(one => one.Id).Intersect(ties.ReadsFrom)] });
        TakeRightsAlong(draft, pool);
    }

    /// <summary>Brings a pool back under a name that is free, with the rights that identities had to it.</summary>
    public static void Restore(MapDraft draft, PoolInfo pool, string name)
    {
        Mark(draft, pool, null);
        PoolInfo restored = pool with { Trash = null, Name = name };
        draft.Set(restored);
        TierNames.RenameHiddenPools(draft, restored);
        NameRetirement.MoveRights(draft, TrashMark.AliasOf(pool.Id), name);
    }

    /// <summary>Takes a pool out of the map, whereupon OSDs delete its data.</summary>
    public static void Destroy(MapDraft draft, PoolInfo pool)
    {
        if (pool.Trash is null && draft.Base.Level >= FormatLevel.PoolTrash)
        {
            TakeRightsAlong(draft, pool);
        }

        Array.ForEach(FamilyOf(draft, pool), member => draft.RemovePool(member.Id));
        NamespaceVerbs.ForgetPool(draft, pool.Id);
        TierWishVerbs.ForgetPool(draft, pool.Id);
        Gateways.ShareVerbs.ForgetPool(draft, pool.Id);
    }

    /// <summary>Destroys a pool that is in the trash, and logs why.</summary>
    public static void Purge(MapDraft draft, PoolInfo pool, string source, string why)
    {
        Destroy(draft, pool);
        draft.Log(EventLevel.Warn, source, $"pool '{pool.Name}' (id {pool.Id}) is purged from the trash: {why}");
        foreach (PoolInfo other in Needing(draft, pool).ToArray())
        {
            draft.Log(EventLevel.Warn, source, $"clones in the removed pool '{other.Name}' have lost their parents");
        }
    }

    /// <summary>Purges the removed pools of which a tier could not exist after an operator's change. They must not
    /// stand in the way of what was possible when removed pools were gone at once.</summary>
    public static void PurgeUnfit(MapDraft draft, Predicate<PoolInfo> isUnfit, string why)
    {
        foreach (PoolInfo pool in In(draft.Pools).Where(pool => Array.Exists(FamilyOf(draft, pool), isUnfit)).ToArray())
        {
            Purge(draft, pool, draft.Author, why);
        }
    }

    /// <summary>Begins the time of each removed pool anew. A rebuilt monitor's clock does not go on from that of the
    /// lost ones, so it would take an outage for time that has passed.</summary>
    public static void RestartTimes(MapDraft draft)
    {
        foreach (PoolInfo pool in In(draft.Pools).ToArray())
        {
            Mark(draft, pool, pool.Trash! with { ClockMilliseconds = draft.ClockMilliseconds });
        }
    }

    /// <summary>A pool and its hidden tiers.</summary>
    public static PoolInfo[] FamilyOf(MapDraft draft, PoolInfo pool) =>
        [.. draft.Pools.Where(member => member.OwnerId == pool.Id)];

    // Capabilities name pools, and the next pool of this name must inherit none of them.
    private static void TakeRightsAlong(MapDraft draft, PoolInfo pool)
    {
        NameRetirement.MoveRights(draft, pool.Name, TrashMark.AliasOf(pool.Id));
        NameRetirement.OfRemovedPool(draft, pool);
    }

    private static void Mark(MapDraft draft, PoolInfo pool, TrashMark? mark) =>
        Array.ForEach(FamilyOf(draft, pool), member => draft.Set(member with { Trash = mark }));
}
