using System.Net;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Reactor.Sockets;

namespace Storage.Nvme;

/// <summary>
/// Serves targets over NVMe/TCP, and the discovery subsystem at every address it listens at. It listens on the
/// gateway's loop. A host that breaks the protocol loses its own connections and nothing else. If the gateway has
/// several loops, a queue moves to that of its volume with its Connect, and another instance serves it there.
/// </summary>
public sealed class NvmeServer : IDisposable
{
    private static readonly StreamOptions s_streams = StreamOptions.Default;

    private readonly List<StreamListener> _listeners = [];
    private readonly ConnectionTable<NvmeConnection> _connections;
    private readonly PerLoop<NvmeServer> _loops;
    private readonly NvmeServer _first; // the one that listens

    /// <summary>Makes a server, which takes hosts from the first <see cref="Listen"/> on.</summary>
    /// <param name="loop">The gateway's loop, on which all members are called.</param>
    /// <param name="targets">What to export.</param>
    /// <param name="options">Settings.</param>
    public NvmeServer(ReactorLoop loop, ITargetProvider targets, NvmeOptions? options = null)
        : this(loop, targets, options, null) { }

    private NvmeServer(ReactorLoop loop, ITargetProvider targets, NvmeOptions? options, NvmeServer? first)
    {
        _first = first ?? this;
        _loops = first?._loops ?? new(this, other => new(other.Thread.Loop, targets.On(other), options, this));
        DhWorker = first?.DhWorker ?? new();
        Controllers = new ControllerTable(first?.Controllers);
        Loop = loop;
        Targets = targets;
        Options = options ?? new NvmeOptions();
        _connections = first?._connections.CreateFor(loop) ?? new(loop, Options.MaxConnections, Options.StallTimeout);
        Tls = new NvmeTls(loop, targets.Directory, s_streams);
        targets.ContainFailures((volume, failure) => ReportFailure($"volume {volume}", failure));
    }

    /// <summary>Told why a connection was refused or has ended, when it was not in good order.</summary>
    public event Action<EndPoint?, string>? ConnectionFailed;

    /// <summary>Told of each connection that ends because its client broke the protocol; on any loop.</summary>
    public event Action<ProtocolViolation>? ProtocolViolated;

    /// <summary>Told of each client that is not let in: whom it claims to be, where it is, and why.</summary>
    public event Action<string, EndPoint?, string>? LoginRefused;

    /// <summary>Connections at the moment.</summary>
    public int Connections => _connections.Count;

    /// <summary>Unexpected exceptions since the start, each of which has ended some connections.</summary>
    public long Failures { get; private set; }

    internal ReactorLoop Loop { get; }

    internal RequestLatency Latency { get; } = new();

    internal ITargetProvider Targets { get; }

    internal NvmeOptions Options { get; }

    internal NvmeTls Tls { get; }

    internal DhWorker DhWorker { get; }

    internal ControllerTable Controllers { get; }

    internal ConnectionTable<NvmeConnection> Table => _connections;

    internal DiscoveryGenerations Generations { get; } = new();

    /// <summary>Listens at one more address. Every address serves both discovery and I/O.</summary>
    /// <param name="endPoint">The address and port; port 0 picks one.</param>
    /// <returns>The address with the port that was picked.</returns>
    /// <exception cref="IoException">The address cannot be had now; the call may be repeated.</exception>
    public EndPoint Listen(EndPoint endPoint)
    {
        _listeners.Add(new StreamListener(Loop, endPoint, _ => Accept(), s_streams));
        return _listeners[^1].LocalEndPoint;
    }

    /// <summary>Adds the server's own figures to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        Latency.WriteTo(
            page.Histogram("storage_nvme_request_seconds", "From the start of a command to its completion")
        );
        page.Gauge("storage_nvme_connections", "Admin and I/O queues of hosts").Add(Connections);
        page.Gauge("storage_nvme_controllers", "Paths of hosts to subsystems").Add(Controllers.Count);
        page.Counter("storage_nvme_failures_total", "Exceptions that ended connections").Add(Failures);
    }

    /// <summary>Adds the figures of all loops to a page of metrics, which is to be added up afterwards.</summary>
    public Task WriteMetricsAsync(MetricPage page)
    {
        WriteMetrics(page);
        return _loops.VisitOthersAsync(other => other.WriteMetrics(page));
    }

    /// <summary>Stops listening and closes all connections; what they have under way ends in the background.</summary>
    public void Dispose()
    {
        if (!_connections.IsClosed)
        {
            Tls.Dispose();
            _listeners.ForEach(listener => listener.Dispose());
            _connections.Close(connection => connection.Close());
            if (_first == this)
            {
                _loops.CloseOthers();
            }
        }
    }

    /// <summary>The instance of another loop, on which this is called.</summary>
    internal NvmeServer On(GatewayLoop loop) => _loops.On(loop);

    internal void Remove(NvmeConnection connection) => _connections.Remove(connection);

    internal void ReportViolation(string client, string reason) =>
        _first.ProtocolViolated?.Invoke(new("NVMe/TCP", client, reason));

    internal void ReportRefusal(string who, EndPoint? remote, string why) =>
        _first.LoginRefused?.Invoke(who, remote, why);

    internal void Report(EndPoint? remote, string problem) => _first.ConnectionFailed?.Invoke(remote, problem);

    /// <summary>Tells of an unexpected exception that the server outlives.</summary>
    internal void ReportFailure(string what, Exception failure)
    {
        Failures++;
        Report(null, $"{what} has failed, and its hosts are disconnected: {failure}");
    }

    private NvmeConnection? Accept()
    {
        NvmeConnection? connection = _connections.TryAccept(() => new NvmeConnection(this));
        if (connection is null && !_connections.IsClosed)
        {
            Report(null, $"a host was turned away, because {Options.MaxConnections} connections are in use");
        }

        return connection;
    }
}
