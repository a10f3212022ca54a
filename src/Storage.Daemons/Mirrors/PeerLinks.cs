using Storage.Client;
using Storage.Daemons.Hosting;
using Storage.Mirror;
using Storage.Rpc.Admin;
using Storage.Volumes;

namespace Storage.Daemons.Mirrors;

/// <summary>Keeps the connections to each peer. On one loop.</summary>
internal sealed class PeerLinks : IDisposable
{
    private readonly Dictionary<string, PeerLink> _links = [];

    public MirrorSite SiteOf(ObjectClient client, long pool, Func<AdminClient> admin) =>
        new(
            client.Map!.Fsid,
            pool,
            client,
            new AdminVolumeAuthority(admin),
            client.Loop.TimeProvider,
            ClientSession.NewRandom(),
            To
        );

    public void Dispose()
    {
        foreach (PeerLink link in _links.Values)
        {
            link.Dispose();
        }
    }

    private PeerLink To(MirrorPeer peer)
    {
        string key = $"{peer.Secret} {peer.Site.Name} {peer.Site.Root.Length} {string.Join(' ', peer.Site.Addresses)}";
        return _links[key] = _links.GetValueOrDefault(key) ?? new PeerLink(peer.Site, peer.Secret);
    }
}
