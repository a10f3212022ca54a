using Storage.Block;
using Storage.Cluster;
using Storage.Coding;
using Storage.Mirror;

namespace Storage.MirrorTransport;

/// <summary>Makes two clusters peers. A token can be used by one cluster, within a day. It does not contain the secret
/// that the peers use afterwards.</summary>
public sealed class Pairing(MirrorSite site, CancellationToken cancellation)
{
    /// <summary>The web addresses of a cluster's monitors, at which a peer calls it.</summary>
    public static string[] AddressesIn(ClusterMap map) =>
        [
            .. map
                .Monitors.Select(monitor => PortLayout.WebAddressOf(monitor.Address, monitor.AdminAddress)?.ToString())
                .OfType<string>(),
        ];

    /// <returns>The token.</returns>
    public async Task<string> InviteAsync(SiteContact own, bool sends, bool receives)
    {
        string secret = PeerToken.NewSecret();
        DateTimeOffset now = site.Time.GetUtcNow();
        foreach ((string hash, _) in (await site.Invitations.ListAsync(cancellation)).Where(old => !IsOpen(old.Value)))
        {
            await site.Invitations.PutAsync(hash, null, cancellation);
        }

        await site.Invitations.PutAsync(
            PeerToken.HashOf(secret),
            new Invitation(sends, receives, now.AddDays(1)),
            cancellation
        );
        return PeerToken.Write(new MirrorPeer(Check(own), secret, Sends: receives, Receives: sends));
    }

    /// <summary>Uses a token. Can be repeated.</summary>
    public async Task<MirrorPeer> ImportAsync(MirrorPeer token, SiteContact own, bool sends, bool receives)
    {
        MirrorPeer? known = await FindAsync(token.Site);
        MirrorPeer peer = token with
        {
            Secret = known?.Secret ?? PeerToken.NewSecret(),
            Sends = sends && token.Sends,
            Receives = receives && token.Receives,
            Limit = known?.Limit ?? 0,
        };
        if (!peer.Sends && !peer.Receives)
        {
            throw new OperatorException("the token allows only the other direction.");
        }

        var self = new MirrorPeer(Check(own), peer.Secret, Sends: peer.Receives, Receives: peer.Sends);
        string key = peer.Site.Fsid.ToString();
        using var link = new PeerLink(token.Site, token.Secret);

        // The secret first, or an answer that is lost would use the token up.
        await site.Peers.PutAsync(key, known ?? peer, cancellation);
        try
        {
            await link.JoinAsync(self, cancellation);
        }
        catch (IOException e) when (e is not PeerUnreachableException)
        {
            await site.Peers.PutAsync(key, known, cancellation);
            throw;
        }

        await site.Peers.PutAsync(key, peer, cancellation);
        return peer;
    }

    // One that a wrong clock has dated ahead must not stay open for years.
    private bool IsOpen(Invitation invitation) =>
        site.Time.GetUtcNow().IsWithinLease(invitation.Ends, TimeSpan.FromDays(1));

    /// <summary>Takes in who shows a token.</summary>
    internal async Task AcceptAsync(string hash, Func<Task<MirrorPeer>> read)
    {
        var refusal = new UnauthorizedAccessException(
            "this token is used, older than a day, or not of this cluster: make a new one"
        );
        Invitation invitation =
            await site.Invitations.FindAsync(hash, cancellation) is { } found && IsOpen(found) ? found : throw refusal;
        MirrorPeer peer = await read();
        MirrorPeer? known = await FindAsync(peer.Site);
        if (known is not null && PeerToken.HashOf(known.Secret) != PeerToken.HashOf(peer.Secret))
        {
            throw new OperatorException(
                "that cluster is a peer already, with another secret: run 'storage mirror peer rm "
                    + $"{known.Site.Name}' here first"
            );
        }

        string user = PeerToken.HashOf($"{peer.Site.Fsid} {peer.Secret}");
        bool isRepeated = invitation.UsedWith == user && known is not null;
        if (
            peer.Secret.Length != 64
            || !(
                isRepeated
                || await site.Invitations.PutAsync(
                    hash,
                    invitation with
                    {
                        UsedWith = user,
                    },
                    cancellation,
                    site.Invitations.If(hash, invitation with { UsedWith = null })
                )
            )
        )
        {
            throw refusal;
        }

        await site.Peers.PutAsync(
            peer.Site.Fsid.ToString(),
            peer with
            {
                Sends = peer.Sends && invitation.Sends,
                Receives = peer.Receives && invitation.Receives,
                Limit = known?.Limit ?? 0,
            },
            cancellation
        );
    }

    private static SiteContact Check(SiteContact contact) =>
        !VolumeName.IsValidPart(contact.Name)
            ? throw new OperatorException("a site's name has 1 to 128 letters, digits, '.', '-' or '_'.")
        : !SiteContact.AreAddresses(contact.Addresses)
            ? throw new OperatorException(
                "give the monitors' web servers as the peer reaches them: --address HOST:PORT, up to 16 times."
            )
        : contact;

    private async Task<MirrorPeer?> FindAsync(SiteContact other)
    {
        SortedDictionary<string, MirrorPeer> peers = await site.Peers.ListAsync(cancellation);
        return Check(other).Fsid == site.Fsid
                ? throw new OperatorException("the token is this cluster's own: import it at the other site.")
            : peers.Values.Any(one => one.Site.Name == other.Name && one.Site.Fsid != other.Fsid)
                ? throw new OperatorException(
                    $"another peer has the name {other.Name}: remove it, or choose another --site-name."
                )
            : peers.GetValueOrDefault(other.Fsid.ToString());
    }
}
