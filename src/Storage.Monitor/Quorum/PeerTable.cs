using Storage.Cluster;

namespace Storage.Monitor.Quorum;

/// <summary>The connections that this monitor dials to the other monitors.</summary>
internal sealed class PeerTable(MonitorContext context, MonitorRoster roster, Random random)
{
    private readonly SortedDictionary<ulong, MonitorPeer> _peers = [];
    private IPeerListener? _listener;

    /// <summary>All peers, ordered by id.</summary>
    public IEnumerable<MonitorPeer> All => _peers.Values;

    /// <summary>The peer that leads; null if this monitor leads, or no leader is known.</summary>
    public MonitorPeer? Leader => Find(context.Raft.Leader.Value);

    public MonitorPeer? Find(ulong id) => _peers.GetValueOrDefault(id);

    /// <summary>The address at which a monitor, which may be this one, answers now; null if it does not.</summary>
    public NodeAddress? FindReached(MonitorInfo monitor) =>
        monitor.Id == context.Id ? context.Options.ToldAddresses.GetValueOrDefault(monitor.Id, monitor.Address)
        : Find(monitor.Id) is { IsOpen: true } peer ? peer.Dialled
        : null;

    /// <summary>Dials all other monitors, and tells a listener what happens on these connections.</summary>
    public void Start(IPeerListener listener)
    {
        _listener = listener;
        Reconcile();
    }

    /// <summary>Dials monitors that are new or have a new address, and hangs up on those that have left.</summary>
    public void Reconcile()
    {
        foreach (MonitorInfo info in roster.Monitors)
        {
            if (
                info.Id != context.Id
                && (!_peers.TryGetValue(info.Id, out MonitorPeer? known) || known.Info.Address != info.Address)
            )
            {
                known?.Stop();
                var peer = new MonitorPeer(_listener!, info, context.Loop, context.Transport, random, context.Options);
                _peers[info.Id] = peer;
                peer.Start(prefersMap: known is not null);
            }
        }

        // A monitor that the map has dropped is needed until Raft has dropped it too.
        foreach (ulong gone in _peers.Keys.Where(id => !roster.IsMember(id)).ToArray())
        {
            _peers[gone].Stop();
            _peers.Remove(gone);
        }
    }

    public void Stop()
    {
        foreach (MonitorPeer peer in _peers.Values)
        {
            peer.Stop();
        }
    }
}
