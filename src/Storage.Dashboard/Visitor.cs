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

    /// <summary>The role that comes nearest to its rights.</summary>
    public string Role =>
        Rights.IsAdmin ? DashboardRoles.Admin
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

    /// <exception cref="UnauthorizedAccessException">It may not have the command run.</exception>
    public void Require(Change change, ClusterMap map)
    {
        Require(change.Needs);

        // A job is named by its id, so only the service can tell its pool.
        if (change.Needs != Privilege.Volumes || Rights.IsAdmin || change.Verb[0] == "job")
        {
            return;
        }

        // Only capabilities for volumes count: with 's3 rw', a volume's name could lead into the pools of S3.
        var ofVolumes = new Capabilities([.. Rights.Items.Where(item => item.Kind == CapabilityKind.Volumes)]);

        // The first value of 'target rm --host' is the host. What follows '@' is a snapshot, or the time of a backup.
        IEnumerable<string> volumes = change.Values.Skip(change.Verb[^1] == "--host" ? 1 : 0).Where(one => one != "-");
        foreach (VolumeName name in volumes.Select(volume => VolumeName.Parse(volume.Split('@')[0])))
        {
            if (map.FindPool(name.Pool) is not { } pool || ofVolumes.In(pool) != Access.All)
            {
                throw Refusal($"{name} is in no pool whose volumes you may change");
            }
        }
    }

    private bool Writes(CapabilityKind kind) =>
        Rights.Items.Any(item => item.Kind == kind && item.Access == Access.All);

    private UnauthorizedAccessException Refusal(string why) => new($"{why}: {Name} has '{Rights}'.");
}
