using Storage.Block;
using Storage.Cluster;
using Storage.Luks;

namespace Storage.Volumes;

/// <summary>
/// Imports a source over a volume that exists, after a snapshot of what it replaces. Each step holds the volume's lock,
/// and may be cut off and repeated. From <see cref="BeginAsync"/> until <see cref="TryOpenAsync"/> the volume is marked
/// as being imported, and its <see cref="RollbackNotes.Attribute"/> names the snapshot. So nobody opens the
/// mixture or removes the snapshot, and a rollback ends the import. No later step sets that mark again, so none can
/// replace what a guest has written since. A marked volume without an <see cref="ImportRecord"/> is still unchanged.
/// </summary>
/// <param name="store">The volumes.</param>
public sealed class VolumeOverwrite(VolumeStore store)
{
    private const string SnapshotPrefix = "before-restore-";
    private const string Ended = "restored ";

    // In place of the record's second snapshot: the container that the source has brought is being written over.
    private const string KeepingKeys = ".keys";

    private VolumeImport Import => store.Import;

    /// <summary>Whether the overwrite that took this snapshot has ended, and nothing was rolled back since.</summary>
    public static bool HasEnded(VolumeInfo volume, string snapshot) => volume.RollbackNote == Ended + snapshot;

    /// <summary>Chooses a snapshot's name that none of some volumes has. Nor is it that of their last overwrite, whose
    /// snapshot may be gone: <see cref="HasEnded"/> would take its end for the new one's.</summary>
    public string NameSnapshot(IReadOnlyList<VolumeInfo> volumes)
    {
        string stem = FormattableString.Invariant($"{SnapshotPrefix}{store.Time.GetUtcNow():yyyyMMdd'T'HHmmss'Z'}");
        return Enumerable
            .InfiniteSequence(1, 1)
            .Select(count => count == 1 ? stem : $"{stem}-{count}")
            .First(name => volumes.All(volume => volume.Snapshots.Find(name) is null && !HasEnded(volume, name)));
    }

    /// <summary>Refuses what cannot succeed, apart from a volume that is in use. It changes nothing.</summary>
    /// <exception cref="VolumeException">The volume is not whole, is of another kind than the source, or has no room
    /// for a snapshot or for the source's size.</exception>
    public async ValueTask CheckAsync(VolumeInfo volume, IImportSource source, CancellationToken cancellation)
    {
        await store.Guards.ExpectLevelAsync(FormatLevel.RestoredDisks, cancellation);
        VolumeGuards.CheckSize(source.Size);
        if (RollbackNotes.OverwrittenSnapshotOf(volume) is null)
        {
            store.Guards.RefuseUnlessWhole(volume);
            VolumeGuards.RefuseTooManySnapshots(volume);
        }

        // The header says these things once for the volume and all of its snapshots.
        string? difference =
            volume.IsShare != source.IsShare ? "only one of them is a share"
            : (volume.DataOffset == 0) != (source.DataOffset == 0) ? "only one of them is encrypted"
            : volume.DataOffset != source.DataOffset ? "their encryption headers differ in size"
            : null;
        if (difference is not null)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"the backup cannot replace volume {volume.Name}, because {difference}: restore it under another name"
            );
        }

        if (source.Size > volume.Size)
        {
            await store.Namespaces.AddToNamespaceAsync(new(), volume with { Size = source.Size }, cancellation);
        }
    }

    /// <summary>Takes the snapshot, and closes the volume. One that is closed by an unfinished overwrite keeps the
    /// snapshot of that one, because its own data is a mixture.</summary>
    /// <param name="info">The volume.</param>
    /// <param name="source">What it is to hold.</param>
    /// <param name="snapshot">The name for a new snapshot; see <see cref="NameSnapshot"/>.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The snapshot's name.</returns>
    /// <exception cref="VolumeException">As <see cref="CheckAsync"/>, or the volume is open, attached or
    /// exported.</exception>
    public async ValueTask<string> BeginAsync(
        VolumeInfo info,
        IImportSource source,
        string snapshot,
        CancellationToken cancellation
    ) =>
        RollbackNotes.OverwrittenSnapshotOf(
            await Import.RunLockedAsync(
                info,
                async volume =>
                {
                    await CheckAsync(volume.Info, source, cancellation);
                    if (RollbackNotes.OverwrittenSnapshotOf(volume.Info) is not { } earlier)
                    {
                        return await CloseAsync(volume, snapshot, cancellation);
                    }

                    if (
                        await ImportRecord.ReadAsync(store, volume.Info, cancellation) is { } record
                        && record.Source != source.Identity
                    )
                    {
                        await RecordOf(source, earlier).WriteAsync(store, volume, cancellation);
                    }

                    return volume.Info;
                },
                cancellation,
                overwrites: true
            )
        )!;

    /// <summary>Replaces the data, and goes on where an earlier call has come to. The volume stays closed.</summary>
    /// <returns>False if another command has ended or replaced this overwrite; nothing was changed then.</returns>
    /// <exception cref="IOException">The source is damaged, or there is no room.</exception>
    public ValueTask<bool> TryFillAsync(
        VolumeInfo info,
        IImportSource source,
        string snapshot,
        CancellationToken cancellation
    ) =>
        TryStepAsync(
            info,
            snapshot,
            async (volume, earlier) =>
            {
                if (earlier is not null && earlier.Source != source.Identity)
                {
                    return false;
                }

                if (earlier?.Reached is null)
                {
                    await EraseAsync(volume, source, RecordOf(source, snapshot), cancellation);
                }

                if (earlier?.To != KeepingKeys)
                {
                    await Import.WriteAsync(volume, FillAsync, cancellation);
                }

                return true;

                async ValueTask<long> FillAsync(VolumeWrites writes)
                {
                    ImportRecord record = RecordOf(source, snapshot);
                    await Import.ReadSourceAsync(volume, writes, source, record, earlier?.Reached ?? 0, cancellation);
                    return volume.Size;
                }
            },
            cancellation
        );

    /// <summary>Gives a filled volume the source's size, and opens it to others. An encrypted volume keeps its present
    /// passphrases if they open the source's data.</summary>
    /// <param name="info">The volume.</param>
    /// <param name="source">As for <see cref="TryFillAsync"/>.</param>
    /// <param name="snapshot">What <see cref="BeginAsync"/> has returned.</param>
    /// <param name="notice">Told if the volume has other passphrases now.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>False if another command has ended or replaced this overwrite; nothing was changed then.</returns>
    public ValueTask<bool> TryOpenAsync(
        VolumeInfo info,
        IImportSource source,
        string snapshot,
        Action<string> notice,
        CancellationToken cancellation
    ) =>
        TryStepAsync(
            info,
            snapshot,
            async (volume, record) =>
            {
                if (record is null || (record.Source, record.Reached) != (source.Identity, source.Size))
                {
                    return false;
                }

                if (volume.Info.DataOffset > 0 && !await TryKeepKeysAsync(volume, record, cancellation))
                {
                    notice($"volume {info.Name} has the passphrases of the backup now; its former ones do not open it");
                }

                // Only now: the room that a smaller volume gives free in its namespace may be needed for a rollback.
                await Import.SetSizeAsync(volume, source.Size, cancellation);
                await record.WriteOriginAsync(store, volume, cancellation);
                await Import.EndAsync(
                    volume,
                    now =>
                        now with
                        {
                            ShrinkingTo = null,
                            ShareGeneration = now.NextShareGeneration,
                            RollbackNote = Ended + snapshot,
                        },
                    cancellation
                );
                return true;
            },
            cancellation
        );

    /// <summary>Whether the overwrite that took this snapshot has changed the volume's data.</summary>
    public async ValueTask<bool> HasChangedAsync(VolumeInfo info, string snapshot, CancellationToken cancellation) =>
        HasEnded(info, snapshot)
        || (
            RollbackNotes.OverwrittenSnapshotOf(info) == snapshot
            && await ImportRecord.ReadAsync(store, info, cancellation) is not null
        );

    /// <summary>Takes <see cref="BeginAsync"/> back, also a part of it, unless the data has changed since.</summary>
    public async ValueTask UndoAsync(VolumeInfo info, string snapshot, CancellationToken cancellation)
    {
        bool isUndone = await TryStepAsync(
            info,
            snapshot,
            async (volume, record) =>
            {
                if (record is null)
                {
                    await Import.ChangeAsync(
                        volume,
                        now => now with { State = VolumeState.Idle, RollbackNote = "" },
                        cancellation
                    );
                }

                return record is null;
            },
            cancellation
        );
        info = await store.Headers.RereadAsync(info, cancellation);
        if (info.Snapshots.Find(snapshot) is { } taken && (isUndone || taken.State != SnapshotState.Ready))
        {
            await store.Snapshots.RemoveSnapshotAsync(info, snapshot, cancellation);
        }
    }

    private static ImportRecord RecordOf(IImportSource source, string snapshot) =>
        ImportRecord.OfImage with
        {
            From = snapshot,
            Source = source.Identity,
        };

    private async ValueTask<bool> TryStepAsync(
        VolumeInfo info,
        string snapshot,
        Func<Volume, ImportRecord?, ValueTask<bool>> step,
        CancellationToken cancellation
    )
    {
        // Without the mark a guest may have the volume, and the lock would be refused.
        if (RollbackNotes.OverwrittenSnapshotOf(await store.Headers.RereadAsync(info, cancellation)) != snapshot)
        {
            return false;
        }

        bool isDone = false;
        await Import.RunLockedAsync(
            info,
            async volume =>
            {
                isDone =
                    RollbackNotes.OverwrittenSnapshotOf(volume.Info) == snapshot
                    && await step(volume, await ImportRecord.ReadAsync(store, volume.Info, cancellation));
                return volume.Info;
            },
            cancellation,
            overwrites: true
        );
        return isDone;
    }

    // The snapshot counts in one step with the mark, so nobody writes between the two.
    private async ValueTask<VolumeInfo> CloseAsync(Volume volume, string snapshot, CancellationToken cancellation)
    {
        foreach (VolumeSnapshot left in volume.Info.Snapshots.Visible)
        {
            if (left.State == SnapshotState.Creating && left.Name.StartsWith(SnapshotPrefix, StringComparison.Ordinal))
            {
                await store.Snapshots.RemoveSnapshotAsync(volume.Info, left.Name, cancellation);
            }
        }

        await ImportRecord.RemoveAsync(store, volume, cancellation); // a rollback leaves that of an earlier import
        VolumeSnapshot taken = await Import.EnterSnapshotAsync(volume, snapshot, cancellation);
        await store.ReachGroupsAsync(
            volume.Info,
            await store.Barriers.MoveBarrierAsync([volume.Info], cancellation),
            cancellation
        );
        return await Import.ChangeAsync(
            volume,
            now =>
                now.Snapshots.Find(snapshot) == taken
                    ? now with
                    {
                        Snapshots = now.Snapshots.With(taken with { State = SnapshotState.Ready }),
                        State = new VolumeState.Importing(),
                        RollbackNote = RollbackNotes.OverwriteBegun + snapshot,
                    }
                    : throw new VolumeException(
                        VolumeProblem.Conflict,
                        $"the snapshot of volume {now.Name} was removed while it was being taken: nothing was restored"
                    ),
            cancellation
        );
    }

    // Where the source has holes, neither the old data nor that of a clone's parent may show.
    private async ValueTask EraseAsync(
        Volume volume,
        IImportSource source,
        ImportRecord record,
        CancellationToken cancellation
    )
    {
        await Import.BeginAsync(volume, record, cancellation);
        await Import.SetSizeAsync(volume, Math.Max(volume.Size, source.Size), cancellation);
        await store.Clones.CutParentAsync(volume, 0, cancellation);
        await store.RefreshAsync(volume, cancellation);
        await store.Objects.TrimAsync(volume, 0, cancellation);
    }

    // The backup's key slots would bring back a passphrase that was removed, and lack the one that gateways have now.
    private async ValueTask<bool> TryKeepKeysAsync(Volume volume, ImportRecord record, CancellationToken cancellation)
    {
        Volume before = await store.OpenAsync(volume.Info.Name with { Snapshot = record.From }, null, cancellation);
        byte[] area;
        try
        {
            area = await LuksContainers.ReadContainerAsync(before, cancellation);
            if (
                record.To != KeepingKeys
                && !LuksHeader
                    .Read(area)
                    .HasKeyOf(LuksHeader.Read(await LuksContainers.ReadContainerAsync(volume, cancellation)))
            )
            {
                return false;
            }
        }
        catch (Exception e)
            when (record.To != KeepingKeys
                && e is LuksException or VolumeException { Problem: VolumeProblem.Unreadable }
            )
        {
            return false; // such damage may be the very reason for the restore
        }

        await (record with { To = KeepingKeys }).WriteAsync(store, volume, cancellation);
        await Import.WriteAsync(
            volume,
            async writes =>
            {
                int end = (int)Math.Min(area.Length, volume.Info.DataOffset);
                for (int at = 0; at < end; at += VolumePieces.LongestTransfer)
                {
                    int length = Math.Min(VolumePieces.LongestTransfer, end - at);
                    await VolumePieces.AddCopyAsync(writes, at, area.AsMemory(at, length));
                    await DataObjects.KeepLockAsync(volume, cancellation);
                }

                return volume.Size;
            },
            cancellation
        );
        return true;
    }
}
