using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Exports volumes by iSCSI and NVMe/TCP. A change needs the right to write to the volume.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class TargetService(ServiceContext context)
{
    /// <summary>Makes a target, or adds hosts to it. They can log in as soon as this returns.</summary>
    /// <exception cref="VolumeException">There is no such volume, or it cannot be exported now.</exception>
    /// <exception cref="ServiceException">A field is not valid, or the target differs from the request.</exception>
    public async Task<BlockTarget> AddAsync(AddTargetRequest request, Caller caller, CancellationToken cancellation)
    {
        VolumeInfo volume = await FindAsync(context, caller, request.Volume, Access.All, cancellation);
        var addition = new TargetAddition(request, TenantOf(caller));
        await caller.BeforeNewSecretsAsync(context.Store, volume, addition, cancellation);
        (TargetRecord? earlier, TargetRecord? record) = await context.Store.Targets.ChangeAsync(
            volume,
            before => addition.ApplyTo(volume, before),
            cancellation
        );
        bool IsNamed(TargetHost host) => addition.Hosts.Contains(host.Name);
        BlockTarget target = TargetMessages.Describe(context.Client.Map!, new(volume, record!), IsNamed, IsNamed);
        target.Warnings.Add(addition.AdviseOnNewSecrets(earlier, record!));
        return target;
    }

    /// <summary>Describes a target without its secrets.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    /// <exception cref="ServiceException">It has no target.</exception>
    public Task<BlockTarget> GetAsync(GetTargetRequest request, Caller caller, CancellationToken cancellation) =>
        DescribeAsync(request, caller, Access.Read, static _ => false, cancellation);

    /// <summary>Describes a target with the secrets of the hosts that the caller has added, or of all for an operator.
    /// A host may have the same secret for the volumes of many tenants.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    /// <exception cref="ServiceException">It has no target.</exception>
    public Task<BlockTarget> RevealAsync(GetTargetRequest request, Caller caller, CancellationToken cancellation) =>
        DescribeAsync(
            request,
            caller,
            Access.All,
            host => TenantOf(caller) is not { } tenant || host.WasAddedBy(tenant),
            cancellation
        );

    /// <summary>Removes hosts or a target, and waits until the hosts are cut off.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    /// <exception cref="ServiceException">It has no target, or that lacks one of the hosts, and the request says
    /// that they must exist.</exception>
    public async Task<RemoveTargetReply> RemoveAsync(
        RemoveTargetRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeStore store = context.Store;
        VolumeInfo volume = await FindAsync(context, caller, request.Volume, Access.All, cancellation);
        await caller.BeforeHostsLeaveAsync(store, volume, request.Hosts, cancellation);
        (TargetRecord? before, TargetRecord? after) = await store.Targets.ChangeAsync(
            volume,
            record => record is null || request.Hosts.Count == 0 ? null : Without(record, request, volume.Name),
            cancellation
        );

        // A mark without a record is what an interrupted command has left. It is gone now.
        if (request.MustExist && before is null && !volume.Targets.Contains(TargetId.Of(volume).Snapshot))
        {
            throw NoTarget(volume.Name);
        }

        string[] removed = [.. (before?.Hosts ?? []).Except(after?.Hosts ?? []).Select(host => host.Name)];

        // A repeat waits for the hosts too, although it has removed none.
        string[] awaited = after is null ? [] : [.. request.Hosts.Select(host => HostNames.Fold(after.Protocol, host))];
        IReadOnlyList<string> unconfirmed = await HostDeparture.WaitAsync(store, volume, awaited, cancellation);
        if (after is null && !(await store.Headers.RereadAsync(volume, cancellation)).Targets.Contains(0))
        {
            await new ReservationStore(store).ClearAsync(volume, cancellation);
        }

        return new RemoveTargetReply
        {
            Volume = volume.Name.ToString(),
            RemovedHosts = { removed },
            TargetRemoved = after is null,
            UnconfirmedGateways = { unconfirmed },
        };
    }

    /// <summary>Requires a right to a volume or snapshot, and reads it.</summary>
    internal static async Task<VolumeInfo> FindAsync(
        ServiceContext context,
        Caller caller,
        string volume,
        Access access,
        CancellationToken cancellation
    )
    {
        VolumeName name = await ReadableVolumes.RequireFollowingMovesAsync(
            context,
            caller,
            volume,
            access,
            cancellation
        );
        RequireRecords(context);
        VolumeInfo info = await context.Store.GetAsync(name, cancellation);
        return CallerRights.UuidOf(volume.Split('@')[0]) is not { } uuid || uuid == info.Uuid
            ? info
            : throw new ServiceException(ErrorCode.Conflict, $"volume {name} was renamed meanwhile: try again");
    }

    /// <summary>Refuses a process whose own identity cannot reach the records.</summary>
    internal static void RequireRecords(ServiceContext context)
    {
        if (!context.Store.Targets.IsReachable)
        {
            throw new ServiceException(
                ErrorCode.NotPermitted,
                "only administrators and gateways can reach the records of targets, which hold secrets: this identity "
                    + "manages the targets of its own volumes through the API of a gateway (/v1/targets/…)"
            );
        }
    }

    private static ServiceException NoTarget(VolumeName name) =>
        new(ErrorCode.NotFound, $"{name} is not exported: 'storage target ls' lists the targets");

    // A misspelled name must not look as if the host had been shut out.
    private static TargetRecord Without(TargetRecord record, RemoveTargetRequest request, VolumeName volume)
    {
        HashSet<string> names = [.. request.Hosts.Select(host => HostNames.Parse(record.Protocol, host))];
        return request.MustExist && names.Except(record.Hosts.Select(host => host.Name)).FirstOrDefault() is { } unknown
            ? throw new ServiceException(
                ErrorCode.NotFound,
                $"the target of {volume} has no host {unknown}: 'storage target info {volume}' lists its hosts"
            )
            : record with
            {
                Hosts = [.. record.Hosts.Where(host => !names.Contains(host.Name))],
            };
    }

    private async Task<BlockTarget> DescribeAsync(
        GetTargetRequest request,
        Caller caller,
        Access access,
        Func<TargetHost, bool> showsSecrets,
        CancellationToken cancellation
    )
    {
        VolumeInfo volume = await FindAsync(context, caller, request.Volume, access, cancellation);
        StoredTarget target = await context.Store.Targets.ReadAsync(volume, cancellation)
            ?? throw NoTarget(volume.Name);
        return TargetMessages.Describe(context.Client.Map!, target, static _ => true, showsSecrets);
    }

    // Null for an operator.
    private Entity? TenantOf(Caller caller) =>
        caller.Principal.RightsIn(context.Client.Map!) switch
        {
            null => throw new ServiceException(
                ErrorCode.Unauthenticated,
                $"{caller.Principal.Name} was withdrawn meanwhile"
            ),
            { IsOperator: true } => null,
            _ => context.Client.Map!.Security.Entities[caller.Principal.Name],
        };
}
