using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Links;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Which other OSDs this one is connected to, and which of them it watches. Requests go out on the connections
/// that this OSD made, answers go back on those that the requesters made (<see cref="InboundPeers"/>); whatever a
/// broken connection took with it is asked again by whoever asked.</summary>
internal sealed class PeerTable(
    OsdState state,
    ITransport transport,
    HostedGroups groups,
    MonitorLink monitor,
    DiskSpace space,
    ProvenDeaths deaths,
    ClusterRoutes routes,
    IPeerEvents events
)
{
    private const int NextInRing = 2;

    private readonly OsdTable<Peer> _peers = new();
    private readonly LinkWatch _links = new(state.Loop, transport);
    private TimeSpan _heartbeatAt;

    /// <summary>Sends a request to an OSD that is up; it is lost if no connection is open.</summary>
    public void Send(OsdId osd, MessageType type, ReadOnlySpan<byte> body, ReadOnlySpan<BufferSegment> data) =>
        Find(osd)?.Send(type, body, data);

    /// <summary>The OSD begins.</summary>
    public void Start() => _heartbeatAt = state.Now;

    /// <summary>Leaves whom the newest map no longer shows, and connects to those it needs.</summary>
    /// <param name="isProving">Whether this OSD is down and has to find out whether others hear it.</param>
    public void FollowMap(bool isProving)
    {
        ClusterMap map = state.Map!;
        foreach (Peer peer in _peers.Values.ToArray())
        {
            if (!peer.IsIn(map))
            {
                _peers.Remove(peer.Osd);
                peer.Retire();
            }
        }

        if (!state.IsUp && !isProving)
        {
            return;
        }

        // While it is not up its groups do not act; a few peers tell whether they could.
        if (state.IsUp)
        {
            foreach (PlacementGroup group in groups.All)
            {
                foreach (OsdId osd in group.Up)
                {
                    Find(osd);
                }

                foreach (OsdId osd in group.Acting)
                {
                    Find(osd);
                }
            }
        }

        // A few more, so that every OSD is watched even without PGs.
        int extra = 0;
        for (int step = 1; step < map.MaxOsd && extra < NextInRing; step++)
        {
            var osd = new OsdId((state.Id.Value + step) % map.MaxOsd);
            extra += Find(osd) is not null ? 1 : 0;
        }

        ChooseWatched(map);
    }

    /// <summary>Pings peers when that is due.</summary>
    /// <param name="isProving">See <see cref="FollowMap"/>.</param>
    public void Tick(bool isProving)
    {
        if (_links.Tick(state.Map, EntityKind.Osd, (ulong)state.Id.Value))
        {
            monitor.Send(MessageType.LinkReport, new LinkReport("", _links.Bad).Encode());
        }

        TimeSpan now = state.Now,
            since = now - _heartbeatAt;
        if (since >= state.Options.HeartbeatInterval && (state.IsUp || isProving))
        {
            _heartbeatAt = now;
            // Who was stopped himself must not take his own absence for others' silence.
            Heartbeat(since > state.Options.HeartbeatInterval * 3 ? since : TimeSpan.Zero);
        }

        routes.Tick(_peers);
    }

    /// <summary>Pings peers at once, besides the regular pings.</summary>
    public void HeartbeatNow() => Heartbeat(TimeSpan.Zero);

    /// <summary>Whether others answer: at least half of the peers whose processes are there have answered a ping sent
    /// at or after a time. Nobody needs to where nobody else is up. An OSD that hears others and is not heard would
    /// else come up and be marked down again and again.</summary>
    public bool Answer(TimeSpan since)
    {
        int asked = 0,
            answered = 0;
        foreach (Peer peer in _peers.Values)
        {
            asked += peer.IsRefused ? 0 : 1;
            answered += !peer.IsRefused && peer.AnsweredAt >= since ? 1 : 0;
        }

        return answered * 2 >= asked;
    }

    public void Close()
    {
        foreach (Peer peer in _peers.Values)
        {
            peer.Close();
        }

        _peers.Clear();
        _links.Close();
        routes.Close();
    }

    private Peer? Find(OsdId osd)
    {
        if (_peers.TryGetValue(osd, out Peer? peer))
        {
            return peer;
        }

        if (osd == state.Id || state.Map?.FindOsd(osd) is not { IsUp: true } record)
        {
            return null;
        }

        peer = new Peer(record, state, transport, monitor, space, deaths, events);
        _peers.Add(osd, peer);
        peer.Connect();
        return peer;
    }

    private void Heartbeat(TimeSpan pause)
    {
        TimeSpan now = state.Now;
        foreach (Peer peer in _peers.Values.ToArray())
        {
            peer.Heartbeat(now, pause);
            if (peer.IsDataLate)
            {
                _links.Doubt(peer.Osd);
            }
        }
    }

    // Few peers are watched, however many PGs there are. Which ones is a matter of both numbers, so that every OSD is
    // watched by about as many, of all failure domains; the next ones in the ring always are.
    private void ChooseWatched(ClusterMap map)
    {
        IEnumerable<Peer> chosen = _peers.Values;
        if (_peers.Count > state.Options.HeartbeatPeers)
        {
            chosen = _peers
                .Values.OrderBy(peer => Distance(peer.Osd))
                .ThenBy(peer => Mix((uint)state.Id.Value, (uint)peer.Osd.Value))
                .Take(state.Options.HeartbeatPeers);
        }

        var watched = chosen.Select(peer => peer.Osd).ToHashSet();
        foreach (Peer peer in _peers.Values)
        {
            peer.IsWatched = watched.Contains(peer.Osd);
        }

        // The ring's next two come first, all others are equal.
        int Distance(OsdId osd) => Math.Min(NextInRing + 1, (osd.Value - state.Id.Value + map.MaxOsd) % map.MaxOsd);

        static uint Mix(uint a, uint b)
        {
            uint x = (a * 0x9E3779B1u) ^ (b * 0x85EBCA77u);
            x ^= x >> 15;
            x *= 0x2C1B3C6Du;
            return x ^ (x >> 12);
        }
    }
}
