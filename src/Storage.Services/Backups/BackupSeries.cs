using Storage.Backup;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>The series of a backup job, and what only the cluster can tell of it. It is created on the client's loop,
/// and used on any thread.</summary>
/// <param name="name">See <see cref="VolumeBackup.Series"/>.</param>
/// <param name="store">The volumes, with the rights of the process.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class BackupSeries(string name, VolumeStore store, CancellationToken cancellation)
{
    private readonly LoopCalls _loop = new();

    public string Name => name;

    /// <summary>Whether the volume of a backup was restored from an earlier backup of its name.</summary>
    public Task<bool> HasReplacedItsOriginalAsync(BackupName backup) =>
        _loop.RunAsync(async () =>
            await store.GetAsync(VolumeName.Parse(backup.Volume), cancellation).OrNullAsync() is { } volume
            && await BackupSource.HasReplacedItsOriginalAsync(store, volume, cancellation)
        );

    /// <summary>Whether it is the series of a tenant's schedule beside the volume of a backup. The name alone proves
    /// nothing, since any request may bring any.</summary>
    public Task<bool> IsOfTenantsScheduleAsync(BackupName backup) =>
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
                ScheduledBackups.SeriesPrefix + one.Record.Tag == name && !one.IsOperators(store.Client.Map!)
            );
        });
}
