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
    public async Task ForgetAsync(IEnumerable<BackupName> removed, CancellationToken cancellation)
    {
        using var round = new PoolRound(store);
        foreach (IGrouping<string, BackupName> gone in removed.GroupBy(backup => backup.Volume))
        {
            try
            {
                if (await loop.RunAsync(() => FindMarkedAsync(round.Store, gone, cancellation)) is { } volume)
                {
                    BackupName? left = await FindNewestAsync(volume, cancellation);
                    await loop.RunAsync(() => WriteAsync(round.Store, volume, left, cancellation));
                }
            }
            catch (Exception e) when (e is SilentPoolException or Wire.MalformedDataException)
            {
                access.Caller.Warn($"lists may still show a removed backup as the last of {gone.Key}: {e.Message}");
            }
        }
    }

    private async ValueTask<VolumeInfo?> FindMarkedAsync(
        VolumeStore volumes,
        IGrouping<string, BackupName> gone,
        CancellationToken cancellation
    ) =>
        await volumes.GetAsync(VolumeName.Parse(gone.Key), cancellation).OrNullAsync() is { } volume
        && await FindAsync(volumes, volume, cancellation) is { } mark
        && gone.Any(backup => backup.Time == mark.Time)
            ? volume
            : null;

    private async Task<BackupName?> FindNewestAsync(VolumeInfo volume, CancellationToken cancellation) =>
        await repository.ListAsync(volume.Name.ToString(), cancellation) is [.., var newest]
        && (await repository.ReadAsync(newest, cancellation)).VolumeId == volume.Id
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
