using Storage.Backup;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary>Backs volumes up: takes a snapshot, stores what has changed since the last backup's, and keeps that
/// snapshot for the next time.</summary>
/// <param name="session">The cluster.</param>
/// <param name="volumes">Its volumes; used on the session's loop only.</param>
/// <param name="repository">Where backups go.</param>
internal sealed class VolumeBackupJob(ClientSession session, VolumeStore volumes, Repository repository)
{
    /// <summary>Backs a volume up.</summary>
    /// <param name="name">The volume, or a snapshot of it.</param>
    /// <param name="progress">Told the share done, 0 to 1.</param>
    /// <param name="notice">Told whom it waits for.</param>
    /// <param name="cancellation">Gives up; what was stored helps the next try.</param>
    /// <returns>The backup.</returns>
    public async Task<(BackupName Name, VolumeBackup Backup)> RunAsync(
        VolumeName name,
        Action<double> progress,
        Action<string> notice,
        CancellationToken cancellation
    )
    {
        VolumeName whole = name with { Snapshot = null };
        VolumeInfo info = await OnLoopAsync(() => volumes.GetAsync(whole, cancellation)).ConfigureAwait(false);
        BackupSession writer = await BackupSession
            .BeginAsync(repository, whole.ToString(), info.Id, notice, cancellation)
            .ConfigureAwait(false);
        await using (writer.ConfigureAwait(false))
        {
            // Only now: what the session finds from here on stays until it ends.
            VolumeBackup? previous = await FindPreviousAsync(info, notice, cancellation).ConfigureAwait(false);
            bool isOwnSnapshot = name.Snapshot is null;
            if (isOwnSnapshot)
            {
                name = whole with { Snapshot = SnapshotPrefix + BackupName.TimeText(repository.Time.GetUtcNow()) };
                await OnLoopAsync(() => volumes.CreateSnapshotAsync(name, cancellation)).ConfigureAwait(false);
            }

            Volume volume = await OnLoopAsync(() => volumes.OpenAsync(name, null, cancellation)).ConfigureAwait(false);
            VolumeSnapshot snapshot = volume.Info.Snapshot!;
            VolumeSnapshot? since = FindReady(volume.Info, previous?.SnapshotId);

            // Ids count within a pool: in another cluster that has this volume, the id may be another snapshot's.
            since = since?.Id < snapshot.Id && since.FormerName == previous!.Snapshot ? since : null;
            (IReadOnlyList<string?> pages, long readBytes, long addedBytes) = await new BackupWriter(
                repository,
                writer,
                new SnapshotImage(session.Thread, volume, since)
            )
                .WriteAsync(previous, since is not null, progress, cancellation)
                .ConfigureAwait(false);

            // A snapshot that is removed while it is read looks like one with less in it.
            VolumeInfo after = await OnLoopAsync(() => volumes.GetAsync(whole, cancellation)).ConfigureAwait(false);
            if (FindReady(after, snapshot.Id) is null || (since is not null && FindReady(after, since.Id) is null))
            {
                throw new BackupException($"a snapshot of {whole} was removed while the backup needed it: repeat it");
            }

            var result = new VolumeBackup
            {
                VolumeId = info.Id,
                Size = volume.Size,
                DataOffset = volume.Info.DataOffset,
                Snapshot = snapshot.Name,
                SnapshotId = snapshot.Id,
                ReadBytes = readBytes,
                AddedBytes = addedBytes,
                Pages = pages,
            };
            var backup = new BackupName(
                whole.ToString(),
                DateTimeOffset.FromUnixTimeSeconds(snapshot.CreatedUnixMilliseconds / 1000),
                writer.Id
            );
            await writer.FinishAsync(backup, result, cancellation).ConfigureAwait(false);
            if (isOwnSnapshot)
            {
                await RemoveSnapshotsAsync(after, name, cancellation).ConfigureAwait(false);
            }

            return (backup, result);
        }
    }

    /// <summary>Backs a group's volumes up as they are at one instant; the backups all have its time.</summary>
    /// <param name="name">The group.</param>
    /// <param name="backUp">Backs snapshots up, and says whether all have succeeded.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Whether all have succeeded.</returns>
    public async Task<bool> RunForGroupAsync(
        VolumeName name,
        Func<List<VolumeName>, Task<bool>> backUp,
        CancellationToken cancellation
    )
    {
        string prefix = "group-" + SnapshotPrefix;
        name = name with { Snapshot = prefix + BackupName.TimeText(repository.Time.GetUtcNow()) };
        VolumeGroupSnapshot taken = await OnLoopAsync(() => volumes.Groups.CreateGroupSnapshotAsync(name, cancellation))
            .ConfigureAwait(false);
        VolumeGroup group = await OnLoopAsync(() => volumes.Groups.GetGroupAsync(name, cancellation))
            .ConfigureAwait(false);
        IReadOnlyList<VolumeInfo> members = await OnLoopAsync(() =>
                volumes.Groups.ReadGroupAsync(
                    group with
                    {
                        Members = [.. taken.Parts.Select(part => part.Volume)],
                    },
                    cancellation
                )
            )
            .ConfigureAwait(false);
        if (
            !await backUp([.. members.Select(member => member.Name with { Snapshot = taken.Name })])
                .ConfigureAwait(false)
        )
        {
            return false; // the next run may need the earlier snapshot to tell what has changed
        }

        foreach (VolumeGroupSnapshot old in group.Snapshots)
        {
            if (
                old.Name.StartsWith(prefix, StringComparison.Ordinal)
                && old.CreatedUnixMilliseconds < taken.CreatedUnixMilliseconds
            )
            {
                await session
                    .Thread.InvokeAsync(() =>
                        volumes
                            .Groups.RemoveGroupSnapshotAsync(name with { Snapshot = old.Name }, cancellation)
                            .AsTask()
                    )
                    .ConfigureAwait(false);
            }
        }

        return true;
    }

    private string SnapshotPrefix => $"backup-{repository.Id}-";

    private async Task<VolumeBackup?> FindPreviousAsync(
        VolumeInfo volume,
        Action<string> notice,
        CancellationToken cancellation
    )
    {
        IReadOnlyList<BackupName> backups = await repository
            .ListAsync(volume.Name.ToString(), cancellation)
            .ConfigureAwait(false);
        if (backups.Count == 0)
        {
            return null;
        }

        try
        {
            VolumeBackup last = await repository.ReadAsync(backups[^1], cancellation).ConfigureAwait(false);
            return last.VolumeId == volume.Id ? last : null;
        }
        catch (Wire.MalformedDataException e)
        {
            notice($"the whole volume is read, because its last backup is damaged: {e.Message}");
            return null;
        }
    }

    // Those of earlier backups, also of interrupted ones.
    private async Task RemoveSnapshotsAsync(VolumeInfo volume, VolumeName last, CancellationToken cancellation)
    {
        foreach (VolumeSnapshot snapshot in volume.Snapshots.All)
        {
            if (snapshot.Name.StartsWith(SnapshotPrefix, StringComparison.Ordinal) && snapshot.Name != last.Snapshot)
            {
                await session
                    .Thread.InvokeAsync(() =>
                        volumes.RemoveSnapshotAsync(last with { Snapshot = snapshot.Name }, cancellation).AsTask()
                    )
                    .ConfigureAwait(false);
            }
        }
    }

    private static VolumeSnapshot? FindReady(VolumeInfo volume, ulong? id) =>
        volume.Snapshots.All.FirstOrDefault(snapshot => snapshot.Id == id && snapshot.State == SnapshotState.Ready);

    private Task<T> OnLoopAsync<T>(Func<ValueTask<T>> call) => session.Thread.InvokeAsync(() => call().AsTask());
}
