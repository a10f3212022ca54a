using Storage.Backup;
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

    /// <summary>Whether another pool or namespace has had a name, and what it stored is hidden from the caller.
    /// </summary>
    public bool HasFormerHolder(BackupPlace place) => RetirementOf(place) != default;

    /// <summary>Whether something is hidden from the caller, because its date says that it was stored while another
    /// pool or namespace had the name.</summary>
    public bool IsOfFormerHolder(BackupPlace place, DateTimeOffset stored) =>
        HasFormerHolder(place) && stored.ToUnixTimeMilliseconds() <= RetirementOf(place).Time;

    /// <summary>The same for a backup of a place that <see cref="HasFormerHolder"/>. Its date may be from a wrong
    /// clock, so epochs decide wherever they can.</summary>
    /// <param name="name">The backup.</param>
    /// <param name="content">Its description; null if that is damaged.</param>
    /// <param name="horizon">A later date is in the future.</param>
    public bool IsOfFormerHolder(BackupName name, VolumeBackup? content, DateTimeOffset horizon)
    {
        var place = BackupPlace.OfBackedUp(name.Volume);
        Epoch retired = RetirementOf(place).Epoch;
        return content switch
        {
            { Epoch: { } made } when content.Cluster == map?.Fsid => made < retired.Value,

            // It is from before the level at which epochs are noted, and the name was given up after that.
            { Cluster: null } when retired != default => true,
            _ => IsOfFormerHolder(place, name.Time) || name.Time > horizon,
        };
    }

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

    // Who may read a whole pool has had the rights to its former namespaces too.
    private Retirement RetirementOf(BackupPlace place) =>
        !IsOperator && map?.FindPool(place.Pool) is { } pool
            ? RetiredNames.OfFormerHolder(
                map,
                pool,
                Has(place with { Namespace = null }, Access.Read) ? null : place.Namespace
            )
            : default;
}
