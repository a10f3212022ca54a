using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Links;

namespace Storage.Osd;

/// <summary>Decides for each peer whether data goes to it over the cluster network. A link is used once probes have
/// found it sound for a while, and is left as soon as it is late. Signs of life and leases never go there, so the
/// failure of that network marks no OSD down, and does not hide one of the first network.</summary>
internal sealed class ClusterRoutes(OsdState state, ITransport transport, MonitorLink monitor, ClusterListener own)
{
    // Probing each link in use would cost too much. A port that loses packets shows on any of its links.
    private const int ProbedInUse = 4;

    private readonly LinkProbes _probes = new(state.Loop, transport, EntityKind.Osd);
    private bool _wasOn;

    /// <summary>Lets time pass; to be called several times a second.</summary>
    public void Tick(OsdTable<Peer> peers)
    {
        if (!_wasOn && state.Options.ClusterNetwork is null)
        {
            return;
        }

        Peer[] all = [.. peers.Values];
        foreach (Peer peer in all.Where(peer => peer.Route.IsInUse && peer.IsDataLate))
        {
            peer.Route.Distrust();
            peer.Redial();
        }

        if (_probes.IsDue)
        {
            _wasOn = state.Options.ClusterNetwork is not null;
            own.Tick();
            Probe(all);
        }
    }

    public void Close()
    {
        _probes.Close();
        own.Close();
    }

    private void Probe(Peer[] all)
    {
        ILookup<bool, Peer> hasLink = all.ToLookup(HasLink);
        ILookup<bool, Peer> isInUse = hasLink[true].ToLookup(peer => peer.Route.IsInUse);
        Peer[] probed =
        [
            .. isInUse[false],
            .. isInUse[true].OrderBy(peer => (uint)(peer.Osd.Value - state.Id.Value)).Take(ProbedInUse),
        ];
        _probes.Tick([.. probed.Select(peer => ((ulong)peer.Osd.Value, peer.Route.Address))], static _ => true);
        Dictionary<OsdId, LinkCondition> bad = _probes.Bad.ToDictionary(
            link => new OsdId((int)link.Peer),
            link => link.Condition
        );
        foreach (Peer peer in all)
        {
            if (peer.Route.Follow(isSound: HasLink(peer) && !bad.ContainsKey(peer.Osd), state.Now))
            {
                peer.Redial();
            }

            if (own.Host is not null && !peer.Route.IsInUse && peer.Address.Host != state.Address.Host)
            {
                peer.AskForAddress();
            }
        }

        // Silence speaks against the network only if the peer answers over the first one.
        (OsdId, LinkCondition)[] failing = own.IsLacking
            ? [(state.Id, LinkCondition.Silent)]
            :
            [
                .. from peer in probed
                where bad.ContainsKey(peer.Osd) && peer is { IsOpen: true, IsDataLate: false }
                select (peer.Osd, bad[peer.Osd]),
            ];
        if (failing.Length > 0 && state.IsUp)
        {
            monitor.Send(MessageType.LinkReport, new LinkReport("", failing) { IsOfClusterNetwork = true }.Encode());
        }
    }

    // Only the operator's setting says where this OSD may be sent.
    private bool HasLink(Peer peer) =>
        own.Host is not null
        && peer.Route.Address is { IsNone: false } address
        && address != peer.Address
        && state.Options.ClusterNetwork?.Contains(address.Host) == true;
}
