using System.Net;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Reactor.Sockets;

namespace Storage.Iscsi;

/// <summary>
/// Serves targets over iSCSI (RFC 7143) at ErrorRecoveryLevel 0, with one connection for each session. It listens on
/// one loop. A host that breaks the protocol loses its connection and nothing else. If the gateway has several loops, a
/// connection moves to that of its volume at the end of the login, and another instance serves it there.
/// </summary>
public sealed class IscsiServer : IDisposable
{
    private readonly ReactorLoop _loop;
    private readonly List<StreamListener> _listeners = [];
    private readonly ConnectionTable<IscsiConnection> _connections;
    private readonly PerLoop<IscsiServer> _loops;
    private readonly IscsiServer _first; // the one that listens
    private long _unsolicitedBytes; // counted by the first for all

    /// <summary>Creates a server that does not listen yet.</summary>
    /// <param name="loop">The loop that it and the targets live on.</param>
    /// <param name="targets">What to serve.</param>
    /// <param name="options">Settings.</param>
    public IscsiServer(ReactorLoop loop, ITargetProvider targets, IscsiOptions? options = null)
        : this(loop, targets, options, null) { }

    private IscsiServer(ReactorLoop loop, ITargetProvider targets, IscsiOptions? options, IscsiServer? first)
    {
        _first = first ?? this;
        _loops = first?._loops ?? new(this, other => new(other.Thread.Loop, targets.On(other), options, this));
        (_loop, Targets, Options) = (loop, targets, options ?? new IscsiOptions());
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(Options.QueueDepth, nameof(options));
        ArgumentOutOfRangeException.ThrowIfNegative(Options.OwnBytesPerConnection, nameof(options));
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(Options.WatchPeriod, TimeSpan.Zero, nameof(options));
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(Options.SilenceTimeout, TimeSpan.Zero, nameof(options));
        _connections = first?._connections.CreateFor(loop) ?? new(loop, Options.MaxConnections, Options.WatchPeriod);
        Sessions = new SessionTable(Options, first?.Sessions);
        targets.ContainFailures((volume, failure) => ReportFailure($"volume {volume}", failure));
    }

    /// <summary>Told why a connection has ended, when that was not in good order; on its loop.</summary>
    public event Action<EndPoint?, string>? ConnectionFailed;

    /// <summary>Told of each connection that ends because its client broke the protocol; on any loop.</summary>
    public event Action<ProtocolViolation>? ProtocolViolated;

    /// <summary>Told of each client that is not let in: whom it claims to be, where it is, and why.</summary>
    public event Action<string, EndPoint?, string>? LoginRefused;

    /// <summary>The first address at which it listens.</summary>
    public EndPoint LocalEndPoint => _listeners[0].LocalEndPoint;

    /// <summary>Connections at the moment.</summary>
    public int Connections => _connections.Count;

    /// <summary>Unexpected exceptions since the start, each of which has ended a login or a volume's connections.
    /// </summary>
    public long Failures { get; private set; }

    /// <summary>Logins that were refused since the start.</summary>
    public long RefusedLogins { get; internal set; }

    internal IEventLoop Loop => _loop;

    internal ITargetProvider Targets { get; }

    internal RequestLatency Latency { get; } = new();

    internal IscsiOptions Options { get; }

    internal SessionTable Sessions { get; }

    /// <summary>The unsolicited data that waiting commands of all connections hold, in bytes.</summary>
    internal long UnsolicitedBytes => Volatile.Read(ref _first._unsolicitedBytes);

    internal ConnectionTable<IscsiConnection> Table => _connections;

    /// <summary>Listens at one more address.</summary>
    /// <param name="endPoint">The address; port 0 picks one.</param>
    /// <exception cref="IoException">The address cannot be had. The call may be repeated.</exception>
    public void Listen(IPEndPoint endPoint) =>
        _listeners.Add(new StreamListener(_loop, endPoint, _ => Accept(), StreamOptions.Default));

    /// <summary>Adds the server's own figures to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        Latency.WriteTo(
            page.Histogram("storage_iscsi_request_seconds", "From the arrival of a command's data to its answer")
        );
        page.Gauge("storage_iscsi_connections", "Connections of hosts").Add(Connections);
        page.Counter("storage_iscsi_refused_logins_total", "Logins that were refused").Add(RefusedLogins);
        page.Counter("storage_iscsi_failures_total", "Exceptions that ended connections").Add(Failures);
    }

    /// <summary>Adds the figures of all loops to a page of metrics, which is to be added up afterwards.</summary>
    public Task WriteMetricsAsync(MetricPage page)
    {
        WriteMetrics(page);
        return _loops.VisitOthersAsync(other => other.WriteMetrics(page));
    }

    /// <summary>Stops listening and closes all connections. Their commands end in the background.</summary>
    public void Dispose()
    {
        if (!_connections.IsClosed)
        {
            _listeners.ForEach(listener => listener.Dispose());
            _connections.Close(connection => connection.Close());
            if (_first == this)
            {
                _loops.CloseOthers();
            }
        }
    }

    /// <summary>The instance of another loop, on which this is called.</summary>
    internal IscsiServer On(GatewayLoop loop) => _loops.On(loop);

    internal void AddUnsolicited(long bytes)
    {
        if (bytes != 0)
        {
            Interlocked.Add(ref _first._unsolicitedBytes, bytes);
        }
    }

    internal void ReportViolation(string client, string reason) =>
        _first.ProtocolViolated?.Invoke(new("iSCSI", client, reason));

    internal void ReportRefusal(string who, EndPoint? remote, string why) =>
        _first.LoginRefused?.Invoke(who, remote, why);

    internal void Remove(IscsiConnection connection, EndPoint? remote, string? problem)
    {
        _connections.Remove(connection);
        if (problem is not null)
        {
            _first.ConnectionFailed?.Invoke(remote, problem);
        }
    }

    /// <summary>Tells of an unexpected exception that the server outlives.</summary>
    internal void ReportFailure(string what, Exception failure)
    {
        Failures++;
        _first.ConnectionFailed?.Invoke(null, $"{what} has failed, and its hosts are disconnected: {failure}");
    }

    private IscsiConnection? Accept() => _connections.TryAccept(() => new IscsiConnection(this));
}
