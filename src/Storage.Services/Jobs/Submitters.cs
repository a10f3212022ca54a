using Storage.Cluster;

namespace Storage.Services;

/// <summary>Names who has asked for a job or a schedule, so that a gateway can check the rights later. Root on
/// a node is an administrator, whose work belongs to the cluster: the node's name only tells where it was typed.
/// </summary>
internal static class Submitters
{
    /// <summary>The identity's name; empty for a caller without one. Such a caller may do everything.</summary>
    public static string NameOf(ServiceContext context, Caller caller) =>
        caller.ActsFor
        ?? (
            caller.Principal == Principal.Anybody ? ""
            : caller.Principal == Principal.Inside ? NodeOrSelf(context, context.Identity?.Name ?? "")
            : NodeOrSelf(context, caller.Principal.Name)
        );

    /// <summary>Whether the work under a stored name is the cluster's, and so depends on no identity.</summary>
    public static bool IsCluster(string name) => name.Length == 0 || Entity.IsOfNode(name);

    /// <summary>Whether a stored name is that of an operator at present.</summary>
    public static bool IsOperator(ClusterMap map, string name) =>
        IsCluster(name) || map.Security.Entities.GetValueOrDefault(name) is { Rights.IsOperator: true };

    /// <summary>The <see cref="Entity.Created"/> of the identity that <see cref="NameOf"/> names.</summary>
    public static uint EpochOf(ServiceContext context, Caller caller) =>
        context.Client.Map?.Security.Entities.GetValueOrDefault(NameOf(context, caller))?.Created.Value ?? 0;

    /// <summary>Whether an identity is the one that a record means, and not a later one of its name. Commands of
    /// release 1.4 store no epoch, and only those of operators write records.</summary>
    public static bool IsSubmitter(Entity identity, uint epoch) =>
        identity.Created.Value == epoch || (epoch == 0 && identity.Rights.IsOperator);

    /// <summary>The caller for a stored name. The work outlives the identity's key, but only the cluster's outlives
    /// the identity.</summary>
    /// <exception cref="ServiceException">The identity was removed.</exception>
    public static async ValueTask<Caller> FindAsync(
        ServiceContext context,
        string name,
        uint epoch,
        CancellationToken cancellation
    )
    {
        if (IsCluster(name))
        {
            return Caller.Self with { ActsFor = name };
        }

        ClusterMap map = await context.Client.WaitForMapAsync(Epoch.None, cancellation);
        map =
            map.Security.Entities.GetValueOrDefault(name) is { } known && IsSubmitter(known, epoch)
                ? map
                : await context.Client.ConfirmMapAsync(cancellation);
        return
            map.Security.Entities.GetValueOrDefault(name) is { Keys: [string key, ..] } entity
            && IsSubmitter(entity, epoch)
            ? new Caller(new Principal(name, key, entity.Rights.Role))
            : throw new ServiceException(ErrorCode.NotPermitted, $"{name} has asked for this, and was withdrawn since");
    }

    // A gateway's identity goes with its node.
    private static string NodeOrSelf(ServiceContext context, string name) =>
        context.Client.Map?.Security.Entities.GetValueOrDefault(name)
            is { Rights: { IsDaemon: true, IsOperator: true } } own
            ? own.Node
            : name;
}
