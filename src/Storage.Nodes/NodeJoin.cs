using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Monitor;
using Storage.Nodes.Administration;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;
using Storage.Security;
using MonitorInfo = Storage.Rpc.Admin.MonitorInfo;

namespace Storage.Nodes;

/// <summary><c>join</c>: makes a machine a node. Every step may be repeated: that finishes a join which was
/// interrupted, and takes a node to a new address, to a monitor of its own, or to rebuilt monitors.</summary>
public sealed class NodeJoin(NodeRequest request, Action<string> report)
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(60);

    private readonly NodeDaemons _daemons = new(request.Folder, report);

    /// <summary>Is called before the daemons are stopped for a new address, and may call that off by throwing.
    /// </summary>
    public Func<Task> BeforeStop { get; init; } = static () => Task.CompletedTask;

    /// <summary>Makes this machine a node, and returns what it has noted about itself. It can be repeated; if the
    /// addresses have changed since, it stops the node's daemons first.</summary>
    public async Task<NodeFile> RunAsync(JoinToken? token, bool withoutMonitor, CancellationToken cancellation)
    {
        RefuseOtherCluster(token);
        NodeFile node = request.Plan(() => NodeNetwork.Towards(token!.Monitors));
        using IDisposable alone = await _daemons.HoldAsync(cancellation);
        NodeFile? before = NodeFile.TryRead(request.Folder);
        bool isNewPlace =
            before is not { HasJoined: true } || (before.Address, before.Bind) != (node.Address, node.Bind);
        if (before is not null && isNewPlace)
        {
            await (before.HasJoined ? BeforeStop() : Task.CompletedTask);
            await _daemons.StopAsync(cancellation);
        }

        if (isNewPlace)
        {
            NodeNetwork.RequireFree(node);
        }

        await EnrolAsync(node, token, withoutMonitor, cancellation);
        if (before is not null)
        {
            await FindQuorumAsync(node, cancellation);
        }

        PeerCertificate own = await _daemons.Cluster.RenewAsync(node.Addresses, cancellation);
        bool hasMonitor = own.Principal.Role == EntityRole.Monitor && !withoutMonitor;
        using AdminClient admin = _daemons.Cluster.ConnectAdmin();
        if (_daemons.All.Length == 0)
        {
            await TryNetworkAsync(admin, node, hasMonitor, cancellation);
        }

        await _daemons.Cluster.FollowMonitorsAsync(admin, cancellation);
        if (hasMonitor)
        {
            await RunMonitorAsync(admin, node, cancellation);
        }

        int monitors = (await _daemons.Cluster.FollowMonitorsAsync(admin, cancellation)).Monitors.Count;
        if (hasMonitor && monitors > 2 && monitors % 2 == 0)
        {
            report(
                $"the cluster now has {MonitorMargin.Describe(monitors)}, as with {monitors - 1}. Add one "
                    + "more, or remove one with 'storage mon rm NAME'"
            );
        }

        _daemons.Settle(node);
        await _daemons.StartAsync(cancellation);
        (node with { HasJoined = true }).Write(request.Folder);
        return node;
    }

    private static async Task TryNetworkAsync(
        AdminClient admin,
        NodeFile node,
        bool hasMonitor,
        CancellationToken cancellation
    )
    {
        string[] problems = await NodeNetwork.TryInwardAsync(admin, node, hasMonitor, cancellation);
        problems = problems.Length > 0 ? problems : await NodeNetwork.TryOutwardAsync(admin, cancellation);
        if (problems.Length > 0)
        {
            throw new OperatorException(
                $"the network is not ready:\n  {string.Join("\n  ", problems)}\nNo daemon was started. Mend "
                    + "it, then run 'storage join' again; behind NAT with --address OUTER --bind INNER."
            );
        }
    }

    private void RefuseOtherCluster(JoinToken? token)
    {
        ClusterFile? known = ClusterFile.TryRead(request.Folder);
        Credentials? own = new IdentityFolder(request.Folder).Current;
        Guid? fsid = own is null ? known?.Fsid : Authority.ClusterOf(own.Trust.Roots);
        bool isNode = NodeFile.TryRead(request.Folder) is not null;
        string? wrong =
            token is null
                ? (
                    isNode && own is not null
                        ? null
                        : "give the token that 'storage cluster create' or 'storage token create' printed."
                )
            : fsid is not null && Authority.ClusterOf(token.Root) is var wanted && wanted != fsid
                ? $"this machine belongs to cluster {fsid}, and the token is of {wanted}. Nothing was changed. "
                    + $"To give the old one up: remove its OSDs, run 'storage node stop', and empty {request.Folder}."
            : known is not null
            && !isNode
            && (own?.Own.Principal.Role is null or EntityRole.Client || known.Daemons.Count > 0)
                ? $"{request.Folder} is in use, and no node's; daemons that were set up by hand get their "
                    + "identity by 'storage cluster secure --token'."
            : null;
        if (wrong is not null)
        {
            throw new OperatorException(wrong);
        }
    }

    private async Task EnrolAsync(NodeFile node, JoinToken? token, bool withoutMonitor, CancellationToken cancellation)
    {
        var identity = new IdentityFolder(request.Folder);
        if (identity.Current is not { } own || (token is not null && HasMissedReplacement(own, token)))
        {
            await Enrolment.JoinAsync(
                identity,
                token!,
                new NodeJoinRequest
                {
                    Host = node.Name,
                    Addresses = { node.Addresses },
                    WithoutMonitor = withoutMonitor,
                },
                cancellation
            );
            report($"this machine is {Entity.NodePrefix}{node.Name}, at {node.Address}");
        }

        if (token is not null)
        {
            // Of these only the admin API is known so far; they tell the rest.
            var cluster = new ClusterFile
            {
                Folder = request.Folder,
                Fsid = Authority.ClusterOf(token.Root),
                Monitors = [],
                FaultInjection = request.FaultInjection,
            };
            MonitorEntry[] named = [.. token.Monitors.Select(address => new MonitorEntry(0, "", address, address))];
            cluster.Change(file =>
                file with
                {
                    Monitors = [.. file.Monitors.UnionBy(named, monitor => monitor.AdminAddress)],
                }
            );
        }

        node.Write(request.Folder);
    }

    // The token knows an authority that the node does not, or does not know the one that has signed for the node.
    private static bool HasMissedReplacement(Credentials own, JoinToken token) =>
        new Trust(token.Root) is var told
        && (told.Fingerprints.Except(own.Trust.Fingerprints).Any() || !told.HasIssuerOf(own.Own));

    // The quorum may need this node's own monitor, which has moved.
    private async Task FindQuorumAsync(NodeFile node, CancellationToken cancellation)
    {
        if (
            _daemons.Cluster.Monitors.FirstOrDefault(monitor => monitor.Name == node.Name) is { } own
            && own.Address != node.Monitor.Address.ToString()
            && _daemons.Find("mon." + node.Name) is { } process
        )
        {
            MonitorEntry moved = MonitorEntry.Of(node.Monitor with { Id = own.Id });
            _daemons.Cluster.Change(file =>
                file with
                {
                    Monitors = [.. file.Monitors.Select(monitor => monitor == own ? moved : monitor)],
                }
            );
            await process.StartAsync(cancellation);
        }
    }

    private async Task RunMonitorAsync(AdminClient admin, NodeFile node, CancellationToken cancellation)
    {
        string name = "mon." + node.Name,
            folder = Path.Combine(request.Folder, name);
        var add = new MonAddRequest
        {
            Name = node.Name,
            Address = node.Monitor.Address.ToString(),
            AdminAddress = node.Monitor.AdminAddress.ToString(),
            Move = true,
        };
        MonitorInfo? member = await FindAsync();
        if (member is not null && MonitorStore.IsFormatted(folder) && MonitorStore.Read(folder).Id == member.Id)
        {
            await admin.MonAddAsync(add, cancellationToken: cancellation);
        }
        else
        {
            if (member is { State: MonitorState.Follower or MonitorState.Leader } && member.Address != add.Address)
            {
                throw new OperatorException(
                    $"{name} runs on another machine, at {member.Address}. Remove it (storage mon rm "
                        + $"{node.Name}), or join with --no-monitor."
                );
            }

            // What a lost folder promised to Raft must not count for a new one: it gets a new number.
            if (member is not null)
            {
                await admin.MonRemoveAsync(new MonRemoveRequest { Name = node.Name }, cancellationToken: cancellation);
            }

            await _daemons.RetireAsync(name, cancellation);
            await MonitorAddition.AddAsync(
                admin,
                node.Name,
                add.Address,
                add.AdminAddress,
                _daemons.MakeFolder(name),
                mayLeaveLoopback: true,
                cancellation
            );
        }

        DaemonProcess process = _daemons.Enter(name, node.Monitor.Address);
        await _daemons.StartAsync(cancellation, "mon");
        await Polling.UntilAsync(
            async () =>
                await FindAsync() is { State: MonitorState.Follower or MonitorState.Leader }
                    ? null
                    : $"{name} has no vote yet; see {process.LogFile}",
            s_patience,
            report,
            cancellation
        );

        async Task<MonitorInfo?> FindAsync() =>
            (
                await admin.MonStatusAsync(new MonStatusRequest(), cancellationToken: cancellation)
            ).Monitors.FirstOrDefault(monitor => monitor.Name == node.Name);
    }
}
