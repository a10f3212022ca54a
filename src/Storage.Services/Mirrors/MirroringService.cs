using Storage.Block;
using Storage.Coding;
using Storage.Contracts;
using Storage.Mirror;
using Storage.MirrorTransport;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Begins and ends mirrors, and changes which site is their primary. Only operators may call it. Each change
/// can be repeated after it was cut off. If it names a pool, a mirror that fails does not hold up the others.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class MirroringService(ServiceContext context)
{
    private const int AtOnce = 16;

    private static readonly TimeSpan s_longestInterval = TimeSpan.FromDays(30);
    private static readonly TimeSpan s_longestPromise = TimeSpan.FromDays(3650);

    /// <summary>Mirrors a volume, a group or a pool, or changes the plan.</summary>
    /// <exception cref="ServiceException">There is no such thing or peer, or the peer receives nothing.</exception>
    public async Task<EnableMirrorReply> EnableAsync(
        EnableMirrorRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        double every = request.EverySeconds == 0 ? 300 : request.EverySeconds;
        double promise = request.PromiseSeconds == 0 ? Math.Max(30, 2 * every) : request.PromiseSeconds;
        if (!(every >= 1 && every <= s_longestInterval.TotalSeconds))
        {
            throw new ServiceException(ErrorCode.Invalid, "every_seconds is from 1 second to 30 days");
        }

        if (!(promise >= every && promise <= s_longestPromise.TotalSeconds))
        {
            throw new ServiceException(ErrorCode.Invalid, "promise_seconds is from every_seconds to 3650 days");
        }

        MirrorPeer peer = await session.FindPeerAsync(request.HasPeer ? request.Peer : null, cancellation);
        if (!peer.Sends)
        {
            throw new ServiceException(
                ErrorCode.Refused,
                $"this cluster only receives from {peer.Site.Name}: import a token for both directions."
            );
        }

        var plan = new MirrorPlan(peer.Site.Fsid, TimeSpan.FromSeconds(every), TimeSpan.FromSeconds(promise));
        return new EnableMirrorReply
        {
            Name = request.Name,
            Kind = await EnableAsync(session, request, plan, cancellation),
            Peer = peer.Site.Name,
        };
    }

    /// <summary>Ends mirroring at this site, and leaves ordinary volumes.</summary>
    public async Task<MirrorResults> DisableAsync(
        DisableMirrorRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        try
        {
            return await ChangeEachAsync(request.Name, DisableAsync, caller, cancellation, endsPool: true);
        }
        catch (ServiceException e) when (e.Code == ErrorCode.NotFound && !request.MustExist)
        {
            return new MirrorResults();
        }

        async Task<string> DisableAsync(MirrorAdmin admin, MirrorRecord mirror)
        {
            await admin.DisableAsync(mirror.Name, request.Force);
            return "is not mirrored any more";
        }
    }

    /// <summary>Stops transfers, or lets them go on.</summary>
    public Task<MirrorResults> PauseAsync(PauseMirrorRequest request, Caller caller, CancellationToken cancellation) =>
        ChangeEachAsync(
            request.Name,
            async (admin, mirror) =>
            {
                await admin.PauseAsync(mirror.Name, !request.Resume);
                return request.Resume ? "goes on" : "is paused";
            },
            caller,
            cancellation
        );

    /// <summary>Makes this site the primary.</summary>
    public Task<MirrorResults> PromoteAsync(
        PromoteMirrorRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        ChangeEachAsync(
            request.Name,
            async (admin, mirror) =>
            {
                try
                {
                    return await admin.PromoteAsync(mirror.Name, request.Force) switch
                    {
                        null => "is primary already",
                        var moment when request.Force =>
                            $"is primary, as it was at {Amount.LocalTime(moment.Taken.ToUnixTimeMilliseconds())} "
                                + $"({Durations.Rough(context.Time.GetUtcNow() - moment.Taken)} ago)",
                        _ => "is primary; nothing was lost",
                    };
                }
                catch (PeerUnreachableException e)
                {
                    throw new ServiceException(
                        ErrorCode.Unavailable,
                        $"{e.Message}. If that site is lost, use --force.",
                        e
                    );
                }
            },
            caller,
            cancellation
        );

    /// <summary>Closes the volumes for clients, so that the peer can be promoted.</summary>
    public Task<MirrorResults> DemoteAsync(
        DemoteMirrorRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        ChangeEachAsync(
            request.Name,
            async (admin, mirror) =>
            {
                await admin.DemoteAsync(mirror.Name);
                return "is secondary";
            },
            caller,
            cancellation
        );

    /// <summary>Lets a demoted site follow the other after a forced failover.</summary>
    public Task<MirrorResults> ResyncAsync(
        ResyncMirrorRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        ChangeEachAsync(
            request.Name,
            async (admin, mirror) =>
                await admin.ResyncAsync(mirror.Name) is { } kept
                    ? $"follows the peer again; what this site had is in each volume's snapshot {kept}"
                    : "follows the peer already",
            caller,
            cancellation
        );

    /// <summary>Makes writable clones of the newest copy, or removes them.</summary>
    public Task<MirrorResults> TestFailoverAsync(
        TestFailoverRequest request,
        Caller caller,
        CancellationToken cancellation
    ) =>
        ChangeEachAsync(
            request.Name,
            async (admin, mirror) =>
                request.End
                    ? $"has no rehearsal any more; {(await admin.EndTestAsync(mirror)).Count} clones removed"
                    : $"can be tried on {string.Join(", ", await admin.TestAsync(mirror.Name))}",
            caller,
            cancellation
        );

    // Returns the kind of thing that has the name.
    private static async Task<string> EnableAsync(
        MirrorSession session,
        EnableMirrorRequest request,
        MirrorPlan plan,
        CancellationToken cancellation
    )
    {
        MirrorSite site = session.Site;
        string pool = request.Name.TrimEnd('/');
        VolumeName name = VolumeName.Parse(pool) is { Snapshot: null } whole
            ? whole
            : throw new ServiceException(ErrorCode.Invalid, $"{request.Name} is a snapshot: name its volume.");
        var admin = new MirrorAdmin(site, cancellation);
        bool isGroup =
            !request.Volume && await site.Volumes.Groups.GetGroupAsync(name, cancellation).OrNullAsync() is not null;
        if (
            pool == request.Name
            && (isGroup || await site.Volumes.GetAsync(name, cancellation).OrNullAsync() is not null)
        )
        {
            await admin.EnableAsync(name.ToString(), isGroup, plan);
            return isGroup ? "group" : "volume";
        }

        if (request.Volume || site.Client.Map!.FindPool(pool) is not { } found || !VolumeName.MayHoldVolumes(found))
        {
            throw new ServiceException(ErrorCode.NotFound, $"there is no group, volume or pool of volumes {pool}.");
        }

        // Mirrors with a plan of their own keep it.
        MirrorPlan? before = await site.Pools.FindAsync(pool, cancellation);
        (MirrorRecord[] mirrors, _) = await session.FindMirrorsAsync(pool + "/", cancellation);
        foreach (MirrorRecord mirror in mirrors.Where(one => one.Role == MirrorRole.Primary && one.Plan == before))
        {
            await admin.EnableAsync(mirror.Name, mirror.IsGroup, plan);
        }

        await site.Pools.PutAsync(pool, plan, cancellation);
        await PoolMirrors.EnableAsync(site, pool, plan, cancellation);
        return "pool";
    }

    private async Task<MirrorResults> ChangeEachAsync(
        string name,
        Func<MirrorAdmin, MirrorRecord, Task<string>> change,
        Caller caller,
        CancellationToken cancellation,
        bool endsPool = false
    )
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        (MirrorRecord[] mirrors, string? pool) = await session.FindMirrorsAsync(name, cancellation);
        if (endsPool && pool is not null)
        {
            await session.Site.Pools.PutAsync(pool, null, cancellation);
        }

        var results = new List<MirrorResult>();
        var admin = new MirrorAdmin(
            session.Site with
            {
                Progress = share => caller.Progress((results.Count + share) / mirrors.Length),
            },
            cancellation
        );
        var places = new Places(AtOnce);
        await Task.WhenAll(mirrors.Select(mirror => places.RunAsync(() => TryAsync(mirror))));
        return new MirrorResults { Results = { results.OrderBy(one => one.Name, StringComparer.Ordinal) } };

        async Task TryAsync(MirrorRecord mirror)
        {
            var result = new MirrorResult { Name = mirror.Name };
            try
            {
                result.Message = await change(admin, mirror);
                result.Done = true;
            }
            catch (Exception e) when (Failures.Describe(e) is { } text)
            {
                result.Message = text;
            }

            results.Add(result);
        }
    }
}
