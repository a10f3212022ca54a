using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Monitor;
using Storage.Monitor.Core;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Nodes;

/// <summary><c>cluster create</c>: authority, first monitor, pools and gateways. One that was interrupted is finished
/// by the next.</summary>
public sealed class FirstNode(NodeRequest request, Action<string> report)
{
    private readonly NodeDaemons _daemons = new(request.Folder, report);

    /// <summary>Makes the folder of a monitor that founds a cluster, or founds it anew, and lists it as the only
    /// one.</summary>
    internal static void Found(NodeDaemons daemons, Founding founding)
    {
        ClusterMap map = founding.Result;
        Cluster.MonitorInfo monitor = map.Monitors[0];
        var options = new MonitorOptions
        {
            Fsid = map.Fsid,
            Id = monitor.Id,
            Monitors = map.Monitors,
            Founding = founding,
        };
        daemons.Cluster.Change(file => file with { Monitors = [MonitorEntry.Of(monitor)] });
        daemons.Enter("mon." + monitor.Name, monitor.Address);
        MonitorStore.Format(daemons.MakeFolder("mon." + monitor.Name), options, map.ModifiedUnixMilliseconds);
    }

    /// <returns>Where the recovery file is.</returns>
    public async Task<string> CreateAsync(NetworkMode mode, string? recoveryFile, CancellationToken cancellation)
    {
        RefuseOtherCluster();
        NodeFile node = request.Plan(() =>
            throw new OperatorException("say with --address under which address other nodes reach this one.")
        );
        using IDisposable alone = await _daemons.HoldAsync(cancellation);
        RefuseOtherCluster();
        bool isFounded = MonitorStore.IsFormatted(Path.Combine(request.Folder, "mon." + node.Name));
        if (!isFounded)
        {
            NodeNetwork.RequireFree(node);
        }

        var identity = new IdentityFolder(request.Folder);
        (Authority authority, recoveryFile) = Enrolment.BeginAuthority(identity, Guid.NewGuid(), recoveryFile);
        if (!isFounded)
        {
            Begin(node, identity, authority, mode);
        }

        node = NodeFile.TryRead(request.Folder)!;
        await _daemons.StartAsync(cancellation, "mon");
        using AdminClient admin = _daemons.Cluster.ConnectAdmin();
        await UsualPools.CreateAsync(admin, 3, null, "host", cancellation);
        _daemons.Settle(node);
        await _daemons.StartAsync(cancellation);
        (node with { HasJoined = true }).Write(request.Folder);
        return recoveryFile;
    }

    private void RefuseOtherCluster()
    {
        var identity = new IdentityFolder(request.Folder);
        bool isInterrupted = NodeFile.TryRead(request.Folder) is { HasJoined: false } && identity.HoldsAuthority;
        if (!isInterrupted && (ClusterFile.TryRead(request.Folder) is not null || identity.Current is not null))
        {
            throw new OperatorException(
                $"{request.Folder} belongs to a cluster already. 'storage node start' starts its daemons, "
                    + "'storage token create' lets more nodes join."
            );
        }
    }

    private void Begin(NodeFile node, IdentityFolder identity, Authority authority, NetworkMode mode)
    {
        long now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        ClusterMap empty = Founding.Empty(Authority.ClusterOf(authority.Certificate), now);
        node.Write(request.Folder);
        Entity own = Enrolment.CertifyAlone(
            identity,
            authority,
            Entity.NodePrefix + node.Name,
            node.Addresses,
            empty.Epoch.Next
        );
        var security = new ClusterSecurity { Mode = mode, Authority = Entity.FingerprintOf(authority.Certificate) };
        new ClusterFile
        {
            Folder = request.Folder,
            Fsid = empty.Fsid,
            Monitors = [],
            FaultInjection = request.FaultInjection,
        }.Write();
        Found(_daemons, Founding.After(empty, node.Monitor, security.With(own), now));
        report($"cluster {empty.Fsid} founded by node {node.Name}");
    }
}
