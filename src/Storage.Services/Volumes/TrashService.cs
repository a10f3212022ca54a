using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Lists, restores and purges removed volumes. The rights to one are those to the name that it had.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class TrashService(ServiceContext context)
{
    private VolumeStore Store => context.Store;

    /// <summary>Lists a page of what the caller may read in a pool's trash.</summary>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public async Task<TrashList> ListAsync(ListTrashRequest request, Caller caller, CancellationToken cancellation)
    {
        string pool = ReadableVolumes.PoolOf(request.Pool);
        ReadableVolumes readable = await ReadableVolumes.RequireAnyAsync(context, caller, pool, cancellation);
        int size = Pages.SizeOf(request.PageSize);
        int readAtOnce = readable.Contains(pool, null) ? size : Pages.Largest; // the keys do not tell the namespace
        var page = new TrashList();
        for (string after = Pages.KeyOf(request.PageToken); ; )
        {
            (List<TrashedVolume> some, bool more) = await Store.Trash.ReadPageAsync(
                pool,
                after,
                readAtOnce,
                cancellation
            );
            foreach (TrashedVolume volume in some.Where(volume => readable.Contains(volume.Name)))
            {
                page.Volumes.Add(VolumeMessages.Describe(volume));
                if (page.Volumes.Count == size)
                {
                    page.NextPageToken = more || volume != some[^1] ? Pages.TokenOf(volume.Id) : "";
                    return page;
                }
            }

            if (!more)
            {
                return page;
            }

            after = some[^1].Id;
        }
    }

    /// <summary>Gives a removed volume a name again, or returns the one that the same request has restored.</summary>
    /// <exception cref="VolumeException">The name is taken, or the volume's purge has begun.</exception>
    /// <exception cref="ServiceException">The trash has no such volume, or several of that name.</exception>
    public async Task<Contracts.Volume> RestoreAsync(
        RestoreFromTrashRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName wanted = await ParseAsync(request.Volume, caller, cancellation) ?? throw Missing(request.Volume);
        if (await FindAsync(wanted, caller, cancellation) is { } found)
        {
            VolumeName name = request.NewName.Length == 0 ? found.Name : found.Name.ParseBeside(request.NewName);
            await context.Rights.RequireAsync(caller, name.Pool, name.Namespace, Access.All, cancellation);
            var place = new VolumePlace((await Store.Directory.FindPoolAsync(wanted, cancellation)).Id, found.Id);
            await FormerNames.NoteAsync(Store, place, FormerNames.InTrash(found.Name), cancellation);
            try
            {
                VolumeInfo? before = await Store.Moved.ReadAsync(place, cancellation);
                VolumeInfo back = await Store.Trash.RestoreAsync(found, name, cancellation);
                if (before is not null && UuidSuccession.FormerUuidOf(before) is var former && former != back.Uuid)
                {
                    caller.Warn(
                        $"volume {name} has a new UUID, WWN and vhost socket, because its restored backup has taken "
                            + $"the old ones (id:{former}); 'storage volume info {name}' shows its serial number"
                    );
                }

                await context.Dependents.SettleAsync(
                    PlannedChange.Of(ChangeKind.RestoreFromTrash, back),
                    caller,
                    cancellation
                );
                await ShareNamesakes.WarnAsync(context, caller, back, cancellation);
                return VolumeMessages.Describe(back);
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound && !request.MustExist)
            {
                // An earlier sending of this request may have restored it while this one waited for the lock.
                if (await FindRestoredAsync(wanted, request.NewName, caller, cancellation) is not { } meanwhile)
                {
                    throw;
                }

                return VolumeMessages.Describe(meanwhile);
            }
        }

        VolumeInfo? restored = request.MustExist
            ? null
            : await FindRestoredAsync(wanted, request.NewName, caller, cancellation);
        return VolumeMessages.Describe(restored ?? throw Missing(wanted.ToString()));
    }

    /// <summary>Removes one volume of the trash for good.</summary>
    /// <exception cref="ServiceException">The trash has several volumes of that name.</exception>
    public async Task<PurgeResult> PurgeAsync(
        PurgeFromTrashRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName? wanted = await ParseAsync(request.Volume, caller, cancellation);
        if (wanted is null || await FindAsync(wanted, caller, cancellation) is not { } found)
        {
            return request.MustExist ? throw Missing(wanted?.ToString() ?? request.Volume) : new PurgeResult();
        }

        await Store.Trash.PurgeAsync(found, caller.Progress, cancellation);
        return new PurgeResult { Purged = { VolumeMessages.Describe(found) } };
    }

    /// <summary>Removes what has expired in the trash of one pool, or of all. A failure does not stop the rest.
    /// </summary>
    public async Task<PurgeResult> PurgeExpiredAsync(
        PurgeExpiredTrashRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        string? pool = request.Pool.Length == 0 ? null : ReadableVolumes.PoolOf(request.Pool);
        await (
            pool is null
                ? context.Rights.RequireOperatorAsync(caller, cancellation)
                : context.Rights.RequireAsync(caller, pool, null, Access.All, cancellation)
        );
        var result = new PurgeResult();
        IReadOnlyList<TrashedVolume> gone = await Store.Trash.PurgeExpiredAsync(
            result.Failures.Add,
            pool,
            caller.Progress,
            cancellation
        );
        result.Purged.Add(gone.Select(VolumeMessages.Describe));
        return result;
    }

    private static ServiceException Missing(string wanted) =>
        new(ErrorCode.NotFound, $"no volume {wanted} in the trash; 'storage volume trash ls' shows it.");

    private static bool IsId(VolumeName wanted) => VolumeObjects.TryParseId(wanted.Name, out _);

    // Turns id:UUID into POOL/ID; null if no volume that the caller may read has that identifier.
    private async Task<VolumeName?> ParseAsync(string text, Caller caller, CancellationToken cancellation)
    {
        if (!CallerRights.IsIdentifier(text))
        {
            return VolumeName.Parse(text);
        }

        (FoundVolume? found, string? snapshot) = await context.Rights.FindAsync(caller, text, cancellation);
        return found is not null ? new VolumeName(found.Info.Name.Pool, found.Info.Id, snapshot)
            : await Removals.FindPlaceWithoutHeaderAsync(context, caller, text, cancellation) is (var pool, var id)
                ? new VolumeName(pool.Name, id)
            : null;
    }

    // Requires the right to write what it finds. An id tells no namespace, so what the caller may not read is missing.
    private async Task<TrashedVolume?> FindAsync(VolumeName wanted, Caller caller, CancellationToken cancellation)
    {
        if (!IsId(wanted))
        {
            await context.Rights.RequireAsync(caller, wanted.Pool, wanted.Namespace, Access.All, cancellation);
        }

        ReadableVolumes readable = await ReadableVolumes.RequireAnyAsync(context, caller, wanted.Pool, cancellation);
        VolumeGuards.RefuseSnapshot(wanted);
        TrashedVolume[] found =
        [
            .. (await Store.Trash.FindAsync(wanted, cancellation)).Where(one => readable.Contains(one.Name)),
        ];
        if (found.Length > 1)
        {
            throw new ServiceException(
                ErrorCode.Refused,
                $"{found.Length} removed volumes were called {wanted}: name the one by its id "
                    + $"({string.Join(", ", found.Select(volume => volume.Name with { Name = volume.Id }))})."
            );
        }

        if (found is not [var only])
        {
            return null;
        }

        await context.Rights.RequireAsync(caller, only.Name.Pool, only.Name.Namespace, Access.All, cancellation);
        return only;
    }

    private async Task<VolumeInfo?> FindRestoredAsync(
        VolumeName wanted,
        string newName,
        Caller caller,
        CancellationToken cancellation
    )
    {
        ReadableVolumes readable = await ReadableVolumes.OfAsync(context, caller, cancellation);
        long pool = (await Store.Directory.FindPoolAsync(wanted, cancellation)).Id;
        if (
            IsId(wanted)
            && await new VolumeNames(Store).FindAsync(pool, wanted.Name, cancellation) is (var present, false)
        )
        {
            return readable.Contains(present) && (newName.Length == 0 || present.ParseBeside(newName) == present)
                ? await Store.GetAsync(present, cancellation)
                : null;
        }

        VolumeName name = newName.Length == 0 ? wanted : wanted.ParseBeside(newName);
        return readable.Contains(name) && name.Snapshot is null
            ? await FormerNames.FindAsync(Store, name, FormerNames.InTrash(wanted), cancellation)
            : null;
    }
}
