namespace Storage.Block;

/// <summary>Writes volumes, and their changes, to streams.</summary>
internal sealed class VolumeExport(VolumeStore store)
{
    /// <summary>Writes all bytes of a volume or snapshot to a stream, holes as zeroes; to a stream that can seek it
    /// leaves them out.</summary>
    /// <param name="name">The volume, or a snapshot of it.</param>
    /// <param name="to">The stream.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When all is written.</returns>
    /// <exception cref="VolumeException">No such volume or snapshot.</exception>
    internal async ValueTask ExportAsync(
        VolumeName name,
        Stream to,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        Volume volume = await store.OpenAsync(name, null, cancellation);
        long at = 0;
        await VolumePieces.ForEachPieceAsync(
            volume,
            null,
            0,
            async (offset, piece) =>
            {
                await WriteHoleAsync(to, offset - at, cancellation);
                await to.WriteAsync(piece.Data.Memory, cancellation);
                at = offset + piece.Data.Length;
            },
            progress,
            cancellation
        );
        await WriteHoleAsync(to, volume.Size - at, cancellation);
        if (to.CanSeek)
        {
            to.SetLength(volume.Size);
        }

        await to.FlushAsync(cancellation);
    }

    /// <summary>Writes what has changed in a volume since a snapshot, as <see cref="DiffWriter"/> does.</summary>
    /// <param name="name">The volume, or a newer snapshot of it.</param>
    /// <param name="from">The snapshot's name; null for all data.</param>
    /// <param name="start">Where to begin, to go on with a stream that was cut off; else 0.</param>
    /// <param name="to">The stream.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When all is written.</returns>
    /// <exception cref="VolumeException">No such volume or snapshot, or they are in the wrong order.</exception>
    internal async ValueTask ExportChangesAsync(
        VolumeName name,
        string? from,
        long start,
        Stream to,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        Volume volume = await store.OpenAsync(name, null, cancellation);
        VolumeSnapshot? since = from is null ? null : VolumeStore.AtSnapshot(volume.Info, from).Snapshot;
        if (since?.Id >= volume.Info.Snapshot?.Id)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"snapshot {from} is not older than {name}: changes are told from the older one on"
            );
        }

        var writer = new DiffWriter(to);
        await writer.BeginAsync(from, name.Snapshot, volume.Size, cancellation);
        await VolumePieces.ForEachPieceAsync(
            volume,
            since,
            start,
            async (offset, piece) =>
            {
                if (!piece.Data.IsEmpty)
                {
                    await writer.WriteDataAsync(offset, piece.Data.Memory, cancellation);
                }

                if (piece.Data.Length < piece.Length && since is not null)
                {
                    await writer.WriteZeroesAsync(
                        offset + piece.Data.Length,
                        piece.Length - piece.Data.Length,
                        cancellation
                    );
                }
            },
            progress,
            cancellation
        );
        await writer.EndAsync(cancellation);
    }

    private static async ValueTask WriteHoleAsync(Stream to, long length, CancellationToken cancellation)
    {
        if (to.CanSeek)
        {
            to.Seek(length, SeekOrigin.Current);
            return;
        }

        while (length > 0)
        {
            int count = (int)Math.Min(length, Volume.Zeroes.Capacity);
            await to.WriteAsync(Volume.Zeroes.Memory[..count], cancellation);
            length -= count;
        }
    }
}
