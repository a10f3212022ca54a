using System.Security.Cryptography;
using Storage.Client;
using Storage.Mirror;
using Storage.Rpc.Admin;
using Storage.Volumes;

namespace Storage.MirrorTransport;

/// <summary>Keeps the connections to each peer. On one loop.</summary>
public sealed class PeerLinks : IDisposable
{
    private readonly Dictionary<string, PeerLink> _links = [];

    /// <summary>This cluster as the mirrors of one pool see it, with these links to its peers. The client must have a
    /// map.</summary>
    public MirrorSite SiteOf(ObjectClient client, long pool, Func<AdminClient> admin) =>
        new(
            client.Map!.Fsid,
            pool,
            client,
            new AdminVolumeAuthority(admin),
            client.Loop.TimeProvider,
            new Random(RandomNumberGenerator.GetInt32(int.MaxValue)),
            To
        );

    /// <inheritdoc/>
    public void Dispose()
    {
        foreach (PeerLink link in _links.Values)
        {
            link.Dispose();
        }
    }

    /// <summary>Returns the connection to a peer, and opens it at first use.</summary>
    public IPeerLink To(MirrorPeer peer)
    {
        SiteContact site = peer.Site;
        string key =
            $"{peer.Secret} {site.Name} {Convert.ToBase64String(site.Root)} {string.Join(' ', site.Addresses)}";
        return _links[key] = _links.GetValueOrDefault(key) ?? new PeerLink(site, peer.Secret);
    }
}
