using Storage.Block;
using Storage.Cluster;

namespace Storage.Dashboard;

/// <summary>What a command or a transfer of the dashboard needs.</summary>
internal enum Privilege
{
    /// <summary>The capability <c>admin</c>.</summary>
    Admin,

    /// <summary><c>cluster rw</c>.</summary>
    Cluster,

    /// <summary><c>volumes rw</c>, for each volume that is named.</summary>
    Volumes,

    /// <summary><c>s3 rw</c>.</summary>
    Buckets,
}

/// <summary>An identity that may see the dashboard. This class decides who may ask for a change. The services
/// check the capabilities again for volumes and buckets; all other changes use the monitor's rights.</summary>
/// <param name="Principal">Who it has proved to be.</param>
/// <param name="Rights">Its capabilities, as the map has them now.</param>
internal sealed record Visitor(Principal Principal, Capabilities Rights)
{
    public string Name => Principal.Name;

    /// <summary>The IP address of its browser.</summary>
    public string Address { get; init; } = "";

    /// <summary>The S3 accounts that it works with.</summary>
    public IReadOnlyList<IAccountLogin> Accounts { get; init; } = [];

    /// <summary>Whether it may see the cluster's pages. Everybody else is a tenant, and sees only its own.</summary>
    public bool SeesCluster => Rights.Cluster != Access.None;

    /// <summary>The role that comes nearest to its rights.</summary>
    public string Role =>
        Rights.IsAdmin ? DashboardRoles.Admin
        : !SeesCluster ? "tenant"
        : Enum.GetValues<Privilege>().Any(Has) ? DashboardRoles.Operator
        : DashboardRoles.Viewer;

    public bool Has(Privilege privilege) =>
        Rights.IsAdmin
        || privilege switch
        {
            Privilege.Cluster => Rights.Cluster == Access.All,
            Privilege.Volumes => Writes(CapabilityKind.Volumes),
            Privilege.Buckets => Writes(CapabilityKind.S3),
            _ => false,
        };

    /// <exception cref="UnauthorizedAccessException">It lacks the privilege.</exception>
    public void Require(Privilege privilege)
    {
        if (!Has(privilege))
        {
            throw Refusal($"this needs the role {(privilege == Privilege.Admin ? "admin" : "operator")}");
        }
    }

    /// <summary>Whether it has some access to a volume, a snapshot or a backup, by its pool and namespace.</summary>
    public bool Has(Access access, string volume, ClusterMap map)
    {
        // The text may come from a stored name that is not valid, which must not break the page that lists it.
        string[] path = volume.Split('@')[0].Split('/');
        return Has(access, path.Length == 1 ? VolumeName.DefaultPool : path[0], path.Length == 3 ? path[1] : null, map);
    }

    /// <summary>Whether it may download and upload images of a pool's volumes. Those pass no gateway, so a namespace's
    /// rates and its bill would miss them.</summary>
    public bool MayTransferIn(string pool, ClusterMap map) => Has(Access.All, pool, null, map);

    /// <summary>Whether it may have a command run.</summary>
    public bool May(Change change, ClusterMap map) => Has(change.Needs) && FindRefused(change, map) is null;

    /// <exception cref="UnauthorizedAccessException">It may not have the command run.</exception>
    public void Require(Change change, ClusterMap map)
    {
        Require(change.Needs);
        if (FindRefused(change, map) is { } name)
        {
            throw Refusal(
                $"{name} is in no {(IsTransfer(change) ? "pool" : "pool or namespace")} whose volumes you may change"
            );
        }
    }

    private static bool IsTransfer(Change change) => change.Verb is ["volume", "export" or "import"];

    private VolumeName? FindRefused(Change change, ClusterMap map)
    {
        // A job is named by its id, and a new schedule lies beside its volume, so only the service can tell the pool.
        if (change.Needs != Privilege.Volumes || Rights.IsAdmin || change.Verb[0] is "job" or "schedule")
        {
            return null;
        }

        // The first value of 'target rm --host' is the host. What follows '@' is a snapshot, or the time of a backup.
        IEnumerable<string> volumes = change.Values.Skip(change.Verb[^1] == "--host" ? 1 : 0).Where(one => one != "-");
        return volumes
            .Select(volume => VolumeName.Parse(volume.Split('@')[0]))
            .FirstOrDefault(name => !MayChange(name));

        // The trash is asked by POOL/ID, so only the service can tell the namespace.
        bool MayChange(VolumeName name) =>
            IsTransfer(change) ? MayTransferIn(name.Pool, map)
            : change.Verb is ["volume", "trash", ..] && name.Namespace is null
                ? Rights.Items.Any(item => Has(Access.All, name.Pool, item.Namespace, map))
            : Has(Access.All, name.Pool, name.Namespace, map);
    }

    // Only capabilities for volumes count: with 's3 rw', a volume's name could lead into the pools of S3.
    private bool Has(Access access, string pool, string? inside, ClusterMap map) =>
        Rights.IsAdmin
        || (
            map.FindPool(pool) is { } found
            && new Capabilities([.. Rights.Items.Where(item => item.Kind == CapabilityKind.Volumes)])
                .OnVolumes(found, inside)
                .HasFlag(access)
        );

    private bool Writes(CapabilityKind kind) =>
        Rights.Items.Any(item => item.Kind == kind && item.Access == Access.All);

    private UnauthorizedAccessException Refusal(string why) => new($"{why}: {Name} has '{Rights}'.");
}
