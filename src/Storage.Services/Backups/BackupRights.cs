using Storage.Cluster;

namespace Storage.Services;

/// <summary>What a caller may do with backups. It answers from one cluster map, so it can sift long lists on any
/// thread.</summary>
/// <param name="rights">The caller's capabilities.</param>
/// <param name="map">The map in which they stand; an operator needs none.</param>
internal sealed class BackupRights(Capabilities rights, ClusterMap? map)
{
    /// <summary>The rights of a command to a bucket whose keys it has brought itself.</summary>
    public static BackupRights OfCommand { get; } = new(Capabilities.Everything, null);

    /// <summary>The caller may use every target, and reach every backup in it.</summary>
    public bool IsOperator => rights.IsOperator;

    /// <summary>Reads a caller's present rights, on the client's loop.</summary>
    /// <exception cref="ServiceException">The cluster does not know the caller.</exception>
    public static async Task<BackupRights> OfAsync(
        ServiceContext context,
        Caller caller,
        CancellationToken cancellation
    )
    {
        BackupRights? found = null;
        await context.Rights.RequireAsync(
            caller,
            (rights, map) => (found = new BackupRights(rights, map)) is not null,
            "an identity",
            cancellation
        );
        return found!;
    }

    /// <summary>Whether a backup or an image is hidden from the caller, because it was stored while another pool or
    /// namespace had the name. Who may read a whole pool has had the rights to its former namespaces too.</summary>
    public bool IsOfFormerHolder(BackupPlace place, DateTimeOffset stored) =>
        !IsOperator
        && map?.FindPool(place.Pool) is { } pool
        && stored.ToUnixTimeMilliseconds()
            <= RetiredNames.EndOfFormerHolder(
                map,
                pool,
                Has(place with { Namespace = null }, Access.Read) ? null : place.Namespace
            );

    /// <summary>Whether the caller has an access to the volumes of a pool or namespace.</summary>
    public bool Has(BackupPlace place, Access access) =>
        IsOperator
        || (map?.FindPool(place.Pool) is { } pool && rights.OnVolumes(pool, place.Namespace).HasFlag(access));

    /// <summary>Whether the caller may read anything in a pool.</summary>
    public bool MayKnowPool(string pool) =>
        IsOperator || rights.Items.Any(item => Has(new BackupPlace(pool, item.Namespace), Access.Read));

    /// <summary>Whether a target is open to a pool or namespace that the caller may read.</summary>
    public bool MayKnow(BackupTargetRecord target) =>
        IsOperator
        || target
            .Allowed.Select(BackupTargetRecord.PlaceOf)
            .Any(place =>
                Has(place, Access.Read)
                || (
                    place.Namespace is null
                    && rights.Items.Any(item => Has(place with { Namespace = item.Namespace }, Access.Read))
                )
            );
}
