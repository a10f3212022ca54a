using System.Globalization;

namespace Storage.Block;

/// <summary>Copies volumes within the cluster.</summary>
internal sealed class VolumeCopier(VolumeStore store)
{
    /// <summary>Copies a volume, also into another pool.</summary>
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
        VolumeName end = name.Snapshot is null
            ? name with
            {
                Snapshot = string.Create(CultureInfo.InvariantCulture, $"copy-{store.NewNumber():x16}"),
            }
            : name;
        if (name.Snapshot is null)
        {
            await store.CreateSnapshotAsync(end, cancellation); // what is written meanwhile is not to be mixed in
        }

        try
        {
            VolumeInfo source = await store.GetAsync(end, cancellation);
            List<VolumeSnapshot> stages = withSnapshots
                ?
                [
                    .. source.Snapshots.Visible.Where(snapshot =>
                        snapshot.State == SnapshotState.Ready && snapshot.Id < source.Snapshot!.Id
                    ),
                ]
                : [];
            stages.Add(source.Snapshot!);
            VolumeInfo? copy = null;
            VolumeSnapshot? before = null;
            foreach (VolumeSnapshot stage in stages)
            {
                Volume from = await store.OpenAsync(name with { Snapshot = stage.Name }, null, cancellation);
                copy = copy is null
                    ? await store.Import.MakeOfPiecesAsync(
                        target,
                        from.Size,
                        from.Info.DataOffset,
                        take =>
                            VolumePieces
                                .ForEachPieceAsync(
                                    from,
                                    null,
                                    0,
                                    async (offset, piece) => await take(offset, piece.Data.Memory),
                                    progress,
                                    cancellation
                                )
                                .AsTask(),
                        cancellation
                    )
                    : await ChangeCopyAsync(copy, from, before!, progress, cancellation);
                if (withSnapshots && (name.Snapshot is not null || stage != source.Snapshot))
                {
                    await store.CreateSnapshotAsync(target with { Snapshot = stage.Name }, cancellation);
                }

                before = stage;
            }

            return await store.GetAsync(target, cancellation);
        }
        finally
        {
            if (name.Snapshot is null)
            {
                await store.RemoveSnapshotAsync(end, CancellationToken.None);
            }
        }
    }

    // Brings a copy from one snapshot to the next.
    private ValueTask<VolumeInfo> ChangeCopyAsync(
        VolumeInfo copy,
        Volume from,
        VolumeSnapshot since,
        Action<double>? progress,
        CancellationToken cancellation
    ) =>
        store.Import.FillAsync(
            copy,
            async (volume, writes) =>
            {
                await store.Import.SetSizeAsync(volume, from.Size, cancellation);
                Task filling = VolumePieces
                    .ForEachPieceAsync(
                        from,
                        since,
                        0,
                        async (offset, piece) =>
                        {
                            if (!piece.Data.IsEmpty)
                            {
                                await VolumePieces.AddCopyAsync(writes, offset, piece.Data.Memory);
                            }

                            if (piece.Data.Length < piece.Length)
                            {
                                await writes.ZeroAsync(offset + piece.Data.Length, piece.Length - piece.Data.Length);
                            }
                        },
                        progress,
                        cancellation
                    )
                    .AsTask();
                await store.Import.WaitAsync(volume, filling, cancellation);
                await filling;
                return from.Size;
            },
            cancellation
        );
}
