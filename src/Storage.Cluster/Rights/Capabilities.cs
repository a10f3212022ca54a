namespace Storage.Cluster;

/// <summary>All that an entity may do: whatever one of its capabilities allows.</summary>
/// <param name="items">The capabilities.</param>
public sealed class Capabilities(IReadOnlyList<Capability> items)
{
    /// <summary>The most capabilities of one identity.</summary>
    public const int Most = 64;

    /// <summary>Allows everything.</summary>
    public static Capabilities Everything { get; } = new([new Capability(CapabilityKind.Monitor)]);

    /// <summary>The capabilities.</summary>
    public IReadOnlyList<Capability> Items => items;

    /// <summary>As what its processes may appear.</summary>
    public EntityRole Role =>
        Has(CapabilityKind.Monitor) ? EntityRole.Monitor
        : Has(CapabilityKind.Node) || IsDaemon ? EntityRole.Node
        : EntityRole.Client;

    /// <summary>Whether it may give and take rights.</summary>
    public bool IsAdmin => Has(CapabilityKind.Admin) || Has(CapabilityKind.Monitor);

    /// <summary>Whether it is a machine of the cluster, which cares for its OSDs and gives its daemons their
    /// identities.</summary>
    public bool IsNode => Has(CapabilityKind.Node) || Has(CapabilityKind.Monitor);

    /// <summary>Whether it is one OSD or one gateway of a node.</summary>
    public bool IsDaemon => Has(CapabilityKind.Osd) || Has(CapabilityKind.Gateway);

    /// <summary>Whether it is an OSD, or a machine that may run some.</summary>
    public bool RunsOsds => IsNode || Has(CapabilityKind.Osd);

    /// <summary>Whether it is an administrator, or a machine or a gateway of the cluster.</summary>
    public bool IsOperator => IsAdmin || IsNode || Has(CapabilityKind.Gateway);

    /// <summary>What it may do with the cluster's state, map and settings.</summary>
    public Access Cluster =>
        IsAdmin ? Access.All : Sum(item => item.Kind == CapabilityKind.Cluster) | (IsOperator ? Access.Read : 0);

    /// <summary>Reads capabilities.</summary>
    /// <param name="texts">Each with one, or several between commas; 1 to 64 in all.</param>
    /// <returns>All of them.</returns>
    /// <exception cref="FormatException">One is none, or there are too few or too many.</exception>
    public static Capabilities Parse(params IEnumerable<string> texts)
    {
        string[] each = [.. texts.SelectMany(text => text.Split(',', Most + 1)).Take(Most + 1)];
        return each.Length is > 0 and <= Most
            ? new Capabilities([.. each.Select(Capability.Parse).Distinct()])
            : throw new FormatException($"an identity has 1 to {Most} capabilities (--allow)");
    }

    /// <summary>What it may do with all objects of a pool. Rights to namespaces do not count here.</summary>
    /// <param name="pool">With the objects of this pool.</param>
    /// <returns>All that is allowed.</returns>
    public Access In(PoolInfo pool) => Sum(item => item.Namespace is null && item.Covers(pool));

    /// <summary>The namespaces of a pool that its capabilities name, each once, in bytewise order.</summary>
    /// <param name="pool">The pool.</param>
    /// <returns>Their names.</returns>
    public IEnumerable<string> NamespacesIn(PoolInfo pool) =>
        items
            .Where(item => item.Namespace is [not '.', ..] && item.Covers(pool))
            .Select(item => item.Namespace!)
            .Distinct()
            .Order(StringComparer.Ordinal);

    /// <summary>Whether it may read a pool, or at least one of its namespaces.</summary>
    /// <param name="pool">The pool.</param>
    /// <returns>False if it reaches nothing there.</returns>
    public bool Reaches(PoolInfo pool) => items.Any(item => item.Covers(pool));

    /// <summary>What it may do with a volume.</summary>
    /// <param name="pool">The volume's pool.</param>
    /// <param name="inside">Its namespace; null for none.</param>
    /// <returns>All that is allowed.</returns>
    public Access OnVolumes(PoolInfo pool, string? inside) =>
        Sum(item => (item.Namespace is null || item.Namespace == inside) && item.Covers(pool));

    /// <summary>As <see cref="Parse"/> reads it.</summary>
    /// <returns>The text.</returns>
    public override string ToString() => string.Join(", ", items);

    private bool Has(CapabilityKind kind) => items.Any(item => item.Kind == kind);

    private Access Sum(Func<Capability, bool> applies) =>
        items.Where(applies).Aggregate(Access.None, (sum, item) => sum | item.Access);
}
