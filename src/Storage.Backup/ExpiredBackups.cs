using System.Globalization;

namespace Storage.Backup;

/// <summary>
/// Puts off garbage collection, which reads the index of every backup and lists every chunk, until it is worth that.
/// A backup that a retention rule has removed leaves an empty object <c>expired/TIME-SESSION</c> until a collection has
/// freed its space.
/// </summary>
/// <param name="repository">The repository.</param>
public sealed class ExpiredBackups(Repository repository)
{
    private const string Folder = "expired/";

    private static readonly TimeSpan s_longestDelay = TimeSpan.FromDays(1);

    /// <summary>Removes those of some backups of one volume that no rule keeps; see
    /// <see cref="Retention.FindExpired"/> for their order and the horizon.</summary>
    /// <returns>Those that were removed.</returns>
    public async Task<IReadOnlyList<BackupName>> ExpireAsync(
        IReadOnlyList<BackupName> backups,
        Retention rules,
        DateTimeOffset horizon,
        CancellationToken cancellation
    )
    {
        IReadOnlyList<BackupName> expired = rules.FindExpired(backups, backup => backup.Time, horizon);
        foreach (BackupName backup in expired)
        {
            await RemoveAsync(backup, cancellation);
        }

        return expired;
    }

    /// <summary>Removes a backup, and notes that its space is still to be freed.</summary>
    public async Task RemoveAsync(BackupName backup, CancellationToken cancellation)
    {
        string key = string.Create(
            CultureInfo.InvariantCulture,
            $"{Folder}{BackupName.TimeText(repository.Time.GetUtcNow())}-{backup.Session:x8}"
        );
        await repository.Bucket.WriteAsync(key, repository.Vault.Seal(key, []), cancellation);
        await repository.RemoveAsync(backup, cancellation);
    }

    /// <summary>Whether a backup has waited for a day, or as many have expired as are left. A note that a wrong clock
    /// has dated ahead may be of any age.</summary>
    public async Task<bool> IsCollectionDueAsync(CancellationToken cancellation)
    {
        List<string> waiting = await ListAsync(cancellation);
        string dayAgo = Folder + BackupName.TimeText(repository.Time.GetUtcNow() - s_longestDelay);
        string dayAhead = Folder + BackupName.TimeText(repository.Time.GetUtcNow() + s_longestDelay);
        return waiting.Count > 0
            && (
                waiting.Exists(key =>
                    string.CompareOrdinal(key, dayAgo) < 0 || string.CompareOrdinal(key, dayAhead) > 0
                )
                || !await repository
                    .Bucket.ListAsync(BackupName.Folder, cancellation)
                    .Skip(waiting.Count)
                    .AnyAsync(cancellation)
            );
    }

    /// <summary>Collects garbage now.</summary>
    /// <param name="notice">Told whom it waits for; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<GarbageReport> CollectAsync(Action<string>? notice, CancellationToken cancellation)
    {
        List<string> waiting = await ListAsync(cancellation);
        GarbageReport report = await new GarbageCollector(repository, notice).RunAsync(cancellation);

        // One note stays while chunks wait for running backups, so that a later run comes back for them.
        await Parallel.ForEachAsync(
            waiting.SkipLast(report.Waiting > 0 ? 1 : 0),
            new ParallelOptions { MaxDegreeOfParallelism = Repository.Parallelism, CancellationToken = cancellation },
            async (key, stop) => await repository.Bucket.RemoveAsync(key, stop)
        );
        return report;
    }

    private async Task<List<string>> ListAsync(CancellationToken cancellation) =>
        await repository.Bucket.ListAsync(Folder, cancellation).ToListAsync(cancellation);
}
