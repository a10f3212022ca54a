using Storage.Backup;

namespace Storage.Services;

/// <summary>Tells in which order backups show their volume. Their dates cannot, since a wrong clock may have written
/// any. The ids of a volume's snapshots only grow, so they decide. Runs on the thread pool.</summary>
internal static class BackupOrder
{
    /// <summary>Finds the newest of the backups that have one name; null if there is none.</summary>
    /// <param name="repository">Where they are.</param>
    /// <param name="backups">The backups. Each description is read, unless there is only one.</param>
    /// <param name="horizon">A later date is in the future.</param>
    /// <param name="cancellation">Gives up.</param>
    public static async Task<BackupName?> FindNewestAsync(
        Repository repository,
        IReadOnlyList<BackupName> backups,
        DateTimeOffset horizon,
        CancellationToken cancellation
    ) =>
        backups is [var only]
            ? only
            : Sort(await ReadAsync(repository, backups, static (_, _) => { }, cancellation), horizon)
                .LastOrDefault()
                .Name;

    /// <summary>Selects the backups that a time can mean: those that bear exactly this time, or else those of the last
    /// day up to it that has any. Earlier days are left out, since a backup that was dated a year too early would
    /// otherwise answer for every day of that year.</summary>
    public static BackupName[] SelectMeant(IEnumerable<BackupName> backups, DateTimeOffset time) =>
        backups
            .Where(backup => backup.Time <= time)
            .GroupBy(backup => backup.Time == time ? -1 : (time - backup.Time).Days)
            .MinBy(day => day.Key)
            ?.ToArray()
        ?? [];

    /// <summary>Sorts backups that have one name, the oldest first. Dates decide only between volumes that have had
    /// the same name, and for a backup that cannot be read. A date after the horizon counts for nothing there.
    /// </summary>
    public static List<(BackupName Name, VolumeBackup? Content)> Sort(
        IEnumerable<(BackupName Name, VolumeBackup? Content)> backups,
        DateTimeOffset horizon
    )
    {
        var dated = new List<(DateTimeOffset Reached, (BackupName, VolumeBackup?) Backup)>();
        foreach (var ofVolume in backups.GroupBy(one => one.Content?.VolumeId ?? one.Name.Key))
        {
            // The latest date among a backup and those before it, so that the stable sort keeps the volume's order.
            DateTimeOffset reached = DateTimeOffset.MinValue;
            foreach (var one in ofVolume.OrderBy(one => one.Content?.SnapshotId))
            {
                reached = one.Name.Time > reached && one.Name.Time <= horizon ? one.Name.Time : reached;
                dated.Add((reached, one));
            }
        }

        return [.. dated.OrderBy(one => one.Reached).Select(one => one.Backup)];
    }

    /// <summary>Reads descriptions, without their pages and notes. That of a damaged backup is null, and a backup that
    /// was removed since it was listed is left out.</summary>
    public static async Task<List<(BackupName Name, VolumeBackup? Content)>> ReadAsync(
        Repository repository,
        IEnumerable<BackupName> backups,
        Action<BackupName, string> damaged,
        CancellationToken cancellation
    )
    {
        var read = new List<(BackupName, VolumeBackup?)>();
        await OrderedReads.RunAsync(
            backups.ToAsyncEnumerable(),
            (name, stop) => repository.Bucket.TryReadAsync(name.Key, stop),
            (name, bytes) =>
            {
                try
                {
                    if (bytes is not null)
                    {
                        var content = VolumeBackup.Open(repository.Vault, name, bytes, repository.ChunkSize);
                        read.Add((name, content with { Pages = [], Notes = null }));
                    }
                }
                catch (Wire.MalformedDataException e)
                {
                    damaged(name, e.Message);
                    read.Add((name, null));
                }

                return Task.CompletedTask;
            },
            cancellation
        );
        return read;
    }
}
