using Storage.Cluster;
using Storage.Crush;
using Storage.Monitor.Core;

namespace Storage.Monitor.Pools;

/// <summary>Chooses the CRUSH rule of a pool whose operator named none, and adds it to the CRUSH map if need
/// be.</summary>
internal static class PoolRules
{
    /// <summary>What operators write for the OSDs of all device classes.</summary>
    public const string AnyClass = "any";

    /// <summary>Chooses a rule.</summary>
    /// <param name="draft">The map.</param>
    /// <param name="pool">The pool; its own rule does not matter.</param>
    /// <param name="domain">A type of bucket. Empty stands for hosts if there are enough, and else for OSDs.</param>
    /// <param name="deviceClass">Empty for all OSDs.</param>
    /// <returns>The rule's name, and a CRUSH map that has it.</returns>
    /// <exception cref="ArgumentException">There is no such type or class.</exception>
    public static (CrushMap Crush, string Rule) Choose(MapDraft draft, PoolInfo pool, string domain, string deviceClass)
    {
        CrushMap crush = draft.Crush;
        string? only = deviceClass.Length > 0 ? deviceClass : null;
        int? fewest = FewestPerDomain(crush, draft.Osds, pool, domain.Length > 0 ? domain : "host", only);
        domain =
            domain.Length > 0 ? domain
            : fewest is null ? "osd"
            : "host";
        int perDomain = domain == "osd" ? 1 : fewest ?? 1;
        string rule = pool.Layout is null
            ? CrushPlan.RuleName(domain, deviceClass)
            : $"erasure_{(perDomain > 1 ? $"{perDomain}_per_" : "")}{domain}{(only is null ? "" : $"_{only}")}";
        return (
            crush.FindRule(rule) >= 0 ? crush
            : pool.Layout is null ? crush.WithReplicatedRule(rule, CrushPlan.Root, domain, only)
            : crush.WithShardRule(rule, CrushPlan.Root, domain, perDomain, only),
            rule
        );
    }

    /// <summary>Chooses the rule for another failure domain of a pool, with the pool's device class.</summary>
    /// <exception cref="ArgumentException">There is no such type, or the pool has a root of its own.</exception>
    public static (CrushMap Crush, string Rule) ChooseAnew(MapDraft draft, PoolInfo pool, string domain)
    {
        (string root, string? deviceClass) = Sites.StretchLayout.RootOf(draft.Crush, pool);
        return root == CrushPlan.Root
            ? Choose(draft, pool, domain, deviceClass ?? "")
            : throw new ArgumentException(
                $"pool '{pool.Name}' lies below '{root}', and failure_domain makes rules for '{CrushPlan.Root}' only: "
                    + "write a rule, and set that"
            );
    }

    /// <summary>Chooses the rule for another device class of a pool, with the pool's failure domain.</summary>
    /// <exception cref="ArgumentException">There is no such class, or an operator wrote the pool's rule.</exception>
    public static (CrushMap Crush, string Rule) ChooseForClass(MapDraft draft, PoolInfo pool, string deviceClass) =>
        FindDomain(draft.Crush, pool) is { } domain
            ? Choose(draft, pool, domain, deviceClass == AnyClass ? "" : deviceClass)
            : throw new ArgumentException(
                $"pool '{pool.Name}' has a rule of your own, which device_class cannot change: write a rule, and set "
                    + "that"
            );

    /// <summary>The failure domain of a pool's rule, as <see cref="Choose"/> takes it.</summary>
    /// <returns>Null if <see cref="Choose"/> makes no rules of that form, or for that root.</returns>
    public static string? FindDomain(CrushMap crush, PoolInfo pool) =>
        RuleShape.Of(crush, pool.RuleId) is { } shape && Sites.StretchLayout.RootOf(crush, pool).Name == CrushPlan.Root
            ? crush.Types.GetValueOrDefault(shape.DomainType, "osd")
            : null;

    /// <summary>The device class of a pool's rule; empty if it takes all OSDs.</summary>
    public static string ClassOf(CrushMap crush, PoolInfo pool) => Sites.StretchLayout.RootOf(crush, pool).Class ?? "";

    /// <summary>The smallest number of a PG's members per failure domain with which all of them find a place. It is
    /// at most m for an erasure code, so that the pool survives the loss of a domain, and 1 for copies.</summary>
    /// <returns>Null if there are too few failure domains, or too few OSDs in them.</returns>
    public static int? FewestPerDomain(
        CrushMap crush,
        IEnumerable<OsdInfo> osds,
        PoolInfo pool,
        string domain,
        string? deviceClass
    )
    {
        // Shards cannot do with fewer places, so only the OSDs count that can take some now.
        int[] sizes = CountOsds(
            crush,
            pool.Layout is null ? osds : osds.Where(osd => osd.IsIn && IsBelowRoot(crush, osd.Id.Value)),
            domain,
            deviceClass
        );
        for (int each = 1; each <= (pool.Layout?.ParityShards ?? 1); each++)
        {
            if (sizes.Sum(size => Math.Min(size, each)) >= pool.Size)
            {
                return each;
            }
        }

        return null;
    }

    /// <summary>How many of some OSDs each failure domain has. Domains without any are left out.</summary>
    public static int[] CountOsds(CrushMap crush, IEnumerable<OsdInfo> osds, string domain, string? deviceClass) =>
        [
            .. osds.Where(osd => deviceClass is null || crush.GetDeviceClass(osd.Id.Value) == deviceClass)
                .Select(osd => crush.GetFailureDomain(osd.Id.Value, domain))
                .OfType<string>()
                .CountBy(name => name)
                .Select(one => one.Value),
        ];

    private static bool IsBelowRoot(CrushMap crush, int osd) =>
        crush.GetDeviceWeight(osd) > 0 && crush.Ancestors(osd).Any(above => above.Name == CrushPlan.Root);
}
