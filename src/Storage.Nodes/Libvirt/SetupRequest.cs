using Storage.Cluster;
using Storage.Coding;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;
using Storage.Nodes.Guests;
using Storage.Security;
using Storage.Volumes;

namespace Storage.Nodes.Libvirt;

/// <summary>What an operator has said about a hypervisor. What is null stays as it was, or is found out.</summary>
public sealed record SetupRequest
{
    private static readonly TimeSpan s_usualWait = TimeSpan.FromMinutes(30);

    /// <summary>The API's socket of a gateway on this machine that was started by hand.</summary>
    public string? ApiSocket { get; init; }

    /// <summary>HOST or HOST:PORT of the gateway for NBD disks.</summary>
    public string? Gateway { get; init; }

    /// <inheritdoc cref="LibvirtSetup.Node"/>
    public string? Node { get; init; }

    /// <inheritdoc cref="LibvirtSetup.WaitSeconds"/>
    public TimeSpan? Wait { get; init; }

    /// <summary>Finds out the rest, and changes nothing.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="before">The earlier setup; null for none.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">The request is wrong, or this machine's gateway does not answer.</exception>
    internal async Task<LibvirtSetup> PlanAsync(
        ClusterFile cluster,
        LibvirtSetup? before,
        CancellationToken cancellation
    )
    {
        var remote = new AttachLineRequest { Gateway = Gateway };
        remote.Check();
        string? server = Gateway is null ? null : remote.ParseGateway().ToString();
        LibvirtSetup? kept = before?.Cluster == cluster.Folder ? before : null;
        var setup = new LibvirtSetup
        {
            Cluster = cluster.Folder,
            Node = "",
            WaitSeconds = (int?)Wait?.TotalSeconds ?? before?.WaitSeconds ?? (int)s_usualWait.TotalSeconds,
            ApiSocket = ApiSocket is null ? kept?.ApiSocket ?? UsualApiSocket(cluster) : Path.GetFullPath(ApiSocket),
            QemuUser = SocketAccess.FindQemuUser(),
        };
        if (setup.ApiSocket is null)
        {
            return setup with
            {
                Node = NodeNames.ParseNew(Node ?? kept?.Node ?? NameAtOtherGateways(cluster)),
                NbdServer = server ?? kept?.NbdServer,
            };
        }

        if (Node is not null || (server is not null && !AddressRules.IsLoopback(AddressRules.Parse(server))))
        {
            throw new OperatorException(
                "this machine has a gateway, which its guests use under its name: leave out --node, and give "
                    + "--gateway only that gateway's loopback address."
            );
        }

        VhostSockets sockets = await new LocalGateway(cluster, setup.ApiSocket).CallAsync(
            (api, call) => api.ListVhostSocketsAsync(new(), call),
            cancellation
        );
        setup = setup with
        {
            Node = sockets.HasHost
                ? sockets.Host
                : throw new OperatorException("this machine's gateway is of an older release: restart it first."),
            VhostFolder = sockets.Folder,
            NbdServer = server
                ?? (kept?.ApiSocket == setup.ApiSocket ? kept.NbdServer : null)
                ?? NbdServerBeside(cluster, setup.ApiSocket),
        };
        return setup with { Granted = SocketAccess.PlacesOf(setup) };
    }

    private static string? UsualApiSocket(ClusterFile cluster)
    {
        if (cluster.Daemons.FirstOrDefault(daemon => daemon is { Role: "nbd", Host: null }) is { } gateway)
        {
            return GatewayEndpoints.ApiSocketOf(cluster)
                ?? throw new OperatorException(
                    $"this machine's gateway is not running: start it with 'storage daemon start {gateway.Name}'."
                );
        }

        // The package's gateway for a hypervisor that is no node has its sockets where a node has them.
        string packaged = ApiAddresses.SocketOf("nbd", cluster.Folder, NodeFile.DefaultFolder);
        return cluster.Folder == NodeFile.SettingsFolder && File.Exists(packaged) ? packaged : null;
    }

    // A Unix socket needs no TLS. A local cluster's gateways have none, and listen on loopback.
    private static string? NbdServerBeside(ClusterFile cluster, string apiSocket)
    {
        string folder = Path.GetDirectoryName(apiSocket)!;
        return Path.Combine(folder, "nbd.sock") is var socket && File.Exists(socket)
            ? socket
            : cluster.Daemons.FirstOrDefault(daemon => Path.Combine(cluster.Folder, daemon.Name) == folder)?.Address;
    }

    // A gateway knows a client by its identity, and without one by its address.
    private static string NameAtOtherGateways(ClusterFile cluster) =>
        cluster.HasIdentity && new IdentityFolder(cluster.Folder).Current is { } identity ? identity.Own.Principal.Name
        : cluster.MonitorAddresses.All(AddressRules.IsLoopback) ? Initiator.NamesOfThisMachine()[0]
        : throw new OperatorException("give --node the IP address from which this machine reaches the gateways.");
}
