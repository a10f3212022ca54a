using Storage.Backup;

namespace Storage.Services;

/// <summary>Applies retention rules, and frees the space of removed backups. Runs on the thread pool.</summary>
/// <param name="repository">The backups.</param>
/// <param name="access">The caller.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class BackupPruning(Repository repository, BackupAccess access, CancellationToken cancellation)
{
    private readonly ExpiredBackups _expired = new(repository);

    /// <summary>Removes those backups of some volumes that no rule keeps, and returns their names.</summary>
    public async Task<List<string>> ExpireAsync(IEnumerable<string> volumes, Retention rules)
    {
        var removed = new List<string>();
        foreach (string volume in volumes.Distinct().ToArray())
        {
            foreach (BackupName expired in await _expired.ExpireAsync(volume, rules, cancellation))
            {
                access.Caller.Warn($"removed {expired}");
                removed.Add(expired.ToString());
            }
        }

        return removed;
    }

    /// <summary>Removes those backups of one series that no rule keeps. It reads the description of each backup of the
    /// volumes.</summary>
    /// <param name="made">The backup that was just made of each volume. A later one has its time from a wrong clock, so
    /// it stays and displaces no other.</param>
    /// <param name="series">See <see cref="VolumeBackup.Series"/>.</param>
    /// <param name="rules">Which stay.</param>
    public async Task ExpireSeriesAsync(IEnumerable<BackupName> made, string series, Retention rules)
    {
        foreach (BackupName newest in made)
        {
            var own = new List<BackupName>();
            foreach (BackupName backup in await repository.ListAsync(newest.Volume, cancellation))
            {
                try
                {
                    if (
                        backup.Time <= newest.Time
                        && (await repository.ReadAsync(backup, cancellation)).Series == series
                    )
                    {
                        own.Add(backup);
                    }
                }
                catch (Exception e) when (e is Wire.MalformedDataException or BackupException)
                {
                    access.Caller.Warn($"backup {backup} cannot be read, so no rule removes it: {e.Message}");
                }
            }

            foreach (BackupName expired in rules.FindExpired(own, backup => backup.Time))
            {
                await _expired.RemoveAsync(expired, cancellation);
                access.Caller.Warn($"removed {expired}");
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
}
