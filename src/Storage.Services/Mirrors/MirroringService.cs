using Storage.Block;
using Storage.Coding;
using Storage.Contracts;
using Storage.Mirror;
using Storage.MirrorTransport;

namespace Storage.Services;

/// <summary>Begins and ends mirrors, and changes which site is their primary. Only operators may call it. Each change
/// can be repeated after it was cut off. If it names a pool, a mirror that fails does not hold up the others.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class MirroringService(ServiceContext context)
{
    private const int AtOnce = 16;

    // What follows for the wish of the pool whose mirrors were changed. It is whole if the request has named the pool.
    private delegate Task PoolStep(PoolWishes wishes, string pool, bool isWhole, bool areAllDone);

    /// <summary>Mirrors a volume, a group or a pool, or changes the plan.</summary>
    /// <exception cref="ServiceException">There is no such thing or peer, or the peer receives nothing, or something
    /// of a pool is left out although nobody has asked for that.</exception>
    public async Task<EnableMirrorReply> EnableAsync(
        EnableMirrorRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        return await new MirrorEnabler(session, request, cancellation).RunAsync();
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
            // A guest may run on such a clone, so it stays. Without the mirror, 'test-failover --end' cannot find it.
            List<VolumeName> clones = await admin.FindTestsAsync(mirror);
            string outcome = await admin.DisableAsync(mirror.Name, request.Force)
                ? "is not mirrored any more, and is left out of its pool's mirror by the note mirror=off, also under "
                    + $"another name; 'storage mirror enable {mirror.Name}{(mirror.IsGroup ? "" : " --volume")}' "
                    + "undoes that"
                : "is not mirrored any more";
            return clones.Count == 0
                ? outcome
                : $"{outcome}. The clones of its rehearsal stay until you remove them: "
                    + string.Join(", ", clones.Select(clone => $"'storage volume rm {clone}'"));
        }
    }

    /// <summary>Stops transfers, or lets them go on.</summary>
    public Task<MirrorResults> PauseAsync(PauseMirrorRequest request, Caller caller, CancellationToken cancellation) =>
        ChangeEachAsync(
            request.Name,
            async (admin, mirror) =>
            {
                await admin.PauseAsync(mirror.Name, !request.Resume);
                return request.Resume ? "goes on, unless it is paused at the peer too" : "is paused";
            },
            caller,
            cancellation
        );

    /// <summary>Makes this site the primary.</summary>
    public Task<MirrorResults> PromoteAsync(PromoteMirrorRequest request, Caller caller, CancellationToken cancellation)
    {
        bool hasPromoted = false;
        return ChangeEachAsync(
            request.Name,
            async (admin, mirror) =>
            {
                try
                {
                    Moment? shown = await admin.PromoteAsync(mirror.Name, request.Force);
                    List<VolumeName> freed = await admin.ListFreedAsync(mirror);
                    hasPromoted |= shown is not null || freed.Count > 0;
                    string outcome = shown switch
                    {
                        null when freed.Count > 0 => "had no whole copy yet, and has ended",
                        null => "is primary already",
                        var moment when request.Force =>
                            $"is primary, as it was at {Amount.LocalTime(moment.Taken.ToUnixTimeMilliseconds())} "
                                + $"({Durations.Rough(context.Time.GetUtcNow() - moment.Taken)} ago)"
                                + AdviceForOrphan(mirror),
                        _ => "is primary; nothing was lost",
                    };
                    return freed.Count == 0
                        ? outcome
                        : $"{outcome}. These volumes had not arrived with it, so they are in no group, and show "
                            + $"snapshots whose names have the time: {string.Join(", ", freed)}";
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
            cancellation,
            then: (wishes, pool, isWhole, areAllDone) =>
                hasPromoted || areAllDone ? TakeOverAsync(wishes, pool, isWhole, caller) : Task.CompletedTask,
            first: (site, mirrors) =>
                request.Force
                    ? MirrorAdvice.WarnOfLivingPrimariesAsync(site, mirrors, caller, cancellation)
                    : WarnOfNeedsAsync(site, mirrors, caller, cancellation)
        );
    }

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
                return "is secondary" + NoteOfNoCopy(mirror);
            },
            caller,
            cancellation,
            then: (wishes, pool, _, _) => wishes.GiveBackAsync(pool)
        );

    /// <summary>Lets a demoted site follow the other after a forced failover.</summary>
    public Task<MirrorResults> ResyncAsync(
        ResyncMirrorRequest request,
        Caller caller,
        CancellationToken cancellation
    ) => ChangeEachAsync(request.Name, ResyncOneAsync, caller, cancellation);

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
            cancellation,
            withEarlier: request.End
        );

    // Such a copy is promoted all the same, because it may be all that is left of the volume.
    private static string AdviceForOrphan(MirrorRecord mirror) =>
        mirror.Common is null && mirror.Newest?.Site == mirror.Plan.Peer
            ? ". The peer had ended this mirror, and may have newer data under this or another name: run "
                + $"'storage mirror disable {mirror.Name}' before it returns, which leaves ordinary volumes here"
            : "";

    private static string NoteOfNoCopy(MirrorRecord mirror) =>
        mirror is { Role: MirrorRole.Secondary, Members: [] }
            ? ", but has no copy here yet. A volume of the same name is not part of it, and stays writable: see "
                + "'storage mirror status'"
            : "";

    private static async Task<string> ResyncOneAsync(MirrorAdmin admin, MirrorRecord mirror)
    {
        try
        {
            if (await admin.ResyncAsync(mirror.Name) is { } kept)
            {
                return $"follows the peer again; what this site had is in each volume's snapshot {kept}";
            }

            // An earlier try may have done the work, or the monitors when a newer mirror took the volumes over.
            List<VolumeName> earlier = await admin.ListDivergedAsync(mirror);
            return "follows the peer already"
                + (
                    earlier.Count == 0
                        ? NoteOfNoCopy(mirror)
                        : $"; what this site once had is in {string.Join(", ", earlier)}"
                );
        }
        catch (VolumeException)
        {
            if (await admin.ForeseeHandOverAsync(mirror) is not { } kept)
            {
                throw;
            }

            return "gives way to the peer's newer mirror, which copies everything"
                + (kept.Length == 0 ? "" : $"; what this site had stays in each volume's snapshot {kept}");
        }
    }

    // After a planned switch the status lists what the other site needs, so this is the last time that they are told.
    private static async Task WarnOfNeedsAsync(
        MirrorSite site,
        MirrorRecord[] mirrors,
        Caller caller,
        CancellationToken cancellation
    )
    {
        IEnumerable<MirrorRecord> copies = mirrors.Where(one => one.Role != MirrorRole.Primary);
        foreach (
            string need in (await FailoverNeeds.FindAsync(site, copies, cancellation))
                .Values.SelectMany(needs => needs)
                .Distinct()
        )
        {
            caller.Warn(need);
        }
    }

    // A promoted site mirrors its new volumes as the peer did.
    private static async Task TakeOverAsync(PoolWishes wishes, string pool, bool isWhole, Caller caller)
    {
        if (await wishes.TakeOverAsync(pool, isWhole))
        {
            caller.Warn($"new volumes of pool {pool} are mirrored from here now, with the plan that the peer had");
        }
    }

    private async Task<MirrorResults> ChangeEachAsync(
        string name,
        Func<MirrorAdmin, MirrorRecord, Task<string>> change,
        Caller caller,
        CancellationToken cancellation,
        bool endsPool = false,
        PoolStep? then = null,
        bool withEarlier = false,
        Func<MirrorSite, MirrorRecord[], Task>? first = null
    )
    {
        using MirrorSession session = await MirrorSession.OpenAsync(context, caller, cancellation);
        (MirrorRecord[] mirrors, string? pool) = await session.FindMirrorsAsync(name, cancellation);
        if (withEarlier && pool is null)
        {
            mirrors = [.. mirrors, .. await new MirrorAdmin(session.Site, cancellation).ListEarlierAsync(mirrors[0])];
        }

        await (first?.Invoke(session.Site, mirrors) ?? Task.CompletedTask);
        var wishes = new PoolWishes(session.Site, cancellation);
        if (endsPool && pool is not null)
        {
            await wishes.SetAsync(pool, null);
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
        if (then is not null)
        {
            string changed = pool ?? VolumeName.Parse(mirrors[0].Name).Pool;
            await then(wishes, changed, pool is not null, results.TrueForAll(one => one.Done));
        }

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
