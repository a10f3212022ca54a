using Storage.Backup;
using Storage.Cluster;

namespace Storage.Services;

/// <summary>Applies retention rules, and frees the space of removed backups. Runs on the thread pool.</summary>
/// <param name="repository">The backups.</param>
/// <param name="access">The caller.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class BackupPruning(Repository repository, BackupAccess access, CancellationToken cancellation)
{
    private readonly ExpiredBackups _expired = new(repository);

    /// <summary>Asks whether rules may remove backups now. Without a cluster, the store's clock is the witness.
    /// </summary>
    /// <returns>Why not, and what to do; null if they may.</returns>
    public async Task<string?> FindDoubtAsync()
    {
        if (access.ClusterTime is { } cluster)
        {
            return cluster.Judge().Doubt;
        }

        StoreDates dates = await repository.Bucket.ReadDatesAsync(RepositorySettings.Key, cancellation);
        return repository.Time.GetUtcNow() - dates.Now is { } error && error.Duration() > ClusterClock.Tolerance
            ? $"this machine's clock is {ClusterClock.Describe(error)} that of the backups' store; set the wrong one"
            : null;
    }

    /// <summary>Removes those backups of some volumes that no rule keeps, and returns their names. The rules count the
    /// backups of tenants apart, or a tenant could push an operator's out by making many. A tenant's rules also leave
    /// the backups of release 1.4 alone, since any of them may be an operator's. Without a cluster there is no
    /// <paramref name="history"/>.</summary>
    public async Task<List<string>> ExpireAsync(IEnumerable<string> volumes, Retention rules, BackupHistory? history)
    {
        var removed = new List<string>();
        foreach (string volume in volumes.Distinct().ToArray())
        {
            IReadOnlyList<BackupName> all = await repository.ListAsync(volume, cancellation);
            if (rules.FindExpired(all, backup => backup.Time).Count == 0)
            {
                continue; // then none expires in a part of them either
            }

            List<(BackupName Name, VolumeBackup? Content)> read = await ReadAsync(all, static (_, _) => { });
            if (!access.Rights.IsOperator && read.Exists(IsUnmarked))
            {
                access.Caller.Warn(
                    $"the backups of {volume} that release 1.4 or an older one has made may be an operator's, so only "
                        + "an operator can remove them"
                );
            }

            foreach (
                var apart in access.Rights.IsOperator
                    ? read.GroupBy(backup => backup.Content?.ByOperator is false)
                    : read.Where(backup => backup.Content?.ByOperator is false).GroupBy(_ => true)
            )
            {
                removed.AddRange(await RemoveExpiredAsync([.. apart], rules, history));
            }
        }

        return removed;
    }

    /// <summary>Removes those of the caller's backups of one series that no rule keeps. It reads the description of
    /// each backup of the volumes.</summary>
    /// <param name="made">The backup that was just made of each volume. A later one has its time from a wrong clock, so
    /// it stays and displaces no other.</param>
    /// <param name="series">See <see cref="VolumeBackup.Series"/>.</param>
    /// <param name="rules">Which stay.</param>
    /// <param name="history">Asks the cluster.</param>
    public async Task ExpireSeriesAsync(
        IEnumerable<BackupName> made,
        string series,
        Retention rules,
        BackupHistory history
    )
    {
        foreach (BackupName newest in made)
        {
            List<(BackupName Name, VolumeBackup? Content)> read = await ReadAsync(
                (await repository.ListAsync(newest.Volume, cancellation)).Where(backup => backup.Time <= newest.Time),
                (backup, why) => access.Caller.Warn($"backup {backup} cannot be read, so no rule removes it: {why}")
            );
            read.RemoveAll(one => one.Content?.Series != series);
            read.RemoveAll(one => one.Content!.ByOperator == !access.Rights.IsOperator);
            if (
                !access.Rights.IsOperator
                && read.Exists(IsUnmarked)
                && !await history.IsOfTenantsScheduleAsync(newest, series)
            )
            {
                read.RemoveAll(IsUnmarked);
            }

            await RemoveExpiredAsync(read, rules, history);
        }
    }

    /// <summary>Reads backups that the caller wants to remove, and refuses unless it may remove all.</summary>
    /// <returns>The id of the volume of each one that can be read.</returns>
    /// <exception cref="ServiceException">One is an operator's, and the caller is none.</exception>
    public async Task<Dictionary<BackupName, string>> ReadRemovableAsync(IEnumerable<BackupName> backups)
    {
        List<(BackupName Name, VolumeBackup? Content)> read = await ReadAsync(backups, static (_, _) => { });
        foreach ((BackupName name, VolumeBackup? content) in access.Rights.IsOperator ? [] : read)
        {
            if (content is null || BackupAccess.IsOperators(content))
            {
                string why = content switch
                {
                    null => "cannot be read",
                    { ByOperator: null } => "is from a release that did not note who made it",
                    _ => "is an operator's",
                };
                throw new ServiceException(
                    ErrorCode.NotPermitted,
                    $"nothing was removed: backup {name} {why}, so only an operator can remove it"
                );
            }
        }

        return read.Where(one => one.Content is not null).ToDictionary(one => one.Name, one => one.Content!.VolumeId);
    }

    /// <summary>Frees space. That reads the index of the whole bucket, so only operators can have it done early.
    /// </summary>
    public async Task CollectAsync(bool evenIfNotDue)
    {
        bool insists = evenIfNotDue && access.Rights.IsOperator;
        if (!insists && !await _expired.IsCollectionDueAsync(cancellation))
        {
            return;
        }

        // A collection holds the names of all chunks in memory, and it becomes due for all of a target's users at once.
        if (access.Collecting is { } gate && !await gate.WaitAsync(insists ? Timeout.Infinite : 0, cancellation))
        {
            return;
        }

        try
        {
            GarbageReport report = await _expired.CollectAsync(access.OperatorNotice, cancellation);
            if (report.Waiting > 0)
            {
                access.OperatorNotice?.Invoke(
                    $"{report.Waiting} chunks are freed the next time, because backups are running"
                );
            }
        }
        catch (Exception e) when (!access.TellsAll && e is BackupException or Wire.MalformedDataException)
        {
            // The cause may be another tenant's backup, which must neither be named nor fail a tenant's work.
            const string Text = "no space was freed; 'storage volume backup prune' tells an operator why";
            if (access.Rights.IsOperator)
            {
                throw new ServiceException(BackupFailures.CodeOf(e), Text, e);
            }

            access.Caller.Warn(Text);
        }
        finally
        {
            access.Collecting?.Release();
        }
    }

    private static bool IsUnmarked((BackupName, VolumeBackup? Content) backup) =>
        backup.Content is { ByOperator: null };

    // The backups have one name. Several volumes may have had that name, and the newest may be empty.
    private async Task<List<string>> RemoveExpiredAsync(
        List<(BackupName Name, VolumeBackup? Content)> backups,
        Retention rules,
        BackupHistory? history
    )
    {
        var removed = new List<string>();
        if (rules.FindExpired(backups, one => one.Name.Time).Count == 0)
        {
            return removed;
        }

        DateTimeOffset horizon = access.Horizon;
        backups = BackupOrder.Sort(backups, horizon);
        foreach ((BackupName ahead, _) in backups.Where(one => one.Name.Time > horizon))
        {
            access.Caller.Warn(
                $"backup {ahead} is dated in the future, so no rule counts or removes it; 'storage volume backup rm' "
                    + "removes it"
            );
        }

        string? newest = backups.LastOrDefault(one => one.Content is not null).Content?.VolumeId;
        ILookup<string?, BackupName> volumes = backups.ToLookup(
            one => one.Content?.VolumeId ?? newest,
            one => one.Name
        );
        if (volumes.Count > 1 && history is not null && await history.HasReplacedItsOriginalAsync(backups[^1].Name))
        {
            volumes = backups.ToLookup(_ => newest, one => one.Name);
        }

        if (volumes.Count > 1)
        {
            access.Caller.Warn(
                $"{volumes.Count} volumes were called {backups[0].Name.Volume}, and the rules keep backups of each; "
                    + "'storage volume backup rm' removes those of a former one"
            );
        }

        foreach (IGrouping<string?, BackupName> ofOne in volumes)
        {
            foreach (BackupName expired in await _expired.ExpireAsync([.. ofOne], rules, horizon, cancellation))
            {
                access.Caller.Warn($"removed {expired}");
                access.Caller.Removed(expired.ToString());
                removed.Add(expired.ToString());
            }
        }

        return removed;
    }

    private Task<List<(BackupName Name, VolumeBackup? Content)>> ReadAsync(
        IEnumerable<BackupName> backups,
        Action<BackupName, string> damaged
    ) => BackupOrder.ReadAsync(repository, backups, damaged, cancellation);
}
