using System.Net;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.MappedVolumes.Shares;

/// <summary>
/// Stands for one share's server at a port of 127.0.0.1, and carries each connection to a gateway. When that gateway
/// dies or falls silent, the relay ends the connection. The kernel then connects again and repeats its calls, which go
/// to another gateway. Used on one loop.
/// </summary>
internal sealed class ShareRelay : IDisposable
{
    /// <summary>The kernel's NFS client connects from a port below this one.</summary>
    public const int FirstPublicPort = 1024;

    private const int MostClients = 64;
    private static readonly TimeSpan s_betweenRounds = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_suspected = TimeSpan.FromSeconds(60);

    private readonly ReactorLoop _loop;
    private readonly IShareGateways _gateways;
    private readonly Action<string?> _troubleChanged;
    private readonly StreamListener _listener;
    private readonly List<Connection> _clients = [];
    private readonly Dictionary<string, TimeSpan> _failedAt = []; // by the gateways' names
    private string? _trouble;

    /// <summary>Starts to accept clients.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="port">From <see cref="Listen"/>. The relay takes its descriptor over.</param>
    /// <param name="gateways">Where the clients go.</param>
    /// <param name="troubleChanged">Told why clients wait, and null when a gateway has accepted one again.</param>
    public ShareRelay(ReactorLoop loop, Socket port, IShareGateways gateways, Action<string?> troubleChanged)
    {
        (_loop, _gateways, _troubleChanged) = (loop, gateways, troubleChanged);
        _listener = StreamListener.Take(loop, (int)port.Handle, port.LocalEndPoint!, _ => new Connection(this));
        port.SafeHandle.SetHandleAsInvalid();
    }

    public EndPoint LocalEndPoint => _listener.LocalEndPoint;

    /// <summary>Clients are admitted from source ports below this one.</summary>
    public int AdmitsBelow { get; init; } = FirstPublicPort;

    /// <summary>The only user whose sockets are admitted. The relay's clients are root on the share.</summary>
    public uint AdmitsUser { get; init; }

    /// <summary>A gateway that has sent nothing for so long is probed. It has twice as long to answer.</summary>
    public TimeSpan Quiet { get; init; } = TimeSpan.FromSeconds(1.5);

    public void Dispose()
    {
        _listener.Dispose();
        _clients.ToList().ForEach(client => client.Close());
    }

    /// <summary>Takes a port of 127.0.0.1. Clients that connect wait until a relay has it.</summary>
    /// <exception cref="MapException">Somebody else has the port.</exception>
    public static Socket Listen(int port)
    {
        var address = new IPEndPoint(IPAddress.Loopback, port);
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { Blocking = false };
        try
        {
            socket.Bind(address);
            socket.Listen();
            return socket;
        }
        catch (SocketException e)
        {
            socket.Dispose();
            throw new MapException(
                MapProblem.Conflict,
                SocketOwner.OfListener(address) is { } user
                    ? $"a program of user {user} has taken the relay's port {port}, and may get the mount's calls: "
                        + $"end it ('ss -ltnp sport = {port}' names it)"
                    : $"the relay cannot listen at port {port}: {e.Message}"
            );
        }
    }

    // A low port proves nothing, since a setting or a capability opens those to others. It only keeps out what root's
    // programs forward for other people.
    private bool Admits(EndPoint? client) =>
        client is IPEndPoint peer
        && IPAddress.IsLoopback(peer.Address)
        && peer.Port < AdmitsBelow
        && SocketOwner.OfConnection(peer, (IPEndPoint)LocalEndPoint) == AdmitsUser;

    private void Tell(string? trouble)
    {
        if (trouble != _trouble)
        {
            _troubleChanged(_trouble = trouble);
        }
    }

    // The map and the lock name a lost gateway for some more seconds, and each try of a silent one costs three.
    private TimeSpan LastFailureOf(GatewayRecord gateway) =>
        _failedAt.TryGetValue(gateway.Name, out TimeSpan at) && _loop.Now - at < s_suspected ? at : TimeSpan.MinValue;

    /// <summary>Handles the stream of one client.</summary>
    private sealed class Connection(ShareRelay owner) : IStreamHandler
    {
        private IByteStream _client = null!;
        private GatewayLeg? _leg;
        private bool _isClosed;

        public void OnConnected(IByteStream stream)
        {
            _client = stream;
            if (!owner.Admits(stream.RemoteEndPoint))
            {
                Close();
                return;
            }

            // A stream that waits is not read, so the end of one that the kernel has given up goes unnoticed.
            if (owner._clients.Count >= MostClients)
            {
                owner._clients.Find(other => other._leg?.Server is null && !other._isClosed)?.Close();
            }

            owner._clients.Add(this);
            stream.PauseReceiving();
            CarryAsync().Watch();
        }

        public int OnReceived(IByteStream stream, BufferSegment data)
        {
            if (_leg is not null)
            {
                return _leg.OnClientReceived(data);
            }

            stream.PauseReceiving();
            return 0;
        }

        public void OnPayload(IByteStream stream, BufferSegment payload) { }

        public void OnWritable(IByteStream stream) => _leg?.Relay.OnClientWritable();

        public void OnClosed(IByteStream stream, IoError error)
        {
            _isClosed = true;
            _leg?.Relay.Close();
            owner._clients.Remove(this);
        }

        public void Close()
        {
            _isClosed = true;
            _client.Close();
        }

        // Linux waits for seconds after a second disconnect, so the client stays until its bytes have gone somewhere.
        private async Task CarryAsync()
        {
            while (!_isClosed)
            {
                if (await TryDialAsync() is var (gateway, leg))
                {
                    await WatchAsync(gateway, leg);
                    if (leg.HasCarried)
                    {
                        Close();
                    }
                }

                _leg = null;
                await Task.Delay(s_betweenRounds, owner._loop.TimeProvider);
            }
        }

        private async Task<(GatewayRecord Gateway, GatewayLeg Leg)?> TryDialAsync()
        {
            List<string> reasons = [];
            foreach (GatewayRecord gateway in (await owner._gateways.ListAsync()).OrderBy(owner.LastFailureOf).ToList())
            {
                if (_isClosed)
                {
                    return null;
                }

                try
                {
                    await owner._gateways.ConnectAsync(gateway, _leg = new GatewayLeg(_client));
                    owner._failedAt.Remove(gateway.Name);
                    owner.Tell(null);
                    return (gateway, _leg);
                }
                catch (IOException e)
                {
                    owner._failedAt[gateway.Name] = owner._loop.Now;
                    reasons.Add($"{gateway.Name}: {e.Message}");
                }
            }

            reasons.Sort(StringComparer.Ordinal);
            owner.Tell(
                reasons.Count == 0
                    ? "the cluster has no block gateway"
                    : $"no gateway takes the share ({string.Join("; ", reasons)})"
            );
            return null;
        }

        // Returns when the gateway's stream has ended, or was given up.
        private async Task WatchAsync(GatewayRecord gateway, GatewayLeg leg)
        {
            IByteStream server = leg.Server!;
            TimeSpan heardAt = owner._loop.Now;
            for (long heard = server.BytesReceived; !leg.HasEnded && !_isClosed; heard = server.BytesReceived)
            {
                if (owner._loop.Now - heardAt < owner.Quiet)
                {
                    await Task.Delay(owner.Quiet / 3, owner._loop.TimeProvider);
                    heardAt = server.BytesReceived == heard ? heardAt : owner._loop.Now;
                }
                else if (await IsThereAsync(server) || server.BytesReceived != heard)
                {
                    heardAt = owner._loop.Now;
                }
                else
                {
                    owner._failedAt[gateway.Name] = owner._loop.Now;
                    owner.Tell($"gateway {gateway.Name} does not answer");
                    break;
                }
            }

            leg.Relay.Close();
        }

        private async Task<bool> IsThereAsync(IByteStream server)
        {
            try
            {
                return server.RemoteEndPoint is { } address
                    && await GatewayProbe.AnswersAsync(owner._loop, address, 2 * owner.Quiet);
            }
            catch (IOException)
            {
                return false; // not even a socket can be had, which the next dial reports
            }
        }
    }

    /// <summary>Handles the stream to one gateway.</summary>
    private sealed class GatewayLeg(IByteStream client) : IStreamHandler
    {
        public StreamRelay Relay { get; } = new(client);

        /// <summary>Null until the gateway has accepted the client.</summary>
        public IByteStream? Server { get; private set; }

        /// <summary>Bytes have passed, so the client has to repeat its calls on a new connection.</summary>
        public bool HasCarried { get; private set; }

        public bool HasEnded { get; private set; }

        public int OnClientReceived(BufferSegment data)
        {
            if (HasEnded)
            {
                client.PauseReceiving();
                return 0;
            }

            HasCarried |= Server is not null;
            return Relay.OnClientReceived(data);
        }

        public void OnConnected(IByteStream stream) => Relay.OnConnected(Server = stream);

        public int OnReceived(IByteStream stream, BufferSegment data)
        {
            HasCarried = true;
            return Relay.OnReceived(stream, data);
        }

        public void OnPayload(IByteStream stream, BufferSegment payload) { }

        public void OnWritable(IByteStream stream) => Relay.OnWritable(stream);

        public void OnClosed(IByteStream stream, IoError error)
        {
            HasEnded = true;
            if (HasCarried)
            {
                Relay.OnClosed(stream, error);
            }
        }
    }
}
