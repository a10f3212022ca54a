using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Messaging.Tcp;
using Storage.Security;

namespace Storage.Hosting;

/// <summary>The cluster's folder on a daemon's machine, where its identity is or will be: the daemon's own folder, the
/// one above it or <c>$STORAGE_CLUSTER</c>, whichever has that cluster's <c>cluster.json</c>. An OSD or a gateway
/// of a node may have an identity of its own, in its own folder.</summary>
public sealed class DaemonHome
{
    private readonly bool _isInsecure;
    private readonly bool _hasOwnIdentity;
    private readonly bool _isOsd;
    private IReadOnlyList<Cluster.MonitorInfo>? _followed;

    /// <param name="own">The daemon's folder, or the cluster's.</param>
    /// <param name="fsid">Its cluster.</param>
    /// <param name="isInsecure">It was given <c>--insecure-network</c>.</param>
    public DaemonHome(string own, Guid fsid, bool isInsecure)
    {
        string[] places = [own, Path.GetFullPath(Path.Combine(own, "..")), ClusterFile.FindFolder(null)];
        Folder = places.FirstOrDefault(place => Holds(place, fsid), own);
        Own = File.Exists(Path.Combine(own, ClusterFile.FileName)) ? null : own;
        Node = NodeFile.TryRead(Folder);
        _hasOwnIdentity =
            Node is not null && Own is not null && File.Exists(Path.Combine(Own, IdentityFolder.IdentityName));
        Identity = new IdentityFolder(_hasOwnIdentity ? own : Folder);
        _isInsecure = isInsecure;
        if (
            _hasOwnIdentity
            && (DaemonUser.Find("osd"), DaemonUser.Find("nbd")) is ({ } osds, { } gateways)
            && (osds.Owns(own) || gateways.Owns(own))
        )
        {
            Neighbours = new Neighbours(Entity.NodePrefix + Node!.Name, osds.User, gateways.User);
            _isOsd = osds.Owns(own);
        }
    }

    /// <summary>The folder that holds the files of the daemon's node or cluster.</summary>
    public string Folder { get; }

    /// <summary>The daemon's own folder; null if it has none.</summary>
    public string? Own { get; }

    /// <summary>The certificate and key that the daemon shows; the folder may have none.</summary>
    public IdentityFolder Identity { get; }

    /// <summary>Null unless the machine has joined as a node.</summary>
    public NodeFile? Node { get; }

    /// <summary>The node's OSDs and gateways, if this is one that runs as a <see cref="DaemonUser"/>; else
    /// null.</summary>
    public Neighbours? Neighbours { get; }

    /// <summary>The user of those <see cref="Neighbours"/> that are of the other kind.</summary>
    public uint? OtherUser => _isOsd ? Neighbours?.GatewayUser : Neighbours?.OsdUser;

    /// <summary>Where a node's block gateway makes its Unix sockets; null if the machine is no node.</summary>
    public string? SocketFolder =>
        Node is null ? null
        : Neighbours is null ? Folder
        : Path.Combine(Folder, DaemonUser.SocketFolder);

    /// <summary>HOST:PORT of its web server, or <c>off</c>; null for the usual place.</summary>
    public string? WebListen { get; init; }

    /// <summary>HOST:PORT of a gateway's API, or <c>off</c>; null for the usual place.</summary>
    public string? ApiListen { get; init; }

    /// <summary>The path of the API's Unix socket, or <c>off</c>; null for the usual place.</summary>
    public string? ApiSocket { get; init; }

    /// <summary>Whether the daemon may listen on a network: it has an identity, or the operator has allowed plain
    /// text.</summary>
    public bool MayLeaveLoopback => _isInsecure || Identity.Current is not null;

    /// <summary>The monitors as the machine knows them.</summary>
    internal IReadOnlyList<MonitorEntry> Monitors =>
        Identity.Current is null ? [] : ClusterFile.TryRead(Folder)?.Monitors ?? [];

    /// <summary>Where a node's file says that the monitors exchange messages, by their ids; empty on other machines.
    /// </summary>
    public IReadOnlyDictionary<ulong, NodeAddress> MonitorAddresses =>
        Monitors
            .Where(monitor => Node is not null && monitor.Id != 0)
            .DistinctBy(monitor => monitor.Id)
            .ToDictionary(monitor => monitor.Id, monitor => AddressRules.Parse(monitor.Address));

    /// <summary>The operator's own certificate and key for HTTPS; null if there is none, and for an OSD that
    /// may not read it.</summary>
    public string? Certificate => !_isOsd && OperatorsFile("https.pem") is var path && File.Exists(path) ? path : null;

    /// <summary>Where a file is that the operator keeps.</summary>
    public string OperatorsFile(string name) => NodeFile.OperatorsFile(Folder, name);

    /// <summary>Whether a gateway at an address serves its clients without TLS: on request, and on loopback where it
    /// always did.</summary>
    public bool ServesPlain(NodeAddress listen) =>
        _isInsecure
        || (
            AddressRules.IsLoopback(listen) && Node is null && Identity.Current?.Own.Principal.Role != EntityRole.Client
        );

    /// <summary>A daemon's monitors, with those that the machine has heard of since.</summary>
    public IReadOnlyList<NodeAddress> MonitorsOf(DaemonFile file) =>
        [
            .. Monitors
                .Select(monitor => AddressRules.Parse(monitor.Address))
                .Union(Node is null ? file.MonitorAddresses() : []),
        ];

    /// <summary>A monitor's chore: it gets the authority's key from the others, and with it does without them where
    /// their certificates have ended too.</summary>
    public async Task HoldAuthorityAsync(IdentityKeeper keeper, CancellationToken cancellation)
    {
        if (Identity.Current is not { Own.Principal.Role: EntityRole.Monitor } own)
        {
            return;
        }

        if (
            own.Own.Ends - DateTimeOffset.UtcNow < own.Own.Lifetime / 4
            && Identity.FindAuthority(own.Issuer) is { } issuer
        )
        {
            Identity.Renew(issuer.Extend(own), own.Trust);
        }

        await AuthoritySteps.FetchKeysAsync(Identity, keeper.Connect, cancellation);
    }

    /// <summary>The NBD gateway's chore, whose map is never an old one from a disk: commands and the next start find
    /// the monitors. A gateway with its own user may not write the node's file; <c>node refresh</c> does.</summary>
    public void FollowMonitors(ClusterMap? map)
    {
        if (map is not null && map.Monitors != _followed && Identity.Current is not null && !_hasOwnIdentity)
        {
            MonitorEntry[] now = [.. map.Monitors.Select(MonitorEntry.Of)];
            if (ClusterFile.TryRead(Folder) is { } cluster && !cluster.Monitors.SequenceEqual(now))
            {
                cluster.Change(file => file with { Monitors = now });
            }

            _followed = map.Monitors;
        }
    }

    private static bool Holds(string folder, Guid fsid)
    {
        try
        {
            return ClusterFile.TryRead(folder)?.Fsid == fsid;
        }
        catch (Exception e)
            when (e is OperatorException or UnauthorizedAccessException
                && !File.Exists(Path.Combine(folder, IdentityFolder.IdentityName))
            )
        {
            return false; // a daemon without an identity has never needed that file
        }
    }
}
