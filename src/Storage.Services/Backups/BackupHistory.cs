using Storage.Backup;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Tells retention rules what only the cluster knows of backups. It is created on the client's loop, and
/// used on any thread.</summary>
/// <param name="store">The volumes, with the rights of the process.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class BackupHistory(VolumeStore store, CancellationToken cancellation)
{
    private readonly LoopCalls _loop = new();

    /// <summary>Whether the volume of a backup was restored from an earlier backup of its name.</summary>
    public Task<bool> HasReplacedItsOriginalAsync(BackupName backup) =>
        _loop.RunAsync(async () =>
            await store.GetAsync(VolumeName.Parse(backup.Volume), cancellation).OrNullAsync() is { } volume
            && await BackupSource.HasReplacedItsOriginalAsync(store, volume, cancellation)
        );

    /// <summary>Whether a series is that of a tenant's schedule beside the volume of a backup. Its name alone proves
    /// nothing, since any request may bring any.</summary>
    public Task<bool> IsOfTenantsScheduleAsync(BackupName backup, string series) =>
        _loop.RunAsync(async () =>
        {
            var volume = VolumeName.Parse(backup.Volume);
            long pool = (await store.Directory.FindPoolAsync(volume, cancellation)).Id;
            List<StoredSchedule> schedules = await new ScheduleTable(store.Client, pool).ListAsync(
                $"{ScheduleTable.ScheduleKeys}{volume.Namespace}/",
                "",
                int.MaxValue,
                cancellation
            );
            return schedules.Exists(one =>
                ScheduledBackups.SeriesPrefix + one.Record.Tag == series && !one.IsOperators(store.Client.Map!)
            );
        });
}
