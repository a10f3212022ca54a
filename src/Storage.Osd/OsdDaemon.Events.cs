using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

// What one duty's events mean for the others.
public sealed partial class OsdDaemon : IMonitorEvents, IMapEvents, IPeerEvents
{
    void IMonitorEvents.OnMonitorOpened()
    {
        _boot.Try();
        _reports.SendSoon();
    }

    void IMonitorEvents.OnMonitorMessage(IConnection connection, in Message message) =>
        _messages.Handle(connection, in message, null);

    void IMapEvents.OnMap(ClusterMap? before, bool wasUp)
    {
        _clients.Watches.EndAll();
        _peers.FollowMap(_boot.IsProving);
        _state.ApplySettings();
        _work.ApplySettings();
        _slots.ApplySettings();
        _storeSettings.Apply();
        _memory.OnMap();
        _mover.Start();
        if (IsUp)
        {
            _lossCheck.OnUp();
            _groups.BeginOwn(_host, wasUp ? before : null);
            foreach (PlacementGroup group in _groups.Snapshot())
            {
                group.ApplyMap();
            }
        }
        else if (!_state.IsStopping)
        {
            _boot.OnDown(wasUp);
        }

        _inbox.ReleaseHeld();
        _clients.ReleaseHeld();
    }

    void IPeerEvents.OnPeerOpened(OsdId osd)
    {
        foreach (PlacementGroup group in _groups.Snapshot())
        {
            group.OnPeerConnected(osd);
        }
    }

    void IPeerEvents.OnPeerMessage(Peer peer, IConnection connection, in Message message) =>
        _messages.Handle(connection, in message, peer);

    private IConnectionHandler? Accept(IConnection connection)
    {
        if (!IsRunning)
        {
            return null;
        }

        _accepted.Add(connection);
        return connection.Peer.Kind switch
        {
            EntityKind.Osd or EntityKind.Monitor => _inbound.Open(connection, _messages),
            EntityKind.Client => _clients.Open(connection),
            _ => null,
        };
    }

    private void OnTick()
    {
        if (!IsRunning)
        {
            return;
        }

        _tickTimer = _state.Loop.Schedule(s_tick, static state => ((OsdDaemon)state!).OnTick(), this);
        _peers.Tick(_boot.IsProving);
        if (_database.Tick())
        {
            _reports.SendSoon();
        }

        if (_space.Tick())
        {
            _reports.SendSoon();
            _peers.HeartbeatNow();
        }

        _disk.Tick();
        _boot.Tick();
        _monitor.Tick();
        _membership.EndIfStranger(_monitor.OpenFor);
        if (!IsRunning)
        {
            return;
        }

        if (IsUp)
        {
            foreach (PlacementGroup group in _groups.Snapshot())
            {
                group.Tick();
            }

            _scrubs.Tick();
            _storeScrubs.Tick();
            _lossCheck.Tick();
        }

        _tiers.Policy.Tick();
        _logs.Tick();
        _memory.Tick();
        _reports.Tick();
    }
}
