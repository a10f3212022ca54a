using Storage.Block;
using Storage.Contracts;
using Storage.Mirror;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Carries out one request to mirror a volume, a group or a pool.</summary>
/// <param name="session">The site.</param>
/// <param name="request">The request.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class MirrorEnabler(MirrorSession session, EnableMirrorRequest request, CancellationToken cancellation)
{
    private const int MostNamed = 100;

    private static readonly TimeSpan s_longestInterval = TimeSpan.FromDays(30);
    private static readonly TimeSpan s_longestPromise = TimeSpan.FromDays(3650);

    private MirrorSite Site => session.Site;

    private PoolWishes Wishes => new(Site, cancellation);

    /// <exception cref="ServiceException">There is no such thing or peer, or the peer receives nothing, or something
    /// of a pool is left out although nobody has asked for that.</exception>
    public async Task<EnableMirrorReply> RunAsync()
    {
        if (request.EverySeconds != 0)
        {
            _ = PaceOf(null); // a number out of range is refused before anything is looked up
        }

        string pool = request.Name.TrimEnd('/');
        VolumeName name = VolumeName.Parse(pool) is { Snapshot: null } whole
            ? whole
            : throw new ServiceException(ErrorCode.Invalid, $"{request.Name} is a snapshot: name its volume.");
        SortedDictionary<string, PoolWish> wishes = await Wishes.ListAsync();
        VolumeStore store = Site.Volumes;
        bool isGroup =
            pool == request.Name
            && !request.Volume
            && await store.Groups.GetGroupAsync(name, cancellation).OrNullAsync() is not null;
        if (isGroup || (pool == request.Name && await store.GetAsync(name, cancellation).OrNullAsync() is not null))
        {
            (MirrorPlan plan, MirrorPeer peer) = await PlanAsync(
                (await Site.Mirrors.FindAsync(name.ToString(), cancellation))?.Plan
                    ?? wishes.GetValueOrDefault(name.Pool)?.Plan
            );
            await PoolMirrors.OrderAsync(Site, name, isGroup, plan, cancellation);
            return Reply(isGroup ? "group" : "volume", plan, peer);
        }

        return !request.Volume && Site.Client.Map!.FindPool(pool) is { } found && VolumeName.MayHoldVolumes(found)
            ? await EnablePoolAsync(pool, wishes.GetValueOrDefault(pool))
            : throw new ServiceException(ErrorCode.NotFound, $"there is no group, volume or pool of volumes {pool}.");
    }

    private async Task<EnableMirrorReply> EnablePoolAsync(string pool, PoolWish? before)
    {
        // A mirror that came from a peer's pool follows the pool here too.
        MirrorPlan[] former =
        [
            .. (await Wishes.ListHeardAsync())
                .Prepend(before)
                .OfType<PoolWish>()
                .Where(wish => wish.Pool == pool)
                .Select(wish => wish.Plan),
        ];
        (MirrorPlan plan, MirrorPeer peer) = await PlanAsync(former.FirstOrDefault());
        EnableMirrorReply reply = Reply("pool", plan, peer);
        SortedDictionary<string, MirrorPeer> peers = await Site.Peers.ListAsync(cancellation);
        var admin = new MirrorAdmin(Site, cancellation);
        (MirrorRecord[] mirrors, _) = await session.FindMirrorsAsync(pool + "/", cancellation);
        foreach (MirrorRecord mirror in mirrors.Where(one => one.Role == MirrorRole.Primary))
        {
            // A peer of release 1.5 has not told which of its mirrors followed the pool.
            bool hasPeer = peers.ContainsKey(mirror.Plan.Peer.ToString());
            bool follows =
                former.Contains(mirror.Plan) || (!hasPeer && former.Length == 0 && request.EverySeconds != 0);

            // The two sites' plans for the pool may differ, and no mirror changes its pace unasked.
            MirrorPlan next =
                follows && (request.EverySeconds != 0 || request.PromiseSeconds != 0) ? plan
                : follows || !hasPeer ? mirror.Plan with { Peer = plan.Peer }
                : mirror.Plan;
            if (next != mirror.Plan)
            {
                await admin.EnableAsync(mirror.Name, mirror.IsGroup, next);
            }

            if (next != plan)
            {
                reply.OwnPlans.Add(
                    $"{mirror.Name} keeps a plan of its own: "
                        + $"{plan.AsCommand(mirror.Name, mirror.IsGroup, peer)} gives it the pool's"
                );
            }
        }

        await Wishes.SetAsync(pool, plan);
        MirrorVerdict[] leftOut =
        [
            .. (await PoolMirrors.EnableAsync(Site, pool, new PoolWish(pool, plan), cancellation)).Where(one =>
                one.Standing != MirrorStanding.Copied
            ),
        ];
        if (Array.Exists(leftOut, one => one.Standing == MirrorStanding.Missing))
        {
            IEnumerable<string> lines = leftOut.OrderByDescending(one => one.Standing).Select(one => one.Text);
            throw new ServiceException(
                ErrorCode.Conflict,
                $"pool {pool} is mirrored to {peer.Site.Name}, but some of it is left out ('storage mirror status' "
                    + $"lists all):\n{string.Join('\n', lines.Concat(reply.OwnPlans).Take(MostNamed))}"
            );
        }

        reply.LeftOut.Add(leftOut.Select(one => MirrorReportService.Describe(one)));
        return reply;
    }

    // What the request leaves open stays as it is.
    private (TimeSpan Every, TimeSpan Promise) PaceOf(MirrorPlan? known)
    {
        MirrorPlan? kept = request.EverySeconds == 0 ? known : null;
        double every = request.EverySeconds != 0 ? request.EverySeconds : kept?.Every.TotalSeconds ?? 300;
        double promise =
            request.PromiseSeconds != 0
                ? request.PromiseSeconds
                : kept?.Promise.TotalSeconds ?? Math.Max(30, 2 * every);
        if (!(every >= 1 && every <= s_longestInterval.TotalSeconds))
        {
            throw new ServiceException(ErrorCode.Invalid, "every_seconds is from 1 second to 30 days");
        }

        if (!(promise >= every && promise <= s_longestPromise.TotalSeconds))
        {
            throw new ServiceException(ErrorCode.Invalid, "promise_seconds is from every_seconds to 3650 days");
        }

        return (TimeSpan.FromSeconds(every), TimeSpan.FromSeconds(promise));
    }

    private async Task<(MirrorPlan Plan, MirrorPeer Peer)> PlanAsync(MirrorPlan? known)
    {
        (TimeSpan every, TimeSpan promise) = PaceOf(known);
        MirrorPeer? present =
            request.HasPeer || known is null ? null : await Site.Peers.FindAsync(known.Peer.ToString(), cancellation);
        MirrorPeer peer = present is { Sends: true }
            ? present
            : await session.FindPeerAsync(request.HasPeer ? request.Peer : null, cancellation);
        if (!peer.Sends)
        {
            throw new ServiceException(
                ErrorCode.Refused,
                $"this cluster only receives from {peer.Site.Name}: import a token for both directions."
            );
        }

        return (new MirrorPlan(peer.Site.Fsid, every, promise), peer);
    }

    private EnableMirrorReply Reply(string kind, MirrorPlan plan, MirrorPeer peer) =>
        new()
        {
            Name = request.Name,
            Kind = kind,
            Peer = peer.Site.Name,
            EverySeconds = plan.Every.TotalSeconds,
        };
}
