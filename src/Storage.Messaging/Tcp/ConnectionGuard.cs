using Storage.Cluster;
using Storage.Security;
using Storage.Security.Tls;

namespace Storage.Messaging.Tcp;

/// <summary>Decides how a transport's connections are protected and who may be at their other end, and ends those that
/// may no longer be.</summary>
#pragma warning disable CA1001 // lives as long as its loop; what OpenSSL holds goes with the last reference
internal sealed class ConnectionGuard(TcpTransport transport, IdentityFolder? identity)
#pragma warning restore CA1001
{
    private static readonly TimeSpan s_review = TimeSpan.FromMilliseconds(500);

    // While a cluster is being made secure: how long a peer that knew no TLS is not asked again, and how often monitors
    // are, whose connections show who is ready.
    private static readonly TimeSpan s_plainFor = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_askAgain = TimeSpan.FromSeconds(10);

    private readonly Dictionary<TcpConnection, TimeSpan> _open = [];
    private readonly Dictionary<NodeAddress, TimeSpan> _plainUntil = [];
    private TlsContext? _context;
    private (ClusterMap?, Credentials?) _reviewed;
    private bool _isWatching;

    /// <summary>Who this process is; null without an identity.</summary>
    public Principal? Own => identity?.Current?.Own.Principal;

    /// <summary>Whether peers need not prove anything.</summary>
    public bool AllowsPlain => identity?.AllowsPlain != false && transport.Map()?.Security.IsEnforced != true;

    /// <summary>TLS with the newest credentials; null without an identity.</summary>
    public TlsLayer? Layer()
    {
        if (identity?.Current is not { } credentials)
        {
            return null;
        }

        if (_context?.Credentials != credentials)
        {
            _context?.Dispose();
            _context = new TlsContext(credentials);
        }

        return new TlsLayer(transport.Loop, _context, transport.Options.Socket) { MaySign = MaySign };
    }

    /// <summary>TLS for a connection to somebody; null for plain text.</summary>
    public TlsLayer? LayerTo(NodeAddress address) =>
        (AllowsPlain && _plainUntil.GetValueOrDefault(address) > transport.Loop.Now) || Layer() is not { } layer
            ? null
            : layer with
            {
                Peer = address.ToString(),
            };

    /// <summary>Somebody has hung up instead of shaking hands.</summary>
    public void NoteWithoutTls(NodeAddress address)
    {
        if (AllowsPlain)
        {
            _plainUntil[address] = transport.Loop.Now + s_plainFor;
        }
    }

    /// <summary>Why a peer may not be there as what it says; null if it may. Its id is null until it has told
    /// it.</summary>
    public string? Judge(Principal principal, EntityKind kind, ulong? id)
    {
        if (principal == Principal.Anybody)
        {
            return AllowsPlain ? null : "this cluster is secure, and one of the two ends has no identity";
        }

        // A certificate that is newer than the map says more than the map.
        EntityRole? role =
            transport.Map() is { } map && map.Epoch >= principal.Since ? principal.RightsIn(map)?.Role : principal.Role;
        return kind switch
        {
            // OSDs refuse each operation, which ends it; a client that is cut off would try for ever.
            EntityKind.Client when transport.Self.Kind == EntityKind.Osd => null,
            _ when role is null => IdentityRefusal.Encode(IdentityFault.NotHeld, principal.Name),
            EntityKind.Monitor when role < EntityRole.Monitor => IdentityRefusal.Encode(
                IdentityFault.NoMonitor,
                principal.Name
            ),
            EntityKind.Osd when role < EntityRole.Node => $"{principal.Name} may not run an OSD",
            EntityKind.Osd when !DaemonNames.MayRunOsd(principal.Name, id) =>
                $"{principal.Name} may not run {(id is null ? "an OSD" : $"osd.{id}")}",
            _ => null,
        };
    }

    public void OnOpened(TcpConnection connection)
    {
        _open.Add(connection, transport.Loop.Now);
        Watch();
    }

    public void OnClosed(TcpConnection connection) => _open.Remove(connection);

    private bool MaySign => transport.Map()?.Security.Mode == NetworkMode.IntegrityOnly;

    private void Watch()
    {
        if (!_isWatching && _open.Count > 0)
        {
            _isWatching = true;
            transport.Loop.Schedule(s_review, static self => ((ConnectionGuard)self!).Review(), this);
        }
    }

    private void Review()
    {
        _isWatching = false;
        Watch();
        bool isMixed = Own is not null && AllowsPlain;
        if (!isMixed && _reviewed == (transport.Map(), identity?.Current))
        {
            return;
        }

        _reviewed = (transport.Map(), identity?.Current);
        foreach ((TcpConnection connection, TimeSpan opened) in _open.ToArray())
        {
            if (Judge(PrincipalOf(connection), connection.Peer.Kind, connection.Peer.Id) is { } why)
            {
                connection.Reject(why);
            }
            else if (IsOutdated(connection, transport.Loop.Now - opened))
            {
                connection.Close(); // its owner makes a new one
            }
        }
    }

    // Whoever has stolen the key of an authority can make a certificate that claims to be newer than every map. Once
    // that authority is dropped, only the map speaks for the connections that began under it.
    private Principal PrincipalOf(TcpConnection connection) =>
        connection.Certificate is { } shown && identity?.Current?.Trust.HasIssuerOf(shown) == false
            ? shown.Principal with
            {
                Since = default,
            }
            : connection.Principal;

    private bool IsOutdated(TcpConnection connection, TimeSpan age) =>
        connection.OwnKey != Own?.Key
        || (connection.IsSigned && !MaySign)
        || (
            Own is not null
            && connection.Principal == Principal.Anybody
            && connection.Peer.Kind == EntityKind.Monitor
            && age > s_askAgain
        );
}
