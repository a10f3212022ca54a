using System.Net;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Nfs;
using Storage.Reactor.Metrics;

namespace Storage.Daemons.Gateways;

/// <summary>Sees to it that a portmapper names the gateway's port for NFS: its own, or the machine's rpcbind if that
/// has the portmapper's port. Lives on the gateway's first loop, and uses the sockets on the thread pool.</summary>
/// <param name="at">Where its own portmapper listens.</param>
/// <param name="rpcbind">The Unix socket of rpcbind.</param>
/// <param name="time">The clock.</param>
/// <param name="warn">Takes each new problem, on any thread.</param>
/// <param name="warnOfClient">Takes problems that clients may cause at any rate, on any thread.</param>
internal sealed class PortmapKeeper(
    IPEndPoint at,
    string rpcbind,
    TimeProvider time,
    Action<string> warn,
    Action<string> warnOfClient
) : IAsyncDisposable
{
    /// <summary>How often it tries again. An rpcbind that has restarted may have forgotten the entries.</summary>
    public static readonly TimeSpan BetweenTries = TimeSpan.FromSeconds(10);

    private Task<PortmapState> _step = Task.FromResult(PortmapState.Off);
    private PortmapState _state;
    private int? _port;
    private long _triedAt;

    // Only one step at a time uses these.
    private PortmapListener? _own;
    private RpcbindEntries? _entries;
    private string? _problem;

    /// <summary>Has a port named from now on. To be called a few times a second.</summary>
    /// <param name="port">The port at which the gateway serves NFS and MOUNT; null to name none.</param>
    /// <returns>Null while it is not known yet what comes of that.</returns>
    public PortmapState? Follow(int? port)
    {
        if (!_step.IsCompleted)
        {
            return null;
        }

        _state = _step.GetAwaiter().GetResult();
        bool isNew = port != _port;
        if (
            isNew
            || (_state is PortmapState.Rpcbind or PortmapState.Failed && time.GetElapsedTime(_triedAt) >= BetweenTries)
        )
        {
            (_port, _triedAt) = (port, time.GetTimestamp());
            _step = Task.Run(() => StepAsync(port, isNew));
            return null;
        }

        return _state;
    }

    public void WriteMetrics(MetricPage page) =>
        page.Gauge("storage_nfs_portmapper", "Who names the port of NFS to its clients, or that nobody can")
            .Add(_state == PortmapState.Own ? 1 : 0, ("state", "own"))
            .Add(_state == PortmapState.Rpcbind ? 1 : 0, ("state", "rpcbind"))
            .Add(_state == PortmapState.Failed ? 1 : 0, ("state", "failed"));

    public async ValueTask DisposeAsync()
    {
        await _step;
        await (_step = Task.Run(() => StepAsync(null, isNew: true)));
    }

    private async Task<PortmapState> StepAsync(int? port, bool isNew)
    {
        if (isNew)
        {
            await WithdrawAsync();
        }

        if (port is null)
        {
            return PortmapState.Off;
        }

        // The own port comes first: a gateway in another network namespace sees rpcbind's socket too.
        string obstacle;
        try
        {
            _own = new PortmapListener(at, new Portmapper(port.Value), warnOfClient);
            return PortmapState.Own;
        }
        catch (SocketException e)
        {
            obstacle =
                e.SocketErrorCode == SocketError.AccessDenied
                    ? $"port {at.Port} needs the capability CAP_NET_BIND_SERVICE, which "
                        + "only systemd gives the gateway of a node, at 'systemctl restart storage-nbd'"
                    : $"port {at.Port} cannot be had ({e.Message}; 'ss -lntup' names its holder)";
        }

        try
        {
            if (await (_entries ??= new RpcbindEntries(rpcbind, at.Address, port.Value)).TryAddAsync())
            {
                _problem = null;
                return PortmapState.Rpcbind;
            }

            obstacle = "rpcbind names another server for NFS or MOUNT, which 'rpcinfo -p' shows";
        }
        catch (IOException e)
        {
            obstacle += $", and {e.Message}";
        }

        if (_problem != obstacle)
        {
            _problem = obstacle;
            warn(
                $"clients of NFS 3 have to name port {port}, because there is no portmapper for it: {obstacle}. If "
                    + $"none needs one, set {KnownSettings.SharePortmapper.Name} to off"
            );
        }

        return PortmapState.Failed;
    }

    private async Task WithdrawAsync()
    {
        if (_own is not null)
        {
            await _own.DisposeAsync();
        }

        try
        {
            await (_entries?.RemoveAsync() ?? Task.CompletedTask);
        }
        catch (IOException e)
        {
            warn($"rpcbind may still name this gateway's former port for NFS: {e.Message}");
        }

        (_own, _entries, _problem) = (null, null, null);
    }
}

/// <summary>Who names a gateway's port for NFS.</summary>
internal enum PortmapState
{
    /// <summary>Nobody is meant to.</summary>
    Off,

    /// <summary>Its own portmapper.</summary>
    Own,

    /// <summary>The machine's rpcbind.</summary>
    Rpcbind,

    /// <summary>Nobody can.</summary>
    Failed,
}
