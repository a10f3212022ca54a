using System.Net;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security;

namespace Storage.Messaging.Tcp;

/// <summary>Settings of a <see cref="TcpTransport"/>.</summary>
public sealed record TcpTransportOptions
{
    private static readonly bool s_unixSockets = Environment.GetEnvironmentVariable("STORAGE_UNIX_SOCKETS") != "0";
    private static readonly bool s_sharedMemory = Environment.GetEnvironmentVariable("STORAGE_SHARED_MEMORY") != "0";

    /// <summary>Settings of the sockets; <see cref="StreamOptions.HighWatermark"/> is the connections'
    /// watermark.</summary>
    public StreamOptions Socket { get; init; } = StreamOptions.Default;

    /// <summary>How long the peer has to say who it is. Default 10 s.</summary>
    public TimeSpan HelloTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Accepted connections that have not said who they are; beyond that the oldest one ends.</summary>
    internal int MostStrangers { get; init; } = 4096;

    /// <summary>Accepted connections of clients, of OSDs, and of monitors, each; further ones are refused.</summary>
    internal int MostOfOneKind { get; init; } = 16384;

    /// <summary>Bytes queued on one connection at which it is given up, whoever ignored the watermark. Default 256
    /// MiB.</summary>
    public long MaxQueuedBytes { get; init; } = 256L << 20;

    /// <summary>Messages to and from loopback addresses go over Unix sockets where both sides do so, which takes less
    /// CPU than TCP. The other side is then a process of the same user or of root. Default: true, unless the
    /// environment variable <c>STORAGE_UNIX_SOCKETS</c> is 0.</summary>
    public bool UnixSockets { get; init; } = s_unixSockets;

    /// <summary>Messages that go over Unix sockets go through shared memory instead where both sides can. Default:
    /// true, unless the environment variable
    /// <c>STORAGE_SHARED_MEMORY</c> is 0.</summary>
    public bool SharedMemory { get; init; } = s_sharedMemory;

    /// <summary>For a daemon with an identity of its own, the others on its node; the other user among them has to be
    /// <see cref="StreamOptions.TrustedUser"/>. Null, the default, if only processes with its own key are
    /// near.</summary>
    public Neighbours? Neighbours { get; init; }

    /// <summary>What lies between the messages and the sockets where no TLS does; both ends need the same. Null, the
    /// default, for nothing.</summary>
    public IStreamLayer? Layer { get; init; }

    /// <summary>Where this process's identity is, or will be: with one, connections are TLS. Null, the default, for
    /// plain text.</summary>
    public IdentityFolder? Identity { get; init; }

    /// <summary>By which certificates end; null to take them however old, as when the monitors are rebuilt.</summary>
    public TimeProvider? Clock { get; init; } = TimeProvider.System;

    /// <summary>What this process says of itself if it is a daemon.</summary>
    public DaemonLabel? Label { get; init; }

    /// <summary>Cuts this process off from peers, in tests of failures; null, the default, where that is not
    /// allowed.</summary>
    public MessageFilter? Filter { get; init; }
}

/// <summary>Messages over TCP, or Unix sockets within a machine, on one loop. See <see cref="FrameHeader"/> for the
/// format.</summary>
public sealed class TcpTransport : ITransport
{
    /// <summary>Creates a transport.</summary>
    /// <param name="loop">The loop everything happens on.</param>
    /// <param name="self">Who this process is.</param>
    /// <param name="fsid">The cluster it belongs to; empty if it does not know yet. Peers of another cluster are
    /// refused.</param>
    /// <param name="options">Settings.</param>
    public TcpTransport(ReactorLoop loop, PeerIdentity self, Guid fsid, TcpTransportOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(loop);
        Loop = loop;
        Self = self;
        Fsid = fsid;
        Options = options ?? new TcpTransportOptions();
        Guard = new ConnectionGuard(this, Options.Identity);
        Incoming = new AcceptedConnections(this);
    }

    /// <summary>Something to log: a connection closed because of what the peer sent, or accepting failed.</summary>
    public event Action<string>? Warning;

    /// <summary>A process that this one has dialled belongs to another cluster; the connection ends.</summary>
    public event Action<PeerIdentity, Guid>? Foreign;

    /// <summary>A process that this one has dialled does not take its certificate, or the other way round:
    /// why.</summary>
    public event Action<string>? Refused;

    /// <summary>Follows a <see cref="Refused"/> whose cause is what the other's map says of this process's identity.
    /// </summary>
    public event Action<IdentityFault, string>? Disowned;

    /// <summary>A process that has dialled this one is refused: whom it claims to be, its IP address, and why.
    /// </summary>
    public event Action<string, string, string>? CallerRefused;

    /// <summary>Gives the newest map that this process has, or null: it says whose certificates still count.</summary>
    public Func<ClusterMap?> Map { get; set; } = static () => null;

    /// <summary>The loop everything happens on.</summary>
    public ReactorLoop Loop { get; }

    /// <summary>Who this process is.</summary>
    public PeerIdentity Self { get; }

    /// <summary>The cluster it belongs to; may be set once it is known, for connections made later.</summary>
    public Guid Fsid { get; set; }

    internal TcpTransportOptions Options { get; }

    internal ConnectionGuard Guard { get; }

    /// <inheritdoc/>
    public Cluster.Principal? Identity => Guard.Own;

    internal AcceptedConnections Incoming { get; }

    /// <inheritdoc/>
    public IConnection Connect(NodeAddress address, IConnectionHandler handler) =>
        Open(address, handler, mayShareMemory: true);

    /// <inheritdoc/>
    public IConnection ConnectForProbes(NodeAddress address, IConnectionHandler handler) =>
        Open(address, handler, mayShareMemory: false);

    private TcpConnection Open(NodeAddress address, IConnectionHandler handler, bool mayShareMemory)
    {
        ArgumentNullException.ThrowIfNull(handler);
        var connection = new TcpConnection(this, address, handler) { MayShareMemory = mayShareMemory };
        if (TryParse(address) is { } endPoint)
        {
            connection.Dial(endPoint);
        }
        else
        {
            Resolve(address, connection);
        }

        return connection;
    }

    /// <inheritdoc/>
    public IListener Listen(NodeAddress address, Func<IConnection, IConnectionHandler?> accept)
    {
        ArgumentNullException.ThrowIfNull(accept);
        IPEndPoint? endPoint = TryParse(address);
        if (endPoint is null)
        {
            try
            {
                endPoint = new IPEndPoint(Dns.GetHostAddresses(address.Host)[0], address.Port);
            }
            catch (SocketException e)
            {
                throw new IOException($"cannot listen on {address}: {e.Message}", e);
            }
        }

        var listener = new StreamListener(Loop, endPoint, _ => Accepted(accept, isWithinNode: false), Options.Socket);
        listener.AcceptFailed += error => Warn($"accepting on {address} failed: {error}");
        var bound = (IPEndPoint)listener.LocalEndPoint;
        return new Listener(
            [
                listener,
                ListenLocally(LocalName(bound), accept, shared: false),
                ListenLocally(SharedName(bound), accept, shared: true),
            ],
            address with
            {
                Port = bound.Port,
            }
        );
    }

    /// <summary>
    /// The name under which a process is found without TCP: by others of its node, or without an identity if it listens
    /// on loopback. It is in the abstract namespace (unix(7)): no file, gone with the process, and of this network
    /// namespace only.
    /// </summary>
    /// <param name="endPoint">Where it listens.</param>
    /// <returns>Null where messages go over TCP.</returns>
    internal UnixDomainSocketEndPoint? LocalName(IPEndPoint endPoint) =>
        Options.UnixSockets && (Guard.Own is not null || IPAddress.IsLoopback(endPoint.Address))
            ? new UnixDomainSocketEndPoint($"\0storage/{NodePart}{endPoint}")
            : null;

    /// <summary>As <see cref="LocalName"/>, for those who go on in shared memory. Whoever does not know it, or knows
    /// another version, does not find it and takes the other name.</summary>
    /// <param name="endPoint">Where it listens.</param>
    /// <returns>Null where messages do not go through shared memory.</returns>
    internal UnixDomainSocketEndPoint? SharedName(IPEndPoint endPoint) =>
        Options.SharedMemory && Loop.SupportsSharedMemory && LocalName(endPoint) is not null
            ? new UnixDomainSocketEndPoint($"\0storage/memory1/{NodePart}{endPoint}")
            : null;

    /// <summary>Starts to connect, the cheapest way there is.</summary>
    internal IByteStream Dial(NodeAddress address, IPEndPoint endPoint, TcpConnection handler, out bool isWithinNode)
    {
        isWithinNode = false;
        if (Guard.Own is null)
        {
            return Options.Layer?.Connect(Nearest, handler) ?? Nearest(handler);
        }

        StreamSocket? local = DialLocally(endPoint, handler, handler.MayShareMemory);
        isWithinNode = local is not null;
        return local ?? Guard.LayerTo(address)?.Connect(OverTcp, handler) ?? OverTcp(handler);

        StreamSocket Nearest(IStreamHandler owner) =>
            DialLocally(endPoint, owner, handler.MayShareMemory) ?? OverTcp(owner);

        StreamSocket OverTcp(IStreamHandler owner) => StreamSocket.Connect(Loop, endPoint, owner, Options.Socket);
    }

    // Who uses another identity on this machine does not find the name, and is taken for what its certificate says.
    private string NodePart => Guard.Own is { } own ? (Options.Neighbours?.SocketPart ?? own.Key[..16]) + "/" : "";

    private StreamSocket? DialLocally(IPEndPoint endPoint, IStreamHandler handler, bool mayShareMemory) =>
        (
            mayShareMemory && SharedName(endPoint) is { } shared
                ? StreamSocket.TryConnectShared(Loop, shared, handler, Options.Socket)
                : null
        ) ?? (LocalName(endPoint) is { } local ? StreamSocket.TryConnect(Loop, local, handler, Options.Socket) : null);

    private IStreamHandler Accepted(Func<IConnection, IConnectionHandler?> accept, bool isWithinNode)
    {
        var connection = new TcpConnection(this, accept, isWithinNode);
        return Options.Layer?.Accept(connection) ?? connection;
    }

    internal void Warn(string message) => Warning?.Invoke(message);

    internal void TellRefused(string why, IdentityFault fault = IdentityFault.None)
    {
        Refused?.Invoke(why);
        if (fault != IdentityFault.None)
        {
            Disowned?.Invoke(fault, why);
        }
    }

    internal void TellCallerRefused(string who, NodeAddress from, string why) =>
        CallerRefused?.Invoke(who, from.Host ?? "", why);

    internal void TellForeign(PeerIdentity peer, Guid fsid) => Foreign?.Invoke(peer, fsid);

    private StreamListener? ListenLocally(
        UnixDomainSocketEndPoint? name,
        Func<IConnection, IConnectionHandler?> accept,
        bool shared
    )
    {
        if (name is null)
        {
            return null;
        }

        try
        {
            bool isWithinNode = Guard.Own is not null;
            return new StreamListener(Loop, name, _ => Accepted(accept, isWithinNode), Options.Socket, shared);
        }
        catch (IoException e)
        {
            // Somebody else has the name, which anybody may take. Whoever finds him there and does not trust him comes
            // by TCP.
            Warn($"cannot listen on the Unix socket {name}, so that connections come another way: {e.Message}");
            return null;
        }
    }

    private static IPEndPoint? TryParse(NodeAddress address)
    {
        if (IPAddress.TryParse(address.Host, out IPAddress? ip))
        {
            return new IPEndPoint(ip, address.Port);
        }

        return address.Host switch
        {
            "localhost" => new IPEndPoint(IPAddress.Loopback, address.Port),
            "*" or "" or null => new IPEndPoint(IPAddress.Any, address.Port),
            _ => null,
        };
    }

    /// <summary>Looks a name up off the loop; the outcome comes back as posted work.</summary>
    private void Resolve(NodeAddress address, TcpConnection connection) =>
        Dns.GetHostAddressesAsync(address.Host)
            .ContinueWith(
                lookup =>
                    Loop.Post(
                        _ =>
                        {
                            if (lookup.IsCompletedSuccessfully && lookup.Result.Length > 0)
                            {
                                connection.Dial(new IPEndPoint(lookup.Result[0], address.Port));
                            }
                            else
                            {
                                Warn(
                                    $"cannot resolve {address.Host}: "
                                        + $"{lookup.Exception?.GetBaseException().Message ?? "no address"}"
                                );
                                connection.Abandon(CloseReason.Unreachable);
                            }
                        },
                        null
                    ),
                CancellationToken.None,
                TaskContinuationOptions.ExecuteSynchronously,
                TaskScheduler.Default
            );

    private sealed class Listener(StreamListener?[] listeners, NodeAddress address) : IListener
    {
        public NodeAddress Address => address;

        public void Dispose()
        {
            foreach (StreamListener? listener in listeners)
            {
                listener?.Dispose();
            }
        }
    }
}
