using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tiers;

/// <summary>Suggests a tier of copies on the same disks for a pool that keeps volumes in a code alone.</summary>
internal static class CopiesAboveCode
{
    private const int LeastCopies = 3;

    /// <summary>The advice with its command; nothing if the pool is of another kind, if the copies would survive less
    /// than the code, or if the command would be refused.</summary>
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
