using Storage.Backup;

namespace Storage.Services;

/// <summary>Applies retention rules, and frees the space of removed backups. Runs on the thread pool.</summary>
/// <param name="repository">The backups.</param>
/// <param name="access">The caller.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class BackupPruning(Repository repository, BackupAccess access, CancellationToken cancellation)
{
    private readonly ExpiredBackups _expired = new(repository);

    /// <summary>Removes those backups of some volumes that no rule keeps, and returns their names. The rules count the
    /// backups of tenants apart, or a tenant could push an operator's out by making many. A tenant's rules also leave
    /// the backups of release 1.4 alone, since any of them may be an operator's.</summary>
    public async Task<List<string>> ExpireAsync(IEnumerable<string> volumes, Retention rules)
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
            if (!access.Rights.IsOperator && read.Exists(backup => backup.Content is { ByOperator: null }))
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
                removed.AddRange(await RemoveExpiredAsync(apart, rules));
            }
        }

        return removed;
    }

    /// <summary>Removes those of the caller's backups of one series that no rule keeps. It reads the description of
    /// each backup of the volumes.</summary>
    /// <param name="made">The backup that was just made of each volume. A later one has its time from a wrong clock, so
    /// it stays and displaces no other.</param>
    /// <param name="series">The series.</param>
    /// <param name="rules">Which stay.</param>
    public async Task ExpireSeriesAsync(IEnumerable<BackupName> made, BackupSeries series, Retention rules)
    {
        foreach (BackupName newest in made)
        {
            List<(BackupName Name, VolumeBackup? Content)> read = await ReadAsync(
                (await repository.ListAsync(newest.Volume, cancellation)).Where(backup => backup.Time <= newest.Time),
                (backup, why) => access.Caller.Warn($"backup {backup} cannot be read, so no rule removes it: {why}")
            );
            read.RemoveAll(one => one.Content?.Series != series.Name);
            read.RemoveAll(one => one.Content!.ByOperator == !access.Rights.IsOperator);
            if (!access.Rights.IsOperator && read.Exists(IsUnmarked) && !await series.IsOfTenantsScheduleAsync(newest))
            {
                read.RemoveAll(IsUnmarked);
            }

            // A group's schedule backs up whichever member has the name now, and that one may be empty.
            string? id = read.Find(one => one.Name == newest).Content?.VolumeId;
            if (read.Exists(IsOfAnotherVolume) && !await series.HasReplacedItsOriginalAsync(newest))
            {
                access.Caller.Warn(
                    $"the rules leave {read.RemoveAll(IsOfAnotherVolume)} backups of a former volume {newest.Volume} "
                        + "alone; 'storage volume backup rm' removes them"
                );
            }

            await RemoveExpiredAsync(read, rules);

            bool IsUnmarked((BackupName, VolumeBackup? Content) one) => one.Content!.ByOperator is null;
            bool IsOfAnotherVolume((BackupName, VolumeBackup? Content) one) => one.Content!.VolumeId != id;
        }
    }

    /// <summary>Requires that the caller may remove some backups.</summary>
    /// <exception cref="ServiceException">One is an operator's, and the caller is none.</exception>
    public async Task RequireOwnAsync(IEnumerable<BackupName> backups)
    {
        foreach (
            (BackupName name, VolumeBackup? content) in await ReadAsync(
                access.Rights.IsOperator ? [] : backups,
                static (_, _) => { }
            )
        )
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

    private async Task<List<string>> RemoveExpiredAsync(
        IEnumerable<(BackupName Name, VolumeBackup? Content)> backups,
        Retention rules
    )
    {
        var removed = new List<string>();
        foreach (
            BackupName expired in await _expired.ExpireAsync([.. backups.Select(one => one.Name)], rules, cancellation)
        )
        {
            access.Caller.Warn($"removed {expired}");
            access.Caller.Removed(expired.ToString());
            removed.Add(expired.ToString());
        }

        return removed;
    }

    // The content of a damaged backup is null, and one that was removed since it was listed is left out.
    private async Task<List<(BackupName Name, VolumeBackup? Content)>> ReadAsync(
        IEnumerable<BackupName> backups,
        Action<BackupName, string> damaged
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
