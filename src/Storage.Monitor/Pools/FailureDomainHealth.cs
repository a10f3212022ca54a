using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Monitor.Tiers;

namespace Storage.Monitor.Pools;

/// <summary>The health check for pools and tiers whose rule spreads them too little: less than their pool promises, or
/// not over hosts although there are enough by now. The monitors do not change a rule by themselves, because that
/// moves most of the data.</summary>
internal sealed class FailureDomainHealth(ClusterMap map, FailureDomains domains)
{
    public void Judge(List<HealthFinding> findings, PgView[] views)
    {
        (long Owner, string Domain, string Text)[] flaws =
        [
            .. from groups in views.GroupBy(view => view.Group.Pool, view => view.Mapping.Up)
            let store = map.FindPool(groups.Key)!
            where store.SurvivedLosses > 0
            from flaw in FindFlaws(store, [.. groups]).Take(1)
            select (store.OwnerId, flaw.Domain, flaw.Text),
        ];
        HealthReport.Add(
            findings,
            HealthCodes.PoolFailureDomain,
            $"{HealthReport.Plural(flaws.DistinctBy(flaw => flaw.Owner).Count(), "pool")} would lose data or stop with "
                + $"the loss of one {string.Join(" or ", flaws.Select(flaw => flaw.Domain).Distinct())}",
            [.. flaws.Select(flaw => flaw.Text)],
            "spread each pool as its line says; the data moves while the pool serves. Mute this to accept the risk"
        );
    }

    // The widest domain comes first, because its remedy also mends the others.
    private IEnumerable<(string Domain, string Text)> FindFlaws(PoolInfo store, OsdId[][] groups)
    {
        int promised = PoolPromise.WidestDomain(map.Crush, map.TiersOf(store));
        foreach (int type in ((int[])[promised, map.Crush.FindType("host")]).Where(type => type > 0).Distinct())
        {
            // Rules for codes, and an operator's own, may let writes wait for a domain on purpose.
            bool mayStop = store.Layout is not null || PoolPromise.DomainsOf(map.Crush, store).Contains(type);
            string? loss = DescribeLoss(groups, type, store.SurvivedLosses, "destroy");
            string? harm = loss
                ?? (mayStop ? null : DescribeLoss(groups, type, Math.Max(1, store.Size - store.MinSize), "stop"));
            if (harm is not null && (type == promised || CanSpread(store, type)))
            {
                string domain = PoolPromise.NameOf(map.Crush, type);
                yield return (
                    domain,
                    $"pool '{TierNames.LabelOf(map, store)}' ({store.Redundancy}) has too many {store.PartsName} on "
                        + $"one {domain}: {harm}; {Advise(store, type)}"
                );
            }
        }
    }

    // Names the domain that has more than a tolerated number of members in the most PGs; null if none has.
    private string? DescribeLoss(OsdId[][] groups, int type, int tolerated, string effect)
    {
        (int worst, int count) = groups
            .SelectMany(members => members.CountBy(osd => domains.DomainOf(osd, type)))
            .Where(domain => domain.Value > tolerated)
            .CountBy(domain => domain.Key)
            .DefaultIfEmpty()
            .MaxBy(domain => domain.Value);
        return count == 0
            ? null
            : $"the loss of {map.Crush.GetItemName(worst)} would {effect} {count} of its {groups.Length} pgs";
    }

    private bool CanSpread(PoolInfo store, int type) =>
        PoolPromise
            .OsdsOf(map.Crush, store)
            .Select(number => new OsdId(number))
            .Where(osd => map.FindOsd(osd) is { IsIn: true } && domains.WeightOf(osd) > 0)
            .CountBy(osd => domains.DomainOf(osd, type))
            .Where(domain => domain.Key < 0)
            .Sum(domain => Math.Min(domain.Value, store.Layout?.ParityShards ?? 1)) >= store.Size;

    private string Advise(PoolInfo store, int type)
    {
        if (store.Tiering is { HasSeveral: true } tiering && !tiering.IsOpen(store.Id))
        {
            return "this ends when the tier has drained";
        }

        string name = TierNames.LabelOf(map, store),
            domain = PoolPromise.NameOf(map.Crush, type);
        string change = PoolRules.FindDomain(map.Crush, store) is null
            ? $"write a rule over {domain}s, and run 'storage pool set {name} rule RULE'"
            : $"run 'storage pool set {name} failure_domain {domain}'";
        string osds = $"{PoolRules.ClassOf(map.Crush, store)} OSDs".TrimStart();
        return CanSpread(store, type) ? change : $"add {osds} to other {domain}s, then {change}";
    }
}
