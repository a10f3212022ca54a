using Storage.Block;
using Storage.Client;
using Storage.Cluster;

namespace Storage.Services;

/// <summary>Holds a caller's capabilities against what an operation touches. A gateway's own identity may do more than
/// its callers, so every operation asks here before it reads or changes anything.</summary>
/// <param name="client">Gives the cluster map, in which the capabilities stand.</param>
public sealed class CallerRights(IObjectClient client)
{
    /// <summary>Reads a volume's or snapshot's name from a request, and requires access to its pool and namespace.
    /// </summary>
    /// <exception cref="VolumeException">The text is no name.</exception>
    /// <exception cref="ServiceException">The caller lacks the access.</exception>
    public async ValueTask<VolumeName> RequireAsync(
        Caller caller,
        string volume,
        Access access,
        CancellationToken cancellation
    )
    {
        var name = VolumeName.Parse(volume);
        await RequireAsync(caller, name.Pool, name.Namespace, access, cancellation);
        return name;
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
        ClusterMap map = await client.WaitForMapAsync(Epoch.None, cancellation);
        if (who.RightsIn(map) is { } known && allows(known, map))
        {
            return;
        }

        // The identity, its capability or the pool may be newer than this client's map.
        map = await client.ConfirmMapAsync(cancellation);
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
