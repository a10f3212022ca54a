using Storage.Cluster;
using Storage.Reactor;

namespace Storage.Messaging.Links;

/// <summary>Probes a daemon's links to a few OSDs of other hosts, however large the cluster is. OSDs that are down are
/// probed too, so that one that was set aside returns only when its link is mended.</summary>
/// <param name="loop">The daemon's loop.</param>
/// <param name="transport">Its transport.</param>
public sealed class LinkWatch(IEventLoop loop, ITransport transport)
{
    private const int Neighbours = 4;
    private const int MostDoubted = 8;

    private static readonly TimeSpan s_doubtLasts = TimeSpan.FromSeconds(60);

    private readonly LinkProbes _probes = new(loop, transport, EntityKind.Osd);
    private readonly Dictionary<OsdId, TimeSpan> _doubtedUntil = [];
    private OsdId[] _neighbours = [];
    private Epoch _chosenIn;

    /// <summary>The links that were bad at the last tick.</summary>
    public IReadOnlyList<(OsdId Osd, LinkCondition Condition)> Bad =>
        [.. _probes.Bad.Select(link => (new OsdId((int)link.Peer), link.Condition))];

    /// <summary>Whether most links are bad, which points to this daemon's own host.</summary>
    public bool AreMostBad => _probes.AreMostBad;

    /// <summary>See <see cref="LinkProbes.Useless"/>.</summary>
    public IEnumerable<(OsdId Osd, int Seconds)> Useless =>
        _probes.Useless.Select(link => (new OsdId((int)link.Peer), link.Seconds));

    /// <summary>Probes a further OSD for a while, because data to it does not get through.</summary>
    public void Doubt(OsdId osd)
    {
        if (_doubtedUntil.Count < MostDoubted || _doubtedUntil.ContainsKey(osd))
        {
            _doubtedUntil[osd] = loop.Now + s_doubtLasts;
        }
    }

    /// <summary>Lets time pass; to be called at least once a second.</summary>
    /// <param name="map">The daemon's newest map.</param>
    /// <param name="kind">The kind of the daemon.</param>
    /// <param name="id">Its id.</param>
    /// <returns>Whether <see cref="Bad"/> is to be reported now.</returns>
    public bool Tick(ClusterMap? map, EntityKind kind, ulong id)
    {
        if (map is not { Level: >= FormatLevel.SickDisks } || !_probes.IsDue)
        {
            return false;
        }

        if (_chosenIn != map.Epoch)
        {
            (_neighbours, _chosenIn) = (ChooseNeighbours(map, kind, id), map.Epoch);
        }

        ProbeTargets(map, reportsSilence: kind == EntityKind.Osd);
        foreach ((OsdId osd, _) in Bad)
        {
            Doubt(osd);
        }

        return _probes.Bad.Count > 0;
    }

    /// <summary>Ends all probes for good.</summary>
    public void Close() => _probes.Close();

    // The OSDs form a ring in which the hosts take turns, and each daemon probes those after its own place. So every
    // OSD probes several hosts, and is probed from several.
    private static OsdId[] ChooseNeighbours(ClusterMap map, EntityKind kind, ulong id)
    {
        OsdInfo[] ring =
        [
            .. map
                .Osds.Where(osd => !osd.Address.IsNone && (osd.IsUp || osd.IsIn || map.IsSick(osd.Id)))
                .GroupBy(osd => osd.Address.Host)
                .SelectMany(host => host.Index())
                .OrderBy(one => one.Index)
                .Select(one => one.Item),
        ];
        int own = kind == EntityKind.Osd ? Array.FindIndex(ring, osd => (ulong)osd.Id.Value == id) : -1;
        int start = own >= 0 ? own : (int)(id % (ulong)Math.Max(1, ring.Length));
        OsdInfo[] after = [.. ring[start..], .. ring[..start]];
        OsdInfo[] hosts = [.. after.DistinctBy(osd => osd.Address.Host)];
        return [.. (hosts.Length > 1 ? hosts : after).Skip(own >= 0 ? 1 : 0).Take(Neighbours).Select(osd => osd.Id)];
    }

    private void ProbeTargets(ClusterMap map, bool reportsSilence) =>
        _probes.Tick(ChooseTargets(map), peer =>
            reportsSilence && (map.IsUp(new OsdId((int)peer)) || map.IsSick(new OsdId((int)peer)))
        );

    private (ulong Peer, NodeAddress Address)[] ChooseTargets(ClusterMap map)
    {
        foreach ((OsdId osd, TimeSpan until) in _doubtedUntil)
        {
            if (until < loop.Now)
            {
                _doubtedUntil.Remove(osd);
            }
        }

        return
        [
            .. from osd in _neighbours.Union(_doubtedUntil.Keys)
            let info = map.FindOsd(osd)
            where info is { Address.IsNone: false }
            select ((ulong)osd.Value, info.Address),
        ];
    }
}
