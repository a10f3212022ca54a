using Storage.Block;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>
/// Copies volumes within the cluster. The copy is made first, marked as unfinished (<see cref="VolumeMaker"/>), and the
/// command holds its lock to the end. A source in use gets a snapshot that is named after the copy. So whoever removes
/// an unfinished copy, as a repeated command does, knows that snapshot and removes it too.
/// </summary>
internal sealed class VolumeCopier(VolumeStore store)
{
    /// <summary>Copies a volume, also into another pool. Nobody can open the copy before it is whole.</summary>
    /// <param name="name">The volume, which may be in use, or a snapshot of it.</param>
    /// <param name="target">The copy, which does not exist, or whose making was interrupted.</param>
    /// <param name="withSnapshots">Its snapshots too, up to the one that is copied.</param>
    /// <param name="progress">Told the share done of each snapshot, 0 to 1; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The copy.</returns>
    /// <exception cref="VolumeException">No such volume or snapshot, or the copy's name is taken.</exception>
    internal async ValueTask<VolumeInfo> CopyAsync(
        VolumeName name,
        VolumeName target,
        bool withSnapshots = false,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        VolumeStore.RefuseSnapshot(target);
        VolumeInfo source = await store.GetWholeAsync(name, cancellation);
        if (source.DataOffset > 0)
        {
            await store.ExpectLevelAsync(FormatLevel.VolumeSettings, cancellation);
        }

        await ClearTargetAsync(source, target, cancellation);
        if (name.Snapshot is null)
        {
            VolumeStore.RefuseTooManySnapshots(await store.RereadAsync(source, cancellation));
        }

        VolumeInfo copy = await store.CreateAsync(
            target,
            source.Size,
            VolumeInfo.DefaultObjectOrder,
            source.DataOffset,
            new VolumeState.Importing(new VolumeMaker(source.Place)),
            cancellation
        );
        try
        {
            return await store.Import.FillAsync(copy, CopyUnderLockAsync, cancellation);
        }
        catch (VolumeException error)
        {
            await RemoveFailedAsync(copy, error, cancellation);
            throw;
        }

        async ValueTask<long> CopyUnderLockAsync(Volume volume, VolumeWrites writes)
        {
            Task<long> filling = FillAsync(source, volume, writes, withSnapshots, progress, cancellation);
            try
            {
                await store.Import.WaitAsync(volume, filling, cancellation);
            }
            finally
            {
                // Also a command that has lost its lock removes its snapshot before it ends.
                await Task.WhenAny(filling);
            }

            return await filling;
        }
    }

    /// <summary>Removes the snapshot that an unfinished copy has taken of its source, if there is one.</summary>
    internal async ValueTask RemoveSourceSnapshotAsync(VolumeInfo copy, CancellationToken cancellation)
    {
        string snapshot = VolumeMaker.SnapshotFor(copy);
        if (
            copy.Maker?.CopyOf is { } place
            && await store.Moved.ReadAsync(place, cancellation) is { } source
            && source.Snapshots.Find(snapshot) is not null
        )
        {
            await store.RemoveSnapshotAsync(source, snapshot, cancellation);
        }
    }

    // What an interrupted call has left goes. The lock refuses that while the other command is alive.
    private async ValueTask ClearTargetAsync(VolumeInfo source, VolumeName target, CancellationToken cancellation)
    {
        await store.Mirrors.EndRemovalAsync(target, cancellation);
        if (await store.GetAsync(target, cancellation).OrNullAsync() is not { } there)
        {
            return;
        }

        if (!there.IsImporting || there.Id == source.Id || (there.Maker is null && there.Snapshots.Visible.Count > 0))
        {
            throw new VolumeException(VolumeProblem.Exists, $"volume {target} exists");
        }

        await store.Removal.RemoveUnfinishedAsync(there, cancellation);
    }

    // A copy that is refused half-way, as when its source is removed, leaves no unfinished volume behind.
    private async ValueTask RemoveFailedAsync(VolumeInfo copy, VolumeException cause, CancellationToken cancellation)
    {
        try
        {
            if (
                await store.ReadHeaderAsync(copy.PoolId, copy.Name, copy.Id, cancellation) is
                { IsImporting: true, Maker: not null } unfinished
            )
            {
                await store.Removal.RemoveUnfinishedAsync(unfinished, cancellation);
            }
        }
        catch (VolumeException error)
        {
            throw new VolumeException(
                cause.Problem,
                $"{cause.Message}; the unfinished copy was not removed: {error.Message}"
            );
        }
    }

    // With the copy's lock. Returns the copy's size.
    private async Task<long> FillAsync(
        VolumeInfo source,
        Volume copy,
        VolumeWrites writes,
        bool withSnapshots,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        VolumeName name = source.Name;
        try
        {
            // What is written to the source meanwhile is not to be mixed in.
            VolumeInfo end = name.Snapshot is not null
                ? source
                : await store.CreateSnapshotAsync(
                    name with
                    {
                        Snapshot = VolumeMaker.SnapshotFor(copy.Info),
                    },
                    source.Id,
                    cancellation
                );

            // Snapshots of mirrors and of other copies are left out: they may go at any moment.
            VolumeSnapshot[] stages =
            [
                .. end.Snapshots.Visible.Where(snapshot =>
                    withSnapshots
                    && snapshot.State == SnapshotState.Ready
                    && snapshot.Id < end.Snapshot!.Id
                    && !end.Mirror.Owns(snapshot.Name)
                    && !VolumeMaker.IsSnapshotOfCopy(snapshot.Name)
                ),
                end.Snapshot!,
            ];
            VolumeSnapshot? before = null;
            foreach (VolumeSnapshot stage in stages)
            {
                // By ids: the source may get another name meanwhile, and its name another volume.
                var from = new Volume(
                    store.Client,
                    VolumeStore.At(await store.RereadAsync(end, cancellation), stage),
                    null,
                    store
                );
                await store.RefreshAsync(from, cancellation);
                await CopyStageAsync(from, before, copy, writes, progress, cancellation);
                if (
                    before is not null
                    && !(await store.RereadAsync(end, cancellation)).Snapshots.Named().Contains(before.Id)
                )
                {
                    // What has changed since a snapshot is known only while that snapshot exists.
                    throw new VolumeException(
                        VolumeProblem.Conflict,
                        $"snapshot {before.Name} of volume {name} was removed while it was needed: repeat the copy"
                    );
                }

                if (withSnapshots && (name.Snapshot is not null || stage != end.Snapshot))
                {
                    await AddSnapshotAsync(copy, stage.Name, cancellation);
                }

                before = stage;
            }

            return end.Size;
        }
        finally
        {
            await RemoveSourceSnapshotAsync(copy.Info, CancellationToken.None);
        }
    }

    // Brings the copy from one snapshot of the source to the next, or from nothing to the first.
    private async ValueTask CopyStageAsync(
        Volume from,
        VolumeSnapshot? since,
        Volume copy,
        VolumeWrites writes,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        await store.Import.SetSizeAsync(copy, from.Size, cancellation);
        await store.Export.ReadPiecesAsync(
            from,
            since,
            0,
            async (offset, piece) =>
            {
                await VolumePieces.AddCopyAsync(writes, offset, piece.Data.Memory);
                if (since is not null && piece.Data.Length < piece.Length)
                {
                    await writes.ZeroAsync(offset + piece.Data.Length, piece.Length - piece.Data.Length);
                }
            },
            progress,
            cancellation
        );
        await writes.EndAsync();
        writes.ThrowIfFailed();
    }

    // The holder of the lock is the only writer, and none of its writes is under way: the snapshot is ready at once.
    private async ValueTask AddSnapshotAsync(Volume copy, string name, CancellationToken cancellation)
    {
        VolumeInfo info = copy.Info;
        ulong id = await store.Authority.CreateAsync(info.PoolId, store.NewNumber(), cancellation);
        long now = store.Time.GetUtcNow().ToUnixTimeMilliseconds();
        VolumeSnapshots snapshots = info.Snapshots.Add(
            new VolumeSnapshot(id, name, info.Size, now, SnapshotState.Ready)
        );
        await store.ReplaceHeaderAsync(info, info with { Snapshots = snapshots }, copy.Maintenance, cancellation);
        await store.MakeAllLookAsync(copy, cancellation);
        await store.RefreshAsync(copy, cancellation);
    }
}
