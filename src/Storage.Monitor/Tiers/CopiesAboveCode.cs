using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tiers;

/// <summary>Advises on a tier of copies that lies on the same disks as a code.</summary>
internal static class CopiesAboveCode
{
    private const int LeastCopies = 3;

    /// <summary>Suggests such a tier for a pool that keeps volumes in a code alone. Nothing if the pool is of another
    /// kind, if the copies would survive less than the code, or if the command would be refused.</summary>
    public static IEnumerable<string> Suggest(ClusterMap map, PoolInfo owner)
    {
        if (
            owner is not { Application: "block", Trash: null }
            || map.Level < FormatLevel.TierShares
            || map.TiersOf(owner) is not [{ Layout: { } code } store]
            || PoolRules.FindDomain(map.Crush, store) is not { } domain
        )
        {
            return [];
        }

        int copies = Math.Max(LeastCopies, code.ParityShards + 1);
        var spec = new TierSpec(PoolRules.ClassOf(map.Crush, store), copies, null);
        string? only = spec.DeviceClass.Length > 0 ? spec.DeviceClass : null;
        int domains = PoolRules.CountOsds(map.Crush, map.Osds.Where(osd => osd.IsIn), domain, only).Length;
        return domains >= copies && copies <= PoolLimits.MostCopies && IsAccepted(map, owner, spec)
            ?
            [
                $"Small writes cost several times as much as with copies. To keep the busiest data in {copies} copies "
                    + $"on the same disks, run 'storage pool tier add {owner.Name} {spec}'.",
            ]
            : [];
    }

    /// <summary>Lifts the bound of such tiers in a draft that finishes an upgrade, if there are any and the operator
    /// has set none. They would else begin to move their data unasked.</summary>
    /// <returns>A sentence for the operator; null if nothing was set.</returns>
    public static string? LeaveInPlace(MapDraft draft)
    {
        (ClusterMap map, Setting<double> ratio) = (draft.Base, KnownSettings.TierShareRatio);
        string[] pools = [.. map.VisiblePools.Where(HasCopiesAboveCode).Select(pool => $"'{pool.Name}'")];
        if (map.Level >= FormatLevel.TierShares || pools.Length == 0 || ratio.In(map, otherwise: 0) != 0)
        {
            return null;
        }

        draft.SetConfiguration($"global/{ratio.Name}", "1");
        return $"The fast tier of {string.Join(", ", pools)} shares its disks with a slower one, and keeps all data "
            + $"that fits. To keep only the busiest data there, run 'storage config reset global {ratio.Name}'";

        bool HasCopiesAboveCode(PoolInfo owner) =>
            map.TiersOf(owner)
                .Any(tier =>
                    map.TiersOf(owner)
                        .Any(other =>
                            TierShare.IsAboveCheaper(tier, other)
                            && PoolPromise.OsdsOf(map.Crush, tier).Overlaps(PoolPromise.OsdsOf(map.Crush, other))
                        )
                );
    }

    private static bool IsAccepted(ClusterMap map, PoolInfo owner, TierSpec spec)
    {
        try
        {
            TierVerbs.Add(new MapDraft(map, 0, 0), owner, spec, new PoolTierAddRequest());
            return true;
        }
        catch (Exception e) when (e is RefusedException or ArgumentException or Crush.CrushFormatException)
        {
            return false;
        }
    }
}
