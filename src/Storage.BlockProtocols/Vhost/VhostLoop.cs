using Microsoft.Win32.SafeHandles;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Metrics;

namespace Storage.Vhost;

/// <summary>The connections of a <see cref="VhostServer"/> whose volumes are at home on one loop.</summary>
internal sealed class VhostLoop(ReactorLoop loop, GatewayCore core, VhostOptions options) : IDisposable
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(5);

    private readonly HashSet<VhostConnection> _connections = [];
    private bool _isClosed;

    public ReactorLoop Loop => loop;

    public GatewayCore Core => core;

    public VhostOptions Options => options;

    public RequestLatency Latency { get; } = new();

    public long BrokenRings { get; set; }

    public long Failures { get; set; }

    /// <summary>Takes a socket over, and serves it until it ends.</summary>
    public async Task ServeAsync(VhostExport export, SafeFileHandle socket, Action<VhostConnection> began)
    {
        using var connection = new VhostConnection(this, export, socket);
        if (!_isClosed)
        {
            began(connection);
            _connections.Add(connection);
            await connection.RunAsync();
            _connections.Remove(connection);
        }
    }

    /// <summary>Waits until all connections have answered what they have taken; false if time is up.</summary>
    public async Task<bool> DrainAsync(TimeSpan patience)
    {
        for (TimeSpan end = loop.Now + patience; loop.Now < end; await Task.Delay(s_poll, loop.TimeProvider))
        {
            if (_connections.Count(connection => connection.TryDrain()) == _connections.Count)
            {
                return true;
            }
        }

        return false;
    }

    public void WriteMetrics(MetricPage page)
    {
        Latency.WriteTo(page.Histogram("storage_vhost_request_seconds", "From a request's start to its answer"));
        page.Gauge("storage_vhost_connections", "Disks of guests").Add(_connections.Count);
        page.Gauge("storage_vhost_unserved_connections", "Disks whose volume is refused, fenced or full")
            .Add(_connections.Count(connection => connection.Problem is not null));
        page.Counter("storage_vhost_broken_rings_total", "Queues whose guests broke virtio's rules").Add(BrokenRings);
        page.Counter("storage_vhost_failures_total", "Exceptions that ended a connection").Add(Failures);
    }

    public void Dispose()
    {
        _isClosed = true;
        _connections.ToList().ForEach(connection => connection.Dispose());
    }
}
