using System.Net;
using System.Net.Sockets;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Reactor.Sockets;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Nbd;

/// <summary>Settings of an <see cref="NbdServer"/>.</summary>
public sealed record NbdOptions
{
    /// <summary>Bytes that the requests of each connection may hold whatever the others do, so that small ones never
    /// wait for large ones. Default 256 KiB.</summary>
    public long OwnBytesPerConnection { get; init; } = 256 << 10;

    /// <summary>Bytes that requests of one connection may hold, read and write together, until the client has taken the
    /// answers; beyond it the client waits. At least one largest request, 32 MiB. Default 64 MiB.</summary>
    public long MaxBytesPerConnection { get; init; } = 64L << 20;

    /// <summary>Requests of one connection under way at once; beyond it the client waits. Default 1024.</summary>
    public int MaxRequestsPerConnection { get; init; } = 1024;

    /// <summary>Connections at once. One more takes the place of the oldest that is still shaking hands, or is closed.
    /// Default 1024.</summary>
    public int MaxConnections { get; init; } = 1024;

    /// <summary>The names of this machine. Clients on a Unix socket or on loopback match attachments by them.</summary>
    public IReadOnlyList<string> HostNames { get; init; } = [];

    /// <summary>Asks clients who they are; null, the default, gives everybody everything in plain text.</summary>
    public NbdGuard? Guard { get; init; }

    /// <summary>How long a client may take for the handshake. A long wait for the cluster does not count, because a
    /// hypervisor that loses the connection does not start its guest. Default 30 s.</summary>
    public TimeSpan HandshakeTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>How long a client may stand still in the middle of a request while others wait for the memory that it
    /// holds; moving less than 32 KiB a second counts as standing still then. While nobody waits, ten times as long is
    /// allowed. Default 30 s.</summary>
    public TimeSpan StallTimeout { get; init; } = TimeSpan.FromSeconds(30);
}

/// <summary>
/// Serves volumes over NBD: fixed newstyle handshake with GO, INFO and LIST, structured replies,
/// <c>base:allocation</c>. It listens on one loop. If the gateway has several, a connection moves to the loop of its
/// volume, where another instance serves it. A client that breaks the protocol loses its connection and nothing else.
/// </summary>
public sealed class NbdServer : IDisposable
{
    private readonly List<StreamListener> _listeners = [];
    internal static readonly StreamOptions Streams = new() { HighWatermark = 8 << 20 };
    private readonly ConnectionTable<NbdConnection> _connections;
    private readonly PerLoop<NbdServer> _loops;
    private readonly NbdServer? _first; // null on the loop that listens

    /// <summary>Starts to listen.</summary>
    /// <param name="loop">The loop that it and the volumes' client live on.</param>
    /// <param name="endPoint">IP address and port (0 picks one), or a Unix socket path.</param>
    /// <param name="volumes">What to export.</param>
    /// <param name="options">Settings.</param>
    /// <exception cref="IoException">The address cannot be had.</exception>
    public NbdServer(ReactorLoop loop, EndPoint endPoint, IVolumeProvider volumes, NbdOptions? options = null)
        : this(loop, volumes, options) => Listen(endPoint);

    private NbdServer(ReactorLoop loop, IVolumeProvider volumes, NbdOptions? options, NbdServer? first = null)
    {
        _first = first;
        _loops = first?._loops
            ?? new(this, other =>
                new(other.Thread.Loop, other.Core, Options! with { Guard = Options.Guard?.Copy() }, this)
            );
        Loop = loop;
        Volumes = volumes;
        Options = options ?? new NbdOptions();
        ArgumentOutOfRangeException.ThrowIfLessThan(
            Options.MaxBytesPerConnection,
            NbdProtocol.LongestPayload,
            nameof(options)
        );
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(Options.MaxRequestsPerConnection, nameof(options));
        ArgumentOutOfRangeException.ThrowIfNegative(Options.OwnBytesPerConnection, nameof(options));
        _connections = first?._connections.CreateFor(loop) ?? new(loop, Options.MaxConnections, Options.StallTimeout);
        Memory = volumes.Memory;
        volumes.ContainFailures((volume, failure) => ReportFailure($"volume {volume}", failure));
    }

    /// <summary>Told why a connection ended, when it was not in good order; on the connection's loop.</summary>
    public event Action<EndPoint?, string>? ConnectionFailed;

    /// <summary>Told of each connection that ends because its client broke the protocol; on any loop.</summary>
    public event Action<ProtocolViolation>? ProtocolViolated;

    /// <summary>Told of each client that is not let in: whom it claims to be, where it is, and why.</summary>
    public event Action<string, EndPoint?, string>? LoginRefused;

    /// <summary>Takes the connections that relay a client of a share; null while the gateway serves no
    /// shares.</summary>
    public IRelayedShares? Shares
    {
        get => _first is null ? field : _first.Shares;
        set;
    }

    /// <summary>Where it listens.</summary>
    public EndPoint LocalEndPoint => _listeners[0].LocalEndPoint;

    /// <summary>Connections at the moment.</summary>
    public int Connections => _connections.Count;

    /// <summary>Unexpected exceptions since the start, each of which ended a volume's connections or a
    /// handshake.</summary>
    public long Failures { get; private set; }

    internal ReactorLoop Loop { get; }

    internal ConnectionTable<NbdConnection> Table => _connections;

    internal RequestLatency Latency { get; } = new();

    internal IVolumeProvider Volumes { get; }

    internal NbdOptions Options { get; }

    internal RequestMemory Memory { get; }

    /// <summary>Adds the server's own figures to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        Latency.WriteTo(page.Histogram("storage_nbd_request_seconds", "From a request's arrival to its answer"));
        page.Gauge("storage_nbd_connections", "Clients").Add(Connections);
        page.Counter("storage_nbd_failures_total", "Exceptions that ended a volume's connections").Add(Failures);
    }

    /// <summary>Adds the figures of all loops to a page of metrics, which is to be added up afterwards.</summary>
    public Task WriteMetricsAsync(MetricPage page)
    {
        WriteMetrics(page);
        return _loops.VisitOthersAsync(other => other.WriteMetrics(page));
    }

    /// <summary>Listens at one more address.</summary>
    /// <param name="endPoint">As for the first; for a Unix socket's path, nothing must be there.</param>
    /// <exception cref="IoException">The address cannot be had.</exception>
    public void Listen(EndPoint endPoint) =>
        _listeners.Add(new StreamListener(Loop, endPoint, _ => Accept(endPoint is UnixDomainSocketEndPoint), Streams));

    /// <summary>Goes on with the sockets that an earlier program has given away.</summary>
    /// <param name="loop">The loop that it and the volumes' client live on.</param>
    /// <param name="given">The sockets.</param>
    /// <param name="volumes">What to export.</param>
    /// <param name="options">Settings.</param>
    /// <returns>The server, which opens its clients' volumes in the background: their requests wait
    /// meanwhile.</returns>
    public static NbdServer Continue(
        ReactorLoop loop,
        NbdHandOver given,
        IVolumeProvider volumes,
        NbdOptions? options = null
    )
    {
        var server = new NbdServer(loop, volumes, options);
        foreach (HandedListener listener in given.Listeners)
        {
            server._listeners.Add(
                StreamListener.Take(
                    loop,
                    listener.Descriptor,
                    listener.Path is null
                        ? new IPEndPoint(IPAddress.Any, 0) // the socket knows better
                        : new UnixDomainSocketEndPoint(listener.Path),
                    _ => server.Accept(listener.Path is not null),
                    Streams
                )
            );
        }

        foreach (HandedClient client in given.Clients)
        {
            server.ContinueAsync(client).Watch(failure => server.ReportFailure("taking over a client", failure));
        }

        return server;
    }

    /// <summary>Gives all sockets away. Requests that clients have sent are answered first; who does not take the
    /// answers in time is disconnected.</summary>
    /// <param name="patience">How long that may take.</param>
    /// <returns>The sockets; the server is disposed of.</returns>
    public async Task<NbdHandOver> HandOverAsync(TimeSpan patience)
    {
        var listeners = new List<HandedListener>();
        foreach (StreamListener listener in _listeners)
        {
            var given = new TaskCompletionSource<int>();
            listener.GiveAway(given.SetResult);
            listeners.Add(
                new HandedListener(
                    await given.Task,
                    listener.LocalEndPoint is UnixDomainSocketEndPoint path ? path.ToString() : null
                )
            );
        }

        // Who is shaking hands gets through with it.
        long began = Loop.TimeProvider.GetTimestamp();
        while (await IsAnyShakingHandsAsync() && Loop.TimeProvider.GetElapsedTime(began) < patience / 2)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(5), Loop.TimeProvider);
        }

        Task<HandedClient[][]> others = _loops.AskOthersAsync(other => other.HandClientsOverAsync(patience / 2));
        HandedClient[] own = await HandClientsOverAsync(patience / 2);
        HandedClient[] all = [.. own, .. (await others).SelectMany(clients => clients)];
        Dispose();
        return new NbdHandOver(listeners, all);
    }

    /// <summary>Stops listening and closes all connections; what they have under way ends in the background.</summary>
    public void Dispose()
    {
        CloseOwn();
        if (_first is null)
        {
            _loops.CloseOthers();
        }
        else
        {
            Options.Guard?.Dispose();
        }
    }

    /// <summary>The instance of another loop, on which this is called.</summary>
    internal NbdServer On(GatewayLoop loop) => _loops.On(loop);

    internal void Remove(NbdConnection connection, EndPoint? remote, string? problem)
    {
        _connections.Remove(connection);
        if (problem is not null)
        {
            Report(remote, problem);
        }
    }

    /// <summary>Tells of an unexpected exception that the server outlives.</summary>
    internal void ReportFailure(string what, Exception failure)
    {
        Failures++;
        Report(null, $"{what} has failed, and its clients are disconnected: {failure}");
    }

    internal void ReportViolation(string client, string reason) =>
        (_first ?? this).ProtocolViolated?.Invoke(new("NBD", client, reason));

    internal void ReportRefusal(string who, EndPoint? remote, string why) =>
        (_first ?? this).LoginRefused?.Invoke(who, remote, why);

    private void Report(EndPoint? remote, string problem) => (_first ?? this).ConnectionFailed?.Invoke(remote, problem);

    private void CloseOwn()
    {
        if (!_connections.IsClosed)
        {
            _listeners.ForEach(listener => listener.Dispose());
            _connections.Close(connection => connection.Close());
        }
    }

    // In the order in which a connection travels, so that it is seen in one of the three places.
    private async Task<bool> IsAnyShakingHandsAsync() =>
        HasHandshake()
        || _connections.Moving > 0
        || (await _loops.AskOthersAsync(other => Task.FromResult(other.HasHandshake()))).Contains(true);

    private bool HasHandshake() => _connections.ToArray().Any(connection => connection.IsShakingHands);

    private async Task<HandedClient[]> HandClientsOverAsync(TimeSpan patience)
    {
        Task<HandedClient?>[] clients = [.. _connections.ToArray().Select(connection => connection.HandOverAsync())];
        await Task.WhenAny(Task.WhenAll(clients), Task.Delay(patience, Loop.TimeProvider));
        CloseOwn();
        return [.. (await Task.WhenAll(clients)).OfType<HandedClient>()];
    }

    private async Task ContinueAsync(HandedClient client)
    {
        NbdConnection? connection = null;
        try
        {
            EndPoint? peer = StreamSocket.PeerOf(client.Descriptor);
            connection = new NbdConnection(this, isLocal: peer is null); // it was let in already
            _connections.Add(connection);
            var initiator = Initiator.At(peer ?? new LocalClient(0), Options.HostNames) with { Kind = ClientKinds.Nbd };
            VolumeSession session;
            try
            {
                session = await Volumes.OpenAsync(client.Export, initiator, default);
            }
            catch (OtherLoopException elsewhere)
            {
                using VolumeHome home = elsewhere.Home;
                GatewayLoop loop = await home.GetLoopAsync();
                await loop.Thread.InvokeAsync(() => On(loop).ContinueAsync(client));
                _connections.Remove(connection);
                return;
            }

            connection.Continue(client, session);
            StreamSocket.Take(Loop, client.Descriptor, client.Received, connection, Streams);
        }
        catch (Exception e)
            when (e is IOException or MalformedDataException or ObjectDisposedException or OperationCanceledException)
        {
            if (connection is not null)
            {
                _connections.Remove(connection);
            }

            StreamSocket.Drop(client.Descriptor);
            Report(null, $"{client.Export} could not be opened again: {e.Message}");
        }
    }

    private NbdConnection? Accept(bool isLocal) => _connections.TryAccept(() => new NbdConnection(this, isLocal));
}
