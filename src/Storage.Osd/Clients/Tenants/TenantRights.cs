using System.Text;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>One namespace that an identity may use.</summary>
/// <param name="Name">The namespace.</param>
/// <param name="Tag">Its tag; 0 while it has none, and so no volumes that the identity could reach.</param>
/// <param name="Access">What the identity may do there.</param>
internal sealed record NamespaceGrant(string Name, uint Tag, Access Access)
{
    /// <summary>How the names of its volumes begin: the namespace and a slash, in UTF-8.</summary>
    public byte[] Prefix { get; } = Encoding.UTF8.GetBytes(Name + "/");
}

/// <summary>
/// What an identity with rights to namespaces only, a tenant, may do with a pool's objects in one epoch of the map.
/// Whatever is not named here or in the rules beside this class is refused.
/// </summary>
/// <remarks>
/// Gateways and commands with wider rights, also those of older releases, believe what headers and the directory say.
/// So it is not enough to keep a tenant to its own objects: what it writes must not lead to anything of others.
/// </remarks>
internal sealed class TenantRights
{
    private readonly NamespaceGrant[] _grants;

    private TenantRights(ClusterMap map, PoolInfo pool, NamespaceGrant[] grants)
    {
        (Map, Pool, _grants) = (map, pool, grants);
        Writable = [.. grants.Where(grant => grant.Access == Access.All).Select(grant => grant.Name)];
    }

    public ClusterMap Map { get; }

    public PoolInfo Pool { get; }

    public ReadOnlySpan<NamespaceGrant> Grants => _grants;

    /// <summary>The namespaces that the identity may write.</summary>
    public string[] Writable { get; }

    /// <summary>Works out an identity's rights; null if it has no namespace in the pool.</summary>
    public static TenantRights? Of(Capabilities rights, PoolInfo pool, ClusterMap map)
    {
        NamespaceGrant[] grants =
        [
            .. rights
                .NamespacesIn(pool)
                .Select(name => new NamespaceGrant(
                    name,
                    map.Tenants.Find(pool.Id, name)?.Tag ?? 0,
                    rights.OnVolumes(pool, name)
                )),
        ];
        return grants.Length > 0 && map.Level >= FormatLevel.NamespaceTags ? new TenantRights(map, pool, grants) : null;
    }

    /// <summary>Whether the identity may do an operation. Reads and writes of data allocate nothing.</summary>
    public bool Allows(ClientOperation operation)
    {
        try
        {
            return Judge(operation, operation.IsWrite ? Access.Write : Access.Read);
        }
        catch (MalformedDataException)
        {
            return false; // What cannot be read cannot be checked.
        }
    }

    /// <summary>The grant under which the identity may use a volume; null if it may not.</summary>
    public NamespaceGrant? GrantFor(ulong volume, Access wanted)
    {
        foreach (NamespaceGrant grant in _grants)
        {
            if (grant.Tag != 0 && grant.Tag == VolumeTenants.TagOf(volume) && (grant.Access & wanted) != 0)
            {
                return Map.Tenants.IsReleased(volume) ? null : grant;
            }
        }

        return null;
    }

    private bool Judge(ClientOperation operation, Access wanted)
    {
        string name = operation.Object.Name;
        if (name.Length == 0)
        {
            return !operation.IsWrite && AsksForOwnUsage(operation);
        }

        if (!StaysWithObject(operation))
        {
            return false;
        }

        if (VolumeObjects.TryParse(name, out ulong volume))
        {
            return GrantFor(volume, wanted) is not null;
        }

        // No other object has a past. A write that named snapshots would give it one.
        if (!operation.Snapshots.IsEmpty || operation.ReadSnapshot != ObjectId.NoSnapshot)
        {
            return false;
        }

        // The second place of a record has the rules of the first.
        name = SecondPlace.FirstOf(name);
        if (VolumeObjects.TryParseHeader(name, out volume))
        {
            return GrantFor(volume, wanted) is not null && HeaderRules.Allow(operation, volume, this);
        }

        return name == VolumeObjects.Directory
            ? DirectoryRules.Allow(operation, wanted, this)
            : PresenceRules.Allow(operation, this);
    }

    // Listings ignore the object's name, and the operation's flag is only the client's word that it changes nothing.
    private static bool StaysWithObject(ClientOperation operation)
    {
        var steps = new WireReader(operation.Steps);
        while (steps.Remaining > 0)
        {
            OperationCode code = OperationStep.Decode(ref steps).Code;
            if (
                code is OperationCode.ListObjects or OperationCode.ListStored
                || (OperationStep.Changes(code) && !operation.IsWrite)
            )
            {
                return false;
            }
        }

        return true;
    }

    // The only listing that names no objects is that of a PG's counters.
    private bool AsksForOwnUsage(ClientOperation operation)
    {
        var steps = new WireReader(operation.Steps);
        OperationStep step = OperationStep.Decode(ref steps);
        return steps.Remaining == 0
            && step.Code == OperationCode.ListStored
            && (step.Offset & VolumeSums.Flag) != 0
            && VolumeRange.Decode(step.Value) is { } volumes
            && volumes.First == volumes.Last
            && GrantFor(volumes.First, Access.Read) is not null;
    }
}
