using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>A volume's snapshot, and what became of the freeze for it.</summary>
/// <param name="Part">The volume with its <see cref="VolumeInfo.Snapshot"/>.</param>
/// <param name="Result">Its mark.</param>
internal sealed record MarkedSnapshot(VolumeInfo Part, FreezeResult Result)
{
    public bool HasFailed => Result.State == FreezeResults.Failed;
}

/// <summary>Takes snapshots while their volumes' guests are frozen, and marks each with the result. One instance serves
/// one command, job or run of a schedule, and remembers the agents that do not answer.</summary>
/// <param name="store">The volumes.</param>
/// <param name="options">The time limits.</param>
/// <param name="caller">Takes warnings. Its rights decide which further disks of a guest are taken.</param>
/// <param name="wish">Whether a freeze has to succeed.</param>
internal sealed class GuestFreezer(VolumeStore store, FreezeOptions options, Caller caller, FreezeWish wish)
{
    private readonly Dictionary<string, long> _silentAgents = [];
    private readonly SnapshotSets _sets = new(store);

    /// <summary>A further condition for the other disks of a guest.</summary>
    public Func<VolumeInfo, bool> Admits { get; init; } = static _ => true;

    /// <summary>Refuses a request for a freeze that this cluster or this process cannot serve.</summary>
    /// <exception cref="ServiceException">An upgrade is unfinished, or the process has a tenant's identity.</exception>
    public static async Task RequireAsync(ServiceContext context, VolumeName subject, CancellationToken cancellation)
    {
        await JobService.RequireLevelAsync(context, "freezes of guests", cancellation, FormatLevel.Freezes);
        if (
            context.Client.Map!.FindPool(subject.Pool) is { } pool
            && context.Store.Tenant.IsConfined(pool.Id, Access.Write)
        )
        {
            throw new ServiceException(
                ErrorCode.NotPermitted,
                "an identity with rights to namespaces only has guests frozen through a gateway's API"
            );
        }
    }

    /// <summary>Takes a snapshot of a volume, and of the other disks of its guest, at one instant.</summary>
    /// <param name="volume">The volume, for which the caller has the rights.</param>
    /// <param name="name">The snapshots' name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The snapshots, that of the volume first.</returns>
    /// <exception cref="VolumeException">A disk has a snapshot of that name, or can take none.</exception>
    /// <exception cref="ServiceException">A freeze that is required has failed.</exception>
    public async Task<List<MarkedSnapshot>> TakeAsync(VolumeInfo volume, string name, CancellationToken cancellation) =>
        await TakeAsync(
            async () => await _sets.PrepareAsync(await FindDisksAsync(volume, cancellation), name, cancellation),
            async disks => await _sets.CreateAsync(disks, name, cancellation),
            parts => _sets.RemoveAsync(parts, cancellation).AsTask(),
            cancellation
        );

    /// <summary>The same for a name that only this job or run uses. If an earlier attempt has taken and marked all the
    /// snapshots, they are returned. Whatever else it has left is removed.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="name">The snapshots' name.</param>
    /// <param name="makeRoom">Called for each disk that has too many snapshots.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<List<MarkedSnapshot>> TakeOnceAsync(
        VolumeInfo volume,
        string name,
        Func<VolumeInfo, Task> makeRoom,
        CancellationToken cancellation
    )
    {
        List<VolumeInfo> disks = await FindDisksAsync(volume, cancellation);
        List<VolumeInfo> left = await _sets.FindAsync(disks, name, cancellation);
        if (
            left.Count == disks.Count
            && left.DistinctBy(part => part.Snapshot!.CreatedUnixMilliseconds).Count() == 1
            && await FindMarksAsync(left, cancellation) is { } taken
        )
        {
            return taken;
        }

        await _sets.RemoveAsync(left, cancellation);
        foreach (VolumeInfo disk in disks.Where(VolumeGuards.IsAtSnapshotLimit))
        {
            await makeRoom(await store.Headers.RereadAsync(disk, cancellation));
        }

        return await TakeAsync(volume, name, cancellation);
    }

    /// <summary>Takes a new snapshot of a group, while the guests of all its volumes are frozen.</summary>
    /// <param name="groups">Checks the caller's rights to each volume that it finds.</param>
    /// <param name="name">The group with the snapshot's name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">The group has that snapshot, or can take none.</exception>
    /// <exception cref="ServiceException">A freeze that is required has failed.</exception>
    public async Task<VolumeGroupSnapshot> TakeAsync(
        VolumeGroups groups,
        VolumeName name,
        CancellationToken cancellation
    )
    {
        VolumeGroupSnapshot? taken = null;
        await TakeAsync(
            async () =>
                await groups.GetGroupAsync(name, cancellation) is var group
                && group.Find(VolumeGuards.NeedSnapshot(name)) is not { IsWhole: true }
                    ?
                    [
                        .. (await groups.ReadGroupAsync(group, cancellation)).Where(one =>
                            !DriverVolumes.IsDeleted(one)
                        ),
                    ]
                    : throw new VolumeException(VolumeProblem.Exists, $"snapshot {name} exists"),
            async _ =>
                await ReadPartsAsync(taken = await groups.CreateGroupSnapshotAsync(name, cancellation), cancellation),
            _ => groups.RemoveGroupSnapshotAsync(name, cancellation).AsTask(),
            cancellation
        );
        return taken!;
    }

    /// <summary>Reads the parts of a group's snapshot, each as its volume's <see cref="VolumeInfo.Snapshot"/>.
    /// </summary>
    public async Task<List<VolumeInfo>> ReadPartsAsync(VolumeGroupSnapshot snapshot, CancellationToken cancellation) =>
        [
            .. (await store.Groups.ReadPartsAsync(snapshot, cancellation)).Select(one =>
                one.Volume with
                {
                    Snapshot = one.Part,
                }
            ),
        ];

    /// <summary>Reads the marks of snapshots; null unless each has one that satisfies the wish.</summary>
    public async Task<List<MarkedSnapshot>?> FindMarksAsync(
        IEnumerable<VolumeInfo> parts,
        CancellationToken cancellation
    )
    {
        var marked = new List<MarkedSnapshot>();
        foreach (VolumeInfo part in parts)
        {
            if (
                part.Snapshot!.State != SnapshotState.Ready
                || await FreezeMarks.FindAsync(store.Client, part, part.Snapshot, cancellation) is not { } result
            )
            {
                return null;
            }

            marked.Add(new MarkedSnapshot(part, result));
        }

        return wish == FreezeWish.Require && marked.Exists(one => one.HasFailed) ? null : marked;
    }

    /// <summary>Judges snapshots that a repeated request has found. It warns unless they were frozen.</summary>
    /// <exception cref="ServiceException">They were not, and the freeze is required.</exception>
    public async Task AcceptExistingAsync(
        IEnumerable<VolumeInfo> parts,
        VolumeName name,
        CancellationToken cancellation
    )
    {
        if (await FindMarksAsync(parts, cancellation) is not { } marked || marked.Exists(one => one.HasFailed))
        {
            string text = $"snapshot {name} exists, but was not frozen: remove it first, or choose another name";
            caller.Warn(wish == FreezeWish.Require ? throw new ServiceException(ErrorCode.Exists, text) : text);
        }
    }

    private static ServiceException Refusal(MarkedSnapshot failed) =>
        new(ErrorCode.Refused, $"a freeze is required, but {FreezeResults.Explain(failed.Part.Name, failed.Result)}");

    // A tenant can name any volume in the note of its own. So another disk counts only if its note names this one too.
    private async Task<List<VolumeInfo>> FindDisksAsync(VolumeInfo volume, CancellationToken cancellation)
    {
        List<VolumeInfo> disks = [await store.Headers.RereadAsync(volume, cancellation)];
        GuestRecord? note = await GuestNotes.FindAsync(store.Client, volume, cancellation);
        foreach (Guid uuid in note?.Disks.Select(Guid.Parse).Except([volume.Uuid]) ?? [])
        {
            if (
                await TryFindAsync(uuid, cancellation) is { IsInTrash: false, Info: { IsIdle: true } other }
                && other is { IsRemoving: false, Mirror.IsCopy: false }
                && MayWrite(other)
                && await GuestNotes.FindAsync(store.Client, other, cancellation) is { } theirs
                && theirs.Uuid == note!.Uuid
                && theirs.Disks.Contains(volume.Uuid.ToString())
            )
            {
                disks.Add(other);
            }
        }

        return disks;
    }

    private async Task<FoundVolume?> TryFindAsync(Guid uuid, CancellationToken cancellation)
    {
        try
        {
            return await store.Lookup.FindAsync(uuid, cancellation);
        }
        catch (Exception e) when (ServiceException.CodeOf(e) == ErrorCode.NotPermitted)
        {
            return null; // the caller is warned that the guest has further disks
        }
    }

    private bool MayWrite(VolumeInfo volume) =>
        store.Client.Map is { } map
        && map.FindPool(volume.PoolId) is { } pool
        && caller.Principal.RightsIn(map)?.OnVolumes(pool, volume.Name.Namespace) == Access.All
        && Admits(volume);

    private async Task<List<MarkedSnapshot>> TakeAsync(
        Func<Task<List<VolumeInfo>>> find,
        Func<IReadOnlyList<VolumeInfo>, Task<List<VolumeInfo>>> take,
        Func<List<VolumeInfo>, Task> discard,
        CancellationToken cancellation
    )
    {
        FreezeRound round = await FreezeAsync(find, cancellation);
        List<VolumeInfo> parts;
        try
        {
            if (wish == FreezeWish.Require && Judge(round, round.Volumes).Find(one => one.HasFailed) is { } hopeless)
            {
                throw Refusal(hopeless);
            }

            parts = await take(round.Volumes);
            await round.ThawAsync(cancellation);
        }
        finally
        {
            await round.EndAsync();
        }

        List<MarkedSnapshot> marked = Judge(round, parts);
        if (wish == FreezeWish.Require && marked.Find(one => one.HasFailed) is { } failed)
        {
            await discard(parts);
            throw Refusal(failed);
        }

        foreach (MarkedSnapshot one in marked)
        {
            await FreezeMarks.WriteAsync(store, one.Part, one.Result, cancellation);
            if (one.HasFailed)
            {
                caller.Warn(FreezeResults.Explain(one.Part.Name, one.Result));
            }
        }

        foreach (GuestRecord guest in round.FindPartlyTaken())
        {
            caller.Warn($"guest {guest.Name} has further disks, which are not in the group or not within your rights");
        }

        return marked;

        static List<MarkedSnapshot> Judge(FreezeRound round, IEnumerable<VolumeInfo> volumes) =>
            [.. volumes.Select(volume => new MarkedSnapshot(volume, round.Judge(volume)))];
    }

    // The caller has to end the round.
    private async Task<FreezeRound> FreezeAsync(Func<Task<List<VolumeInfo>>> find, CancellationToken cancellation)
    {
        for (long began = store.Time.GetTimestamp(); ; )
        {
            bool isLast = store.Time.GetElapsedTime(began) >= options.Discovery;
            var round = new FreezeRound(
                store,
                options,
                await VolumeListing.EachAsync(await find(), async volume =>
                    (volume, await GuestNotes.FindAsync(store.Client, volume, cancellation))
                )
            );
            try
            {
                // No guest is frozen in vain for a note that is known to be missing.
                await (
                    isLast || !round.IsOutdated ? round.FreezeAsync(_silentAgents, cancellation) : Task.CompletedTask
                );
                if (isLast || !(round.IsOutdated || await HasMissedDisksAsync(round)))
                {
                    await round.ForgetAbsentAsync(cancellation);
                    return round;
                }
            }
            catch
            {
                await round.EndAsync();
                throw;
            }

            await round.EndAsync();
            await Task.Delay(options.Survey / 3, store.Time, cancellation);
        }

        // An agent writes a guest's notes one by one, and has written them all only when it freezes the guest.
        async Task<bool> HasMissedDisksAsync(FreezeRound round) =>
            round.FindPartlyTaken().Any() && (await find()).Count > round.Volumes.Count;
    }
}
