using Storage.Block;
using Storage.Cluster;
using Storage.Mirror;
using Storage.MirrorTransport;
using PoolCreateRequest = Storage.Rpc.Admin.PoolCreateRequest;

namespace Storage.Services;

/// <summary>This cluster as a site of mirrors, with its connections to peers, for one operation. Only operators get
/// one: mirrors hold the peers' secrets, dial other clusters, and use their space.</summary>
internal sealed class MirrorSession : IDisposable
{
    private const string NoPeer = "this cluster has no peer: begin with 'storage mirror peer create'.";

    private readonly PeerLinks _links = new();
    private readonly ServiceContext _context;
    private MirrorSite? _site;

    private MirrorSession(ServiceContext context, long? pool)
    {
        _context = context;
        _site = pool is { } id ? SiteOf(id) : null;
    }

    /// <summary>Whether the cluster has the pool for mirrors' records, which comes with its first peer.</summary>
    public bool HasSite => _site is not null;

    /// <summary>The site.</summary>
    /// <exception cref="ServiceException">The cluster never had a peer.</exception>
    public MirrorSite Site => _site ?? throw new ServiceException(ErrorCode.NotFound, NoPeer);

    /// <summary>Begins a session.</summary>
    /// <exception cref="ServiceException">The caller is no operator.</exception>
    public static async Task<MirrorSession> OpenAsync(
        ServiceContext context,
        Caller caller,
        CancellationToken cancellation
    )
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        return new MirrorSession(
            context,
            MirrorSite.PoolIn(context.Client.Map)
                ?? MirrorSite.PoolIn(await context.Client.ConfirmMapAsync(cancellation))
        );
    }

    /// <summary>Makes the pool for mirrors' records if there is none. It is placed as volumes are.</summary>
    /// <exception cref="ServiceException">The cluster's formats are too old, or it has no pool for volumes.</exception>
    public async Task PrepareAsync(CancellationToken cancellation)
    {
        if (HasSite)
        {
            return;
        }

        ClusterMap map = _context.Client.Map!;
        if (map.Level < FormatLevel.Sites)
        {
            throw new ServiceException(
                ErrorCode.Refused,
                "the cluster still writes the formats of an older release: run 'storage upgrade finish' first."
            );
        }

        PoolCreateRequest request = MirrorPool.RequestFor(map);
        uint epoch = (await _context.Admin().PoolCreateAsync(request, cancellationToken: cancellation)).Epoch;
        _site = SiteOf(
            MirrorSite.PoolIn(await _context.Client.WaitForMapAsync(new Epoch(epoch), cancellation))
                ?? throw new ServiceException(
                    ErrorCode.Refused,
                    $"the pool {request.Name} serves something else: rename it."
                )
        );
    }

    /// <summary>Finds a peer by its name or cluster id; with null, the only one.</summary>
    /// <exception cref="ServiceException">There is none, or the name is needed.</exception>
    public async Task<MirrorPeer> FindPeerAsync(string? name, CancellationToken cancellation)
    {
        MirrorPeer[] all = [.. (await Site.Peers.ListAsync(cancellation)).Values];
        MirrorPeer[] found = Array.FindAll(all, one =>
            name is null || name == one.Site.Name || name == one.Site.Fsid.ToString()
        );
        return found is [var peer]
            ? peer
            : throw new ServiceException(
                found.Length == 0 ? ErrorCode.NotFound : ErrorCode.Invalid,
                all.Length == 0
                    ? NoPeer
                    : $"name one of the peers: {string.Join(", ", all.Select(one => one.Site.Name))}."
            );
    }

    /// <summary>Finds the mirror of a group or volume, or all mirrors of a pool.</summary>
    /// <param name="text">The name; with a slash at its end it is always a pool's.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The mirrors, and the pool if the name is a pool's.</returns>
    /// <exception cref="ServiceException">Nothing has that name, or the volume is mirrored with its group.</exception>
    public async Task<(MirrorRecord[] Mirrors, string? Pool)> FindMirrorsAsync(
        string text,
        CancellationToken cancellation
    )
    {
        ICollection<MirrorRecord> all = (await Site.Mirrors.ListAsync(cancellation)).Values;
        string pool = text.TrimEnd('/');
        string name = VolumeName.Parse(pool).ToString();
        if (pool == text && all.FirstOrDefault(one => one.Name == name) is { } named)
        {
            return ([named], null);
        }

        if (pool == text && all.FirstOrDefault(one => one.Members.Contains(name)) is { } group)
        {
            throw new ServiceException(
                ErrorCode.Refused,
                $"volume {name} is mirrored with its group: name {group.Name}."
            );
        }

        return Site.Client.Map!.FindPool(pool) is not null
            ? ([.. all.Where(one => VolumeName.Parse(one.Name).Pool == pool)], pool)
            : throw new ServiceException(ErrorCode.NotFound, $"no mirror {name}; 'storage mirror status' lists them.");
    }

    /// <summary>Closes the connections to peers.</summary>
    public void Dispose() => _links.Dispose();

    private MirrorSite SiteOf(long pool)
    {
        VolumeStore store = _context.Store;
        return new(store.Client.Map!.Fsid, pool, store.Client, store.Authority, store.Time, store.Random, _links.To)
        {
            Times = store.LockTimes,
        };
    }
}
