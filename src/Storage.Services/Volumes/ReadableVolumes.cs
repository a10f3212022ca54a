using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Tells which volumes a caller may read, so that results can leave out the others.</summary>
/// <param name="rights">The caller's capabilities.</param>
/// <param name="map">The map that they were taken from.</param>
internal sealed class ReadableVolumes(Capabilities rights, ClusterMap map)
{
    public static async ValueTask<ReadableVolumes> OfAsync(
        ServiceContext context,
        Caller caller,
        CancellationToken cancellation
    )
    {
        ClusterMap map = await context.Client.WaitForMapAsync(Epoch.None, cancellation);
        return new ReadableVolumes(caller.Principal.RightsIn(map) ?? new Capabilities([]), map);
    }

    /// <summary>Requires that the caller may read a pool, or at least one of its namespaces.</summary>
    /// <exception cref="ServiceException">The caller may read nothing there.</exception>
    public static async ValueTask<ReadableVolumes> RequireAnyAsync(
        ServiceContext context,
        Caller caller,
        string pool,
        CancellationToken cancellation
    )
    {
        await context.Rights.RequireAsync(
            caller,
            (rights, map) => new ReadableVolumes(rights, map).PrefixesIn(pool).Count > 0,
            $"'{new Capability(CapabilityKind.Volumes, Access.Read, pool)}'",
            cancellation
        );
        return await OfAsync(context, caller, cancellation);
    }

    /// <summary>Requires a right to a volume, and returns its present name. The old name of a moved volume leads to its
    /// new place, which may belong to another tenant: the caller needs the right in both.</summary>
    /// <exception cref="ServiceException">The caller lacks the right.</exception>
    /// <exception cref="VolumeException">There is no such volume, or its move is not finished.</exception>
    public static async Task<VolumeName> RequireFollowingMovesAsync(
        ServiceContext context,
        Caller caller,
        string volume,
        Access access,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, volume, access, cancellation);
        while (await context.Store.GetAsync(name with { Snapshot = null }, cancellation) is { MovedTo: not null } old)
        {
            ReadableVolumes readable = await OfAsync(context, caller, cancellation);
            VolumeName moved = await readable.FindMovedAsync(context.Store, old, cancellation)
                ?? throw new ServiceException(
                    ErrorCode.NotPermitted,
                    $"volume {old.Name} was moved to a place that {caller.Principal.Name} may not read"
                );
            name = moved with { Snapshot = name.Snapshot };
            await context.Rights.RequireAsync(caller, name.Pool, name.Namespace, access, cancellation);
        }

        return name;
    }

    /// <summary>Reads a request's pool, which is the default one if the text is empty.</summary>
    /// <exception cref="ServiceException">The text is no name.</exception>
    public static string PoolOf(string text) => PartOf("pool", text) ?? VolumeName.DefaultPool;

    /// <summary>Reads a request's namespace; null if the text is empty.</summary>
    /// <exception cref="ServiceException">The text is no name.</exception>
    public static string? NamespaceOf(string text) => PartOf("namespace", text);

    /// <summary>Reads the beginning of volumes' names; null if the text is empty.</summary>
    /// <exception cref="ServiceException">No name can begin so.</exception>
    public static string? NamePrefixOf(string text) => PartOf("volume", text);

    public bool Contains(VolumeName name) => Contains(name.Pool, name.Namespace);

    /// <summary>Whether the caller may read a namespace, or the whole pool if that is null.</summary>
    public bool Contains(string pool, string? inside) =>
        map.FindPool(pool) is { } found
            ? rights.OnVolumes(found, inside).HasFlag(Access.Read)
            : CallerRights.IsOperator(rights);

    /// <summary>The pools that may have volumes for the caller, by name.</summary>
    public IEnumerable<string> Pools =>
        from pool in map.VisiblePools
        where VolumeName.IsListed(pool)
        where PrefixesIn(pool.Name).Count > 0
        select pool.Name;

    /// <summary>How the readable names of a pool's directory begin, in the directory's order.</summary>
    public List<string> PrefixesIn(string pool) =>
        Contains(pool, null)
            ? [""]
            :
            [
                .. rights
                    .Items.Where(item => VolumeName.IsValidPart(item.Namespace) && Contains(pool, item.Namespace))
                    .Select(item => item.Namespace + "/")
                    .Distinct()
                    .Order(StringComparer.Ordinal),
            ];

    /// <summary>Finds the present name of a moved volume; null if it was not moved, or the caller may not read it.
    /// </summary>
    /// <exception cref="VolumeException">The move is not finished, or the volume is gone at its new place.</exception>
    public async ValueTask<VolumeName?> FindMovedAsync(
        VolumeStore store,
        VolumeInfo info,
        CancellationToken cancellation
    )
    {
        if (info.MovedTo is not { } place)
        {
            return null;
        }

        // The refusals of the second lookup name the new place too.
        (VolumeName Name, bool)? found = await new VolumeNames(store).FindAsync(place.PoolId, place.Id, cancellation);
        if (found is { } known && !Contains(known.Name))
        {
            return null;
        }

        VolumeName name = await store.Moved.FindNameAsync(info, place, cancellation);
        return Contains(name) ? name : null;
    }

    private static string? PartOf(string what, string text) =>
        text.Length == 0 ? null
        : VolumeName.IsValidPart(text) ? text
        : throw new ServiceException(
            ErrorCode.Invalid,
            $"{what} name '{text[..Math.Min(text.Length, 200)]}' is not valid: 1 to {VolumeName.LongestPart} letters, "
                + "digits, '.', '-' or '_', not beginning with '.' or '-'"
        );
}
