using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Holds a caller's capabilities against what an operation touches. A gateway's own identity may do more than
/// its callers, so every operation asks here before it reads or changes anything.</summary>
/// <param name="store">Finds volumes by their identifiers, and gives the cluster map with the capabilities.</param>
public sealed class CallerRights(VolumeStore store)
{
    private const string IdPrefix = "id:";

    /// <summary>Reads a volume's or snapshot's name from a request, and requires access to its pool and namespace.
    /// <c>id:UUID</c> may stand for the volume's name.</summary>
    /// <returns>The name that the volume has at present.</returns>
    /// <exception cref="VolumeException">The text is no name, or no volume that the caller may read has the
    /// identifier.</exception>
    /// <exception cref="ServiceException">The caller lacks the access.</exception>
    public async ValueTask<VolumeName> RequireAsync(
        Caller caller,
        string volume,
        Access access,
        CancellationToken cancellation
    ) => (await ResolveAsync(caller, volume, access, cancellation)).Name;

    /// <summary>The same, for operations that must not hit another volume which has taken over the name since.
    /// </summary>
    /// <returns>The name, and the volume's id in its pool if the request has named it by its identifier.</returns>
    public async ValueTask<(VolumeName Name, string? Id)> ResolveAsync(
        Caller caller,
        string volume,
        Access access,
        CancellationToken cancellation
    )
    {
        if (!IsIdentifier(volume))
        {
            var name = VolumeName.Parse(volume);
            await RequireAsync(caller, name.Pool, name.Namespace, access, cancellation);
            return (name, null);
        }

        (FoundVolume? found, string? snapshot) = await FindAsync(caller, volume, cancellation);
        if (found is not { IsInTrash: false, Info: var info })
        {
            throw new VolumeException(
                VolumeProblem.NotFound,
                $"no volume {volume.Split('@')[0]}{(found is null ? "" : $": the trash has it as {found.Info.Name}")}"
            );
        }

        await RequireAsync(caller, info.Name.Pool, info.Name.Namespace, access, cancellation);
        return (info.Name with { Snapshot = snapshot }, info.Id);
    }

    /// <summary>Whether a request names a volume by its identifier.</summary>
    public static bool IsIdentifier(string volume) => volume.StartsWith(IdPrefix, StringComparison.Ordinal);

    /// <summary>Reads <c>id:UUID</c>; null for any other text.</summary>
    internal static Guid? UuidOf(string volume) =>
        IsIdentifier(volume) && Guid.TryParseExact(volume.AsSpan(IdPrefix.Length), "D", out Guid uuid) ? uuid : null;

    /// <summary>Finds the volume of <c>id:UUID</c> or <c>id:UUID@SNAPSHOT</c>, also in the trash.</summary>
    /// <returns>No volume if there is none or if the caller may not read it, which the caller cannot tell apart.
    /// </returns>
    /// <exception cref="VolumeException">The text has not that form.</exception>
    internal async ValueTask<(FoundVolume? Volume, string? Snapshot)> FindAsync(
        Caller caller,
        string volume,
        CancellationToken cancellation
    )
    {
        string[] parts = volume[IdPrefix.Length..].Split('@', 2);
        string? snapshot = parts.ElementAtOrDefault(1);
        if (!Guid.TryParseExact(parts[0], "D", out Guid uuid) || !VolumeName.IsValidPart(snapshot ?? "none"))
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                "write id:UUID or id:UUID@SNAPSHOT, with the uuid that 'storage volume info' shows"
            );
        }

        await RequireAsync(caller, static (_, _) => true, "an identity", cancellation);
        if (await store.Lookup.FindAsync(uuid, cancellation) is not { } found)
        {
            return (null, snapshot);
        }

        try
        {
            await RequireAsync(caller, found.Info.Name.Pool, found.Info.Name.Namespace, Access.Read, cancellation);
            return (found, snapshot);
        }
        catch (ServiceException e) when (e.Code == ErrorCode.NotPermitted)
        {
            return (null, snapshot);
        }
    }

    /// <summary>Requires access to the volumes of a namespace, or of a whole pool if the namespace is null. A caller
    /// who lacks it is not told whether the pool exists.</summary>
    /// <exception cref="ServiceException">The caller lacks the access.</exception>
    public ValueTask RequireAsync(
        Caller caller,
        string pool,
        string? inside,
        Access access,
        CancellationToken cancellation
    ) =>
        RequireAsync(
            caller,
            (rights, map) =>
                map.FindPool(pool) is { } found ? rights.OnVolumes(found, inside).HasFlag(access) : IsOperator(rights),
            $"'{new Capability(CapabilityKind.Volumes, access == Access.Read ? access : Access.All, pool, inside)}'",
            cancellation
        );

    /// <summary>Requires an administrator, or a node of the cluster.</summary>
    /// <exception cref="ServiceException">The caller is neither.</exception>
    public ValueTask RequireOperatorAsync(Caller caller, CancellationToken cancellation) =>
        RequireAsync(caller, static (rights, _) => IsOperator(rights), "'admin'", cancellation);

    /// <summary>Requires an operator, for a change of what an operator has made.</summary>
    /// <exception cref="ServiceException">The caller is none.</exception>
    internal ValueTask RequireOperatorForAsync(Caller caller, string thing, CancellationToken cancellation) =>
        RequireAsync(
            caller,
            static (rights, _) => IsOperator(rights),
            $"'admin', as {thing} is an operator's",
            cancellation
        );

    /// <summary>Requires that the caller's capabilities pass a test.</summary>
    /// <param name="caller">The caller.</param>
    /// <param name="allows">The test.</param>
    /// <param name="needed">The capability that would pass it, in quotes, for the refusal.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="ServiceException">They do not pass it, or the identity was withdrawn.</exception>
    public async ValueTask RequireAsync(
        Caller caller,
        Func<Capabilities, ClusterMap, bool> allows,
        string needed,
        CancellationToken cancellation
    )
    {
        Principal who = caller.Principal;
        ClusterMap map = await store.Client.WaitForMapAsync(Epoch.None, cancellation);
        if (who.RightsIn(map) is { } known && allows(known, map))
        {
            return;
        }

        // The identity, its capability or the pool may be newer than this client's map.
        map = await store.Client.ConfirmMapAsync(cancellation);
        Capabilities rights = who.RightsIn(map)
            ?? throw new ServiceException(
                ErrorCode.Unauthenticated,
                $"the cluster does not know {who.Name}, or not with this key; 'storage auth create' makes an identity"
            );
        if (!allows(rights, map))
        {
            throw new ServiceException(
                ErrorCode.NotPermitted,
                $"this needs {needed}, and {who.Name} has '{rights}' (storage auth caps changes that)"
            );
        }
    }

    /// <summary>Whether capabilities are those of an administrator, or of a node of the cluster.</summary>
    public static bool IsOperator(Capabilities rights) => rights.IsOperator;
}
