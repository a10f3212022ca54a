using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Nodes.Kubernetes;

/// <summary>The identity of a CSI driver. Its key is kept in a folder, so that the same Secret can be printed again.
/// </summary>
/// <param name="Name">The identity's name.</param>
/// <param name="Folder">Where its key is kept.</param>
/// <param name="Needed">What the driver has to be allowed.</param>
/// <param name="LifetimeSeconds">How long each certificate is valid; 0 for the usual time, or for no change.</param>
public sealed record DriverIdentity(string Name, string Folder, Capability Needed, uint LifetimeSeconds)
{
    /// <summary>Makes the identity, unless it is there or the cluster has no identities.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="admin">Its monitors, for an administrator.</param>
    /// <param name="warn">Told what may keep the driver from working.</param>
    /// <param name="cancellation">Ends the wait for the monitors.</param>
    /// <exception cref="OperatorException">The identity exists with another key or without the capability. Neither is
    /// replaced, because mounted disks may depend on it.</exception>
    public async Task<DriverSecret> EnsureAsync(
        ClusterFile cluster,
        AdminClient admin,
        Action<string> warn,
        CancellationToken cancellation
    )
    {
        AuthListReply all = await admin.AuthListAsync(new AuthListRequest(), cancellationToken: cancellation);
        Credentials? own = NetworkModes.Find(all.NetworkMode) switch
        {
            NetworkMode.Plain => null,
            NetworkMode.Mixed => throw new OperatorException(
                "the cluster is being made secure; run 'storage cluster secure --finish' first."
            ),
            _ => await KeepAsync(cluster, admin, all.Identities.FirstOrDefault(one => one.Name == Name), cancellation),
        };
        if (own is null)
        {
            warn("this cluster has no identities, so the driver may do everything; 'storage cluster secure' ends that");
        }

        MonStatusReply status = await admin.MonStatusAsync(new MonStatusRequest(), cancellationToken: cancellation);
        var described = new ClusterFile
        {
            Fsid = cluster.Fsid,
            Monitors = [.. status.Monitors.Select(MonitorEntry.Of)],
        };
        if (described.MonitorAddresses.Any(AddressRules.IsLoopback))
        {
            warn(
                "the monitors listen on loopback, so only pods in this machine's own network reach them; "
                    + "'storage cluster create' makes a cluster for other machines"
            );
        }

        return new DriverSecret(described, own);
    }

    private async Task<Credentials> KeepAsync(
        ClusterFile cluster,
        AdminClient admin,
        IdentityInfo? known,
        CancellationToken cancellation
    )
    {
        if (known is not null && !known.Allow.Contains(Needed.ToString()))
        {
            string allow = string.Join(' ', known.Allow.Append(Needed.ToString()).Select(one => $"--allow '{one}'"));
            throw new OperatorException(
                $"the identity {Name} has '{string.Join(", ", known.Allow)}', not '{Needed}'. Name its pool and "
                    + $"namespace, or another identity with --name, or give it both: storage auth caps {Name} {allow}"
            );
        }

        Credentials? kept = new IdentityFolder(Folder).Current;
        if (known is null || kept?.Own.Principal.Key != known.Keys[0])
        {
            await CreateAsync(cluster, admin, cancellation);
            return new IdentityFolder(Folder).Current!;
        }

        if (LifetimeSeconds != 0 && LifetimeSeconds != known.LifetimeSeconds)
        {
            var request = new AuthCapsRequest { Name = Name, LifetimeSeconds = LifetimeSeconds };
            await admin.AuthCapsAsync(request, cancellationToken: cancellation);
        }

        return kept;
    }

    // The monitors take the same key again, so a command that was cut off can be repeated.
    private async Task CreateAsync(ClusterFile cluster, AdminClient admin, CancellationToken cancellation)
    {
        var request = new AuthCreateRequest
        {
            Name = Name,
            Allow = { Needed.ToString() },
            LifetimeSeconds = LifetimeSeconds,
        };
        try
        {
            await ClientIdentity.IssueAsync(
                cluster,
                admin,
                Name,
                Folder,
                key => admin.AuthCreateAsync(new(request) { PublicKey = key }, cancellationToken: cancellation),
                cancellation
            );
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.AlreadyExists)
        {
            throw new OperatorException(
                $"the identity {Name} exists, but {Folder} does not hold its newest key. Name the folder that does "
                    + $"with --out, or run 'storage auth rotate {Name} --out {Folder}' and repeat this command.",
                e
            );
        }
    }
}
