using System.Diagnostics.CodeAnalysis;
using System.Net;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Nfs;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Reactor.Sockets;

namespace Storage.Shares;

/// <summary>Settings of a <see cref="ShareServer"/>. Its callbacks are called on all loops.</summary>
/// <param name="Address">The address at which it listens on each share's port.</param>
/// <param name="Dial">Connects a relay to the gateway that holds a lock under a name, or throws an
/// <see cref="IOException"/>.</param>
public sealed record ShareServerOptions(
    IPAddress Address,
    Func<ShareLoop, string, RelayRequest, IStreamHandler, Task> Dial
)
{
    /// <summary>The name of this machine. Its own clients stay the same when another of its gateways gets their port.
    /// Null stands for the gateway's name.</summary>
    public string? Machine { get; init; }

    /// <summary>Is told the machine of a client whose connection ends or waits, and why.</summary>
    public Action<string, string> ConnectionFailed { get; init; } = static (_, _) => { };

    /// <summary>Is told of each connection that ends because its client broke the protocol.</summary>
    public Action<ProtocolViolation> ProtocolViolated { get; init; } = static _ => { };

    /// <summary>Takes lines for the gateway's log, about what has become of clients.</summary>
    public Action<string> Log { get; init; } = static _ => { };

    /// <inheritdoc cref="INfsHost.LookUpGroupsAsync"/>
    public Func<uint, Task<uint[]>> LookUpGroups { get; init; } = NoNameService;

    /// <summary>Is told the address of a client that is not admitted, and why.</summary>
    public Action<string, string> Refused { get; init; } = static (_, _) => { };

    internal static Task<uint[]> NoNameService(uint user) => throw new IOException("the gateway has none");
}

/// <summary>
/// Serves a cluster's shares at one gateway. NFS keeps sessions and grace for each server, and not for each export. So
/// each share is a server of its own, with its own port, and an <see cref="NfsFront"/> stands before all of them on a
/// common one. Every gateway listens at all these ports. Which gateway owns a share therefore never depends on which
/// one has an address. Used on the gateway's first loop.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "CloseAsync disposes of the loops, and needs a time limit.")]
public sealed class ShareServer : IRelayedShares
{
    // Stands for a share's UUID where the common port is meant.
    private static readonly Guid s_allShares = Guid.Empty;

    private readonly ShareLoop _first;
    private readonly PerLoop<ShareLoop> _loops;
    private readonly Dictionary<(Guid Share, int Port), StreamListener> _listeners = [];
    private readonly Queue<(Guid Share, int Port)> _unbound = new();
    private HashSet<(Guid Share, int Port)> _wanted = [];
    private HashSet<Guid> _served = [];
    private ClusterMap? _followed;
    private CommonPort? _common;

    /// <summary>Creates the server. It listens from the first <see cref="Follow"/> on.</summary>
    public ShareServer(GatewayLoop first, ShareServerOptions options)
    {
        Options = options;
        Problems = new ShareProblems(first.Core.Store.Time, first.Core.Options.Warn);
        _first = new ShareLoop(this, first, null);
        _loops = new(_first, loop => new ShareLoop(this, loop, _first));
    }

    /// <summary>The ports that it wants, but could not have at its last try.</summary>
    public IEnumerable<int> ClosedPorts => _unbound.Select(one => one.Port);

    internal ShareServerOptions Options { get; }

    internal ShareProblems Problems { get; }

    internal StateMemory Memory { get; } = new();

    /// <summary>Follows the map, and tries the ports again that it does not have. To be called a few times a second.
    /// </summary>
    /// <param name="map">The newest map.</param>
    /// <param name="hasNeighbour">Another gateway runs on this machine. A port that is taken is no problem then, and
    /// this gateway gets it when the other one ends.</param>
    /// <returns>What is wrong with shares, as <see cref="ShareProblems.Summarize"/> says it.</returns>
    public (string Damaged, string Unserved) Follow(ClusterMap map, bool hasNeighbour)
    {
        if (!ReferenceEquals(map, _followed))
        {
            _followed = map;
            HashSet<(Guid Share, int Port)> wanted =
            [
                .. ShareRecord.AllOf(map).Select(record => (record.Volume, record.Port)),
            ];
            if (wanted.Count > 0 && ShareRecord.CommonPortOf(map) is { } common)
            {
                wanted.Add((s_allShares, common));
            }

            _served = [.. wanted.Select(one => one.Share)];
            CloseListeners(one => !wanted.Contains(one));
            wanted.Intersect(_wanted).Except(_listeners.Keys).ToList().ForEach(_unbound.Enqueue);
            wanted.Except(_wanted).ToList().ForEach(one => TryListen(one, hasNeighbour));
            _wanted = wanted;
            _first.FollowAsync(map).Watch();
            _loops.TellOthers(other => other.FollowAsync(map).Watch());
        }

        // A neighbour usually has all ports, so one failure stands for the others until the next call.
        for (int left = _unbound.Count; left > 0; left--)
        {
            if (!TryListen(_unbound.Dequeue(), hasNeighbour) && hasNeighbour)
            {
                break;
            }
        }

        return Problems.Summarize(_served.Contains);
    }

    /// <summary>Whether it listens at a port, for one share or for all.</summary>
    public bool ListensAt(int port) => _listeners.Keys.Any(one => one.Port == port);

    /// <inheritdoc/>
    public async ValueTask<Func<IStreamHandler?>> AdmitAsync(GatewayLoop? loop, RelayRequest request, Principal relay)
    {
        ShareLoop here = loop is null ? _first : On(loop);
        Func<Access> access = await ShareVolume.WatchAccessAsync(here.Core, request.Share, relay);
        return () => here.Table.TryAccept(() => new ShareConnection(here, request.Share, Judge));

        RelayRequest? Judge(IPAddress? _) =>
            access() is not Access.None and var allowed
            && ShareRecord.Find(here.Core.Store.Client.Map!, request.Share) is not null
                ? request with
                {
                    IsReadOnly = request.IsReadOnly || allowed != Access.All,
                }
                : null;
    }

    /// <summary>Stops listening, gives all shares up, and ends all connections.</summary>
    /// <param name="patience">For how long it waits for last answers and checkpoints.</param>
    public async Task CloseAsync(TimeSpan patience)
    {
        CloseListeners(_ => true);
        Task stopped = Task.WhenAll(_first.StopAsync(), _loops.AskOthersAsync(other => other.StopAsync()));
        await Task.WhenAny(stopped, Task.Delay(patience, _first.Loop.TimeProvider));
        _common?.Dispose();
        _first.Dispose();
        _loops.CloseOthers();
    }

    /// <summary>Adds the figures of all loops to a page of metrics, which is to be added up afterwards.</summary>
    public Task WriteMetricsAsync(MetricPage page)
    {
        page.Counter("storage_nfs_failures_total", "Exceptions that ended a share's connections")
            .Add(Problems.Failures);
        page.Gauge("storage_nfs_state_bytes", "Memory for opens, locks, kept replies and entered snapshots")
            .Add(Memory.Bytes);
        _common?.WriteMetrics(page);
        _first.WriteMetrics(page);
        return _loops.VisitOthersAsync(other => other.WriteMetrics(page));
    }

    internal ShareLoop On(GatewayLoop loop) => _loops.On(loop);

    /// <summary>Names a client's machine. Each node has the same loopback addresses, but its clients are not those of
    /// the others.</summary>
    internal string HostOf(IPAddress client) =>
        (client.IsIPv4MappedToIPv6 ? client.MapToIPv4() : client) is var address && IPAddress.IsLoopback(address)
            ? $"{address} at {Nfs4Client.HashOf(Options.Machine ?? _first.Core.Options.Name):x}"
            : $"{address}";

    private void CloseListeners(Func<(Guid Share, int Port), bool> which)
    {
        _unbound.Clear();
        foreach ((Guid Share, int Port) one in _listeners.Keys.Where(which).ToList())
        {
            _listeners[one].Dispose();
            _listeners.Remove(one);
        }
    }

    private bool TryListen((Guid Share, int Port) one, bool hasNeighbour)
    {
        try
        {
            _listeners.Add(
                one,
                new StreamListener(_first.Loop, new IPEndPoint(Options.Address, one.Port), _ => Accept(one.Share))
            );
            Problems.NotePort(one.Share, null);
            return true;
        }
        catch (IOException e)
        {
            string advice =
                one.Share == s_allShares
                    ? $"; end the other NFS server, or run 'storage config set global {KnownSettings.SharePort.Name} 0'"
                    : "";
            Problems.NotePort(one.Share, hasNeighbour ? null : $"port {one.Port} cannot be had: {e.Message}{advice}");
            _unbound.Enqueue(one);
            return false;
        }
    }

    private IStreamHandler? Accept(Guid share) =>
        share == s_allShares
            ? (_common ??= new CommonPort(_first)).Accept()
            : _first.Table.TryAccept(() =>
                new ShareConnection(_first, share, address =>
                    address is null
                        ? null
                        : RelayRequest.ByRules(_first.Core.Store.Client.Map!, share, address, HostOf(address))
                )
            );
}
