using Storage.Cluster;
using Storage.Contracts;
using Storage.Mirror;
using Storage.MirrorTransport;

namespace Storage.Services;

/// <summary>The clusters with which this one mirrors volumes. Only operators may call it.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class PeerService(ServiceContext context)
{
    private const long LowestLimit = 64 << 10;

    /// <summary>Makes a token by which one other cluster can become a peer within a day.</summary>
    /// <exception cref="ServiceException">Data would travel in plain text.</exception>
    public async Task<CreatePeerTokenReply> CreateTokenAsync(
        CreatePeerTokenRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        OwnSite site = request.Site ?? new();
        (bool sends, bool receives) = DirectionOf(site);
        SiteContact own = ContactOf(site);
        await session.PrepareAsync(cancellation);
        return new() { Token = await new Pairing(session.Site, cancellation).InviteAsync(own, sends, receives) };
    }

    /// <summary>Makes this cluster and the maker of a token peers. It can be repeated.</summary>
    /// <exception cref="FormatException">The text is no token.</exception>
    /// <exception cref="IOException">The other cluster refuses, or does not answer.</exception>
    public async Task<Peer> ImportAsync(ImportPeerRequest request, Caller caller, CancellationToken cancellation)
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        OwnSite site = request.Site ?? new();
        (bool sends, bool receives) = DirectionOf(site);
        MirrorPeer maker = PeerToken.Parse(request.Token);
        RefusePlainText(maker.Site, site);
        SiteContact own = ContactOf(site);
        await session.PrepareAsync(cancellation);
        return Describe(await new Pairing(session.Site, cancellation).ImportAsync(maker, own, sends, receives));
    }

    /// <summary>Lists a page of peers.</summary>
    public async Task<ListPeersReply> ListAsync(ListPeersRequest request, Caller caller, CancellationToken cancellation)
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        int size = Pages.SizeOf(request.PageSize);
        string after = Pages.KeyOf(request.PageToken);
        KeyValuePair<string, MirrorPeer>[] rest = session.HasSite
            ?
            [
                .. (await session.Site.Peers.ListAsync(cancellation)).Where(one =>
                    string.CompareOrdinal(one.Key, after) > 0
                ),
            ]
            : [];
        return new ListPeersReply
        {
            Peers = { rest.Take(size).Select(one => Describe(one.Value)) },
            NextPageToken = rest.Length > size ? Pages.TokenOf(rest[size - 1].Key) : "",
        };
    }

    /// <summary>Limits what this cluster fetches from a peer.</summary>
    /// <exception cref="ServiceException">There is no such peer, or the limit is too low.</exception>
    public async Task<Peer> SetAsync(SetPeerRequest request, Caller caller, CancellationToken cancellation)
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        if (request.LimitBytesPerSecond is not (0 or >= LowestLimit))
        {
            throw new ServiceException(ErrorCode.Invalid, "a limit is at least 64KiB a second.");
        }

        // With a condition, so that a peer that is removed meanwhile does not get its rights back.
        while (true)
        {
            MirrorPeer before = await session.FindPeerAsync(request.Peer, cancellation);
            MirrorPeer after = before with { Limit = request.LimitBytesPerSecond };
            string key = before.Site.Fsid.ToString();
            if (await session.Site.Peers.PutAsync(key, after, cancellation, session.Site.Peers.If(key, before)))
            {
                return Describe(after);
            }
        }
    }

    /// <summary>Withdraws a peer's rights. Mirrors and copies stay.</summary>
    public async Task<RemovePeerReply> RemoveAsync(
        RemovePeerRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        try
        {
            SiteContact peer = (await session.FindPeerAsync(request.Peer, cancellation)).Site;
            await session.Site.Peers.PutAsync(peer.Fsid.ToString(), null, cancellation);
            await context.Dependents.SettleAsync(
                new(ChangeKind.RemovePeer, peer.Fsid.ToString()),
                caller,
                cancellation
            );
            return new RemovePeerReply { Removed = peer.Name };
        }
        catch (ServiceException e) when (e.Code == ErrorCode.NotFound && !request.MustExist)
        {
            return new RemovePeerReply { Removed = request.Peer };
        }
    }

    private static (bool Sends, bool Receives) DirectionOf(OwnSite site) =>
        site.Direction switch
        {
            "" or "rx-tx" => (true, true),
            "rx-only" => (false, true),
            "tx-only" => (true, false),
            _ => throw new ServiceException(ErrorCode.Invalid, "a direction is rx-tx, rx-only or tx-only"),
        };

    private static void RefusePlainText(SiteContact contact, OwnSite site)
    {
        if (
            contact.Root.Length == 0
            && !site.InsecureNetwork
            && !contact.Addresses.Select(AddressRules.Parse).All(AddressRules.IsLoopback)
        )
        {
            throw new ServiceException(
                ErrorCode.Refused,
                $"cluster {contact.Fsid} has no identities, so data would travel in plain text: run "
                    + "'storage cluster secure' there, or give --insecure-network."
            );
        }
    }

    private static Peer Describe(MirrorPeer peer) =>
        new()
        {
            Name = peer.Site.Name,
            Fsid = peer.Site.Fsid.ToString(),
            Direction =
                !peer.Sends ? "rx-only"
                : peer.Receives ? "rx-tx"
                : "tx-only",
            LimitBytesPerSecond = peer.Limit,
            Tls = peer.Site.Root.Length > 0,
            Addresses = { peer.Site.Addresses },
        };

    private SiteContact ContactOf(OwnSite site)
    {
        ClusterMap map = context.Client.Map!;
        var own = new SiteContact(
            map.Fsid,
            site.HasSiteName ? site.SiteName : map.Fsid.ToString()[..8],
            context.RootCertificate(),
            site.Addresses.Count > 0 ? [.. site.Addresses] : Pairing.AddressesIn(map),
            site.Addresses.Count > 0
        );
        RefusePlainText(own, site);
        return own;
    }
}
