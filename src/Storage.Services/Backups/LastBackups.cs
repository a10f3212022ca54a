using Storage.Backup;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Keeps volumes' <see cref="BackupMark"/>s for one bucket true. Runs on the thread pool.</summary>
/// <param name="store">The volumes; used on their loop only.</param>
/// <param name="loop">Leads to that loop.</param>
/// <param name="repository">The bucket's backups.</param>
/// <param name="access">The caller.</param>
internal sealed class LastBackups(VolumeStore store, LoopCalls loop, Repository repository, BackupAccess access)
{
    /// <summary>Tells the caller that a volume's backups do not follow it to another name. Runs on the loop.</summary>
    public static async Task WarnOfFormerNameAsync(
        VolumeStore store,
        VolumeInfo volume,
        VolumeName former,
        Caller caller,
        CancellationToken cancellation
    )
    {
        if (await BackupMark.ReadAsync(store.Client, volume, cancellation) is [_, ..])
        {
            caller.Warn($"the backups that {former} has so far keep the name under which they were made");
        }
    }

    /// <summary>Notes a backup that stands, unless it is that of an older snapshot.</summary>
    public Task NoteAsync(VolumeInfo volume, BackupName backup, CancellationToken cancellation) =>
        loop.RunAsync(async () =>
        {
            // A mark from the future was made by a wrong clock.
            if (
                await FindAsync(store, volume, cancellation) is not { } known
                || known.Time < backup.Time
                || known.Time > store.Time.GetUtcNow()
            )
            {
                await WriteAsync(store, volume, backup, cancellation);
            }
        });

    /// <summary>Moves the marks of removed backups back to the newest ones that are left.</summary>
    /// <param name="removed">The backups.</param>
    /// <param name="volumeIds">The ids of their volumes, as far as they could be read.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task ForgetAsync(
        IEnumerable<BackupName> removed,
        IReadOnlyDictionary<BackupName, string> volumeIds,
        CancellationToken cancellation
    )
    {
        using var round = new PoolRound(store);
        foreach (
            IGrouping<(string Volume, string? Id), BackupName> gone in removed.GroupBy(backup =>
                (backup.Volume, volumeIds.GetValueOrDefault(backup))
            )
        )
        {
            try
            {
                if (await loop.RunAsync(() => FindMarkedAsync(round.Store, gone, cancellation)) is { } volume)
                {
                    BackupName? left = await FindNewestAsync(gone.Key.Volume, gone.Key.Id ?? volume.Id, cancellation);
                    await loop.RunAsync(() => WriteAsync(round.Store, volume, left, cancellation));
                }
            }
            catch (Exception e) when (e is SilentPoolException or Wire.MalformedDataException)
            {
                access.Caller.Warn(
                    $"lists may still show a removed backup as the last of {gone.Key.Volume}: {e.Message}"
                );
            }
        }
    }

    // The volume may have been renamed or moved since its backup.
    private static async ValueTask<VolumeInfo?> FindVolumeAsync(
        VolumeStore volumes,
        VolumeName name,
        string? id,
        CancellationToken cancellation
    )
    {
        if (id is null || volumes.Client.Map!.FindPool(name.Pool) is not { } pool)
        {
            return await volumes.GetAsync(name, cancellation).OrNullAsync();
        }

        VolumeInfo? found = await volumes.Moved.ReadAsync(new VolumePlace(pool.Id, id), cancellation);
        return found?.MovedTo is { } place ? await volumes.Moved.ReadAsync(place, cancellation) : found;
    }

    private async ValueTask<VolumeInfo?> FindMarkedAsync(
        VolumeStore volumes,
        IGrouping<(string Volume, string? Id), BackupName> gone,
        CancellationToken cancellation
    ) =>
        await FindVolumeAsync(volumes, VolumeName.Parse(gone.Key.Volume), gone.Key.Id, cancellation) is { } volume
        && await FindAsync(volumes, volume, cancellation) is { } mark
        && gone.Any(backup => backup.Time == mark.Time)
            ? volume
            : null;

    private async Task<BackupName?> FindNewestAsync(string volume, string id, CancellationToken cancellation) =>
        await BackupOrder.FindNewestAsync(
            repository,
            await repository.ListAsync(volume, cancellation),
            access.Horizon,
            cancellation
        )
            is { } newest
        && (await repository.ReadAsync(newest, cancellation)).VolumeId == id
            ? newest
            : null;

    private async ValueTask<BackupMark?> FindAsync(
        VolumeStore volumes,
        VolumeInfo volume,
        CancellationToken cancellation
    ) =>
        (await BackupMark.ReadAsync(volumes.Client, volume, cancellation)).Find(mark =>
            mark.Repository == repository.Id
        );

    private ValueTask WriteAsync(
        VolumeStore volumes,
        VolumeInfo volume,
        BackupName? backup,
        CancellationToken cancellation
    ) =>
        BackupMark.WriteAsync(
            volumes.Client,
            volume,
            repository.Id,
            backup is null ? null : new BackupMark(repository.Id, backup.Time, access.Target),
            cancellation
        );
}
