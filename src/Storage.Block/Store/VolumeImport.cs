using Storage.Cluster;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Block;

/// <summary>
/// Fills volumes from streams. Whatever fills one holds its lock, and until it is done nobody can open it.
/// </summary>
internal sealed class VolumeImport(VolumeStore store)
{
    private const long GrowthOfImport = 1L << 30;

    /// <summary>Makes a volume of a stream's bytes. Blocks of zeroes take no space.</summary>
    /// <param name="name">The volume, which does not exist, or whose import was interrupted.</param>
    /// <param name="from">The stream.</param>
    /// <param name="size">Bytes that it has; null if it is not known.</param>
    /// <param name="progress">Told the share done, 0 to 1, if the size is known; may be null.</param>
    /// <param name="cancellation">Gives up; the volume then cannot be opened until the import was repeated.</param>
    /// <returns>The volume.</returns>
    /// <exception cref="VolumeException">The name is taken.</exception>
    /// <exception cref="EndOfStreamException">There is less than the size.</exception>
    internal async ValueTask<VolumeInfo> ImportAsync(
        VolumeName name,
        Stream from,
        long? size = null,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        VolumeStore.CheckSize(size ?? 0);
        VolumeInfo info = await MakeForImportAsync(name, size ?? GrowthOfImport, isNew: true, cancellation);
        return await FillAsync(
            info,
            async (volume, writes) =>
            {
                long at = 0;
                while (true)
                {
                    PageBuffer buffer = BufferPool.Shared.Rent(VolumePieces.LongestTransfer);
                    int length = await ReadUpToAsync(from, buffer, volume, cancellation);
                    if (at + length > volume.Size && size is null)
                    {
                        await SetSizeAsync(volume, at + length + GrowthOfImport, cancellation);
                    }

                    if (at + length > volume.Size)
                    {
                        buffer.Release();
                        throw new VolumeException(VolumeProblem.Invalid, $"the stream has more than {size} bytes");
                    }

                    await writes.AddAsync(at, buffer, length);
                    at += length;
                    progress?.Invoke(size is > 0 ? (double)at / size.Value : 0);
                    if (length < VolumePieces.LongestTransfer)
                    {
                        break;
                    }
                }

                if (at < size)
                {
                    throw new EndOfStreamException($"the stream ends after {at} of {size} bytes");
                }

                return at;
            },
            cancellation
        );
    }

    /// <summary>Brings a volume from what it was at a snapshot to what it was later somewhere else, by a stream of
    /// <see cref="DiffWriter"/> or Ceph. Takes the snapshot that the stream names in the end.</summary>
    /// <param name="name">The volume; made if the stream has all data and there is none.</param>
    /// <param name="from">The stream.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null.</param>
    /// <param name="cancellation">Gives up; the volume then cannot be opened until the import was repeated.</param>
    /// <returns>The volume.</returns>
    /// <exception cref="VolumeException">The volume lacks the snapshot that the stream begins with, or has the other
    /// one, or the stream was cut off: then the message says where to go on.</exception>
    /// <exception cref="MalformedDataException">The stream is damaged.</exception>
    internal async ValueTask<VolumeInfo> ImportChangesAsync(
        VolumeName name,
        Stream from,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        Volume? filled = null;
        var reader = new DiffReader(from, reading => WaitAsync(filled, reading, cancellation));
        await reader.BeginAsync(cancellation);
        VolumeInfo info = await MakeForImportAsync(name, reader.Size, isNew: false, cancellation);
        if (reader.From is { } begin)
        {
            _ = VolumeStore.AtSnapshot(info, begin);
        }

        if (reader.To is { } end && info.Snapshots.Find(end) is not null)
        {
            throw new VolumeException(VolumeProblem.Exists, $"snapshot {name with { Snapshot = end }} exists");
        }

        info = await FillAsync(
            info,
            async (volume, writes) =>
            {
                filled = volume;
                await SetSizeAsync(volume, reader.Size, cancellation);
                long at = 0;
                try
                {
                    while (await reader.NextAsync(cancellation) is { } range)
                    {
                        at = range.Offset;
                        await ApplyAsync(reader, writes, range, cancellation);
                        progress?.Invoke((double)at / reader.Size);
                    }
                }
                catch (EndOfStreamException)
                {
                    throw new VolumeException(
                        VolumeProblem.Interrupted,
                        $"the stream was cut off at {at} of {reader.Size} bytes: volume {name} can be used once "
                            + $"the rest is there. Go on with 'storage volume export-diff ... --start {at}' and this "
                            + "command"
                    );
                }

                return reader.Size;
            },
            cancellation
        );
        return reader.To is null
            ? info
            : await store.CreateSnapshotAsync(name with { Snapshot = reader.To }, cancellation);
    }

    /// <summary>Makes a volume of pieces.</summary>
    /// <param name="name">The volume, which does not exist, or whose import was interrupted.</param>
    /// <param name="size">Its bytes.</param>
    /// <param name="dataOffset">Where the data begins, if it is encrypted; else 0.</param>
    /// <param name="fill">Brings the pieces, in any order, each with its place; what it leaves out is zeroes. Called on
    /// the loop.</param>
    /// <param name="cancellation">Gives up; the volume then cannot be opened until this was repeated.</param>
    /// <returns>The volume.</returns>
    /// <exception cref="VolumeException">The name is taken.</exception>
    internal async ValueTask<VolumeInfo> MakeOfPiecesAsync(
        VolumeName name,
        long size,
        long dataOffset,
        Func<Func<long, ReadOnlyMemory<byte>, Task>, Task> fill,
        CancellationToken cancellation = default
    )
    {
        VolumeStore.CheckSize(size);
        VolumeStore.RefuseSnapshot(name);
        if (dataOffset > 0)
        {
            await store.ExpectLevelAsync(FormatLevel.VolumeSettings, cancellation);
        }

        if (await FindInterruptedImportAsync(name, cancellation))
        {
            await store.RemoveAsync(name, null, cancellation); // it may have data where this one has none
        }

        VolumeInfo info = await store.CreateAsync(
            name,
            size,
            VolumeInfo.DefaultObjectOrder,
            dataOffset,
            VolumeInfo.Importing,
            cancellation
        );
        return await FillAsync(
            info,
            async (volume, writes) =>
            {
                Task filling = fill((offset, data) => VolumePieces.AddCopyAsync(writes, offset, data));
                await WaitAsync(volume, filling, cancellation);
                await filling;
                return size;
            },
            cancellation
        );
    }

    private async ValueTask<bool> FindInterruptedImportAsync(VolumeName name, CancellationToken cancellation)
    {
        try
        {
            return (await store.GetAsync(name, cancellation)).IsImporting
                ? true
                : throw new VolumeException(VolumeProblem.Exists, $"volume {name} exists");
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            return false;
        }
    }

    private static async ValueTask ApplyAsync(
        DiffReader reader,
        VolumeWrites writes,
        VolumeExtent range,
        CancellationToken cancellation
    )
    {
        if (!range.IsAllocated)
        {
            await writes.ZeroAsync(range.Offset, range.Length);
            return;
        }

        for (long done = 0; done < range.Length; )
        {
            int length = (int)Math.Min(VolumePieces.LongestTransfer, range.Length - done);
            PageBuffer buffer = BufferPool.Shared.Rent(length);
            try
            {
                await reader.ReadAsync(buffer.Memory[..length], cancellation);
            }
            catch
            {
                buffer.Release();
                throw;
            }

            await writes.AddAsync(range.Offset + done, buffer, length);
            done += length;
        }
    }

    // The volume that is to be filled: a new one that nobody can open before it is, one whose import was interrupted,
    // or one that is to change.
    private async ValueTask<VolumeInfo> MakeForImportAsync(
        VolumeName name,
        long size,
        bool isNew,
        CancellationToken cancellation
    )
    {
        VolumeStore.RefuseSnapshot(name);
        try
        {
            VolumeInfo there = await store.GetAsync(name, cancellation);
            return !isNew || there.IsImporting
                ? there
                : throw new VolumeException(VolumeProblem.Exists, $"volume {name} exists");
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            return await store.CreateAsync(
                name,
                size,
                VolumeInfo.DefaultObjectOrder,
                0,
                VolumeInfo.Importing,
                cancellation
            );
        }
    }

    // Lets a function fill a volume whose size it returns, and opens it to others when all is written.
    internal async ValueTask<VolumeInfo> FillAsync(
        VolumeInfo info,
        Func<Volume, VolumeWrites, ValueTask<long>> fill,
        CancellationToken cancellation
    )
    {
        ulong barrier = (await store.FindPoolAsync(info.Name, cancellation)).SnapshotBarrier;
        info = await store.GetAsync(info.Name, cancellation);
        var volume = new Volume(store.Client, info, await store.MakeContextAsync(info, barrier, cancellation), store);
        await store.RunLockedAsync(
            volume,
            async () =>
            {
                await store.ChangeHeaderAsync(
                    info.Name,
                    now => now with { RollingBackTo = VolumeInfo.Importing },
                    cancellation,
                    volume.Maintenance
                );
                await store.MakeAllLookAsync(volume, cancellation);
                await store.RefreshAsync(volume, cancellation);
                var writes = new VolumeWrites(volume, VolumePieces.TransfersUnderWay);
                long size;
                try
                {
                    size = await fill(volume, writes);
                }
                finally
                {
                    await writes.EndAsync();
                }

                writes.ThrowIfFailed();
                await SetSizeAsync(volume, size, cancellation);
                info = await store.ChangeHeaderAsync(
                    info.Name,
                    now => now with { RollingBackTo = null },
                    cancellation,
                    volume.Maintenance
                );
            },
            cancellation
        );
        return info;
    }

    // With a command's lock.
    internal async ValueTask SetSizeAsync(Volume volume, long size, CancellationToken cancellation)
    {
        if (size < volume.Size)
        {
            await store.CutAsync(volume, size, cancellation);
        }
        else if (size > volume.Size)
        {
            VolumeStore.CheckSize(size);
            VolumeInfo after = volume.Info with { Size = size };
            await store.Namespaces.GrowInNamespaceAsync(after, cancellation);
            await store.ReplaceHeaderAsync(volume.Info, after, volume.Maintenance, cancellation);
        }

        await store.RefreshAsync(volume, cancellation);
    }

    private async ValueTask<int> ReadUpToAsync(
        Stream from,
        PageBuffer buffer,
        Volume volume,
        CancellationToken cancellation
    )
    {
        int done = 0;
        try
        {
            while (done < VolumePieces.LongestTransfer)
            {
                Task<int> reading = from.ReadAsync(buffer.Memory[done..VolumePieces.LongestTransfer], cancellation)
                    .AsTask();
                await WaitAsync(volume, reading, cancellation);
                int count = await reading;
                if (count == 0)
                {
                    break;
                }

                done += count;
            }
        }
        catch
        {
            buffer.Release();
            throw;
        }

        return done;
    }

    // Whoever writes into the pipe may take its time: the lock is kept meanwhile.
    internal async ValueTask WaitAsync(Volume? volume, Task reading, CancellationToken cancellation)
    {
        while (!reading.IsCompleted && volume?.Maintenance is not null)
        {
            using var stop = new CancellationTokenSource();
            await Task.WhenAny(reading, Task.Delay(store.LockTimes.Renewal, store.Time, stop.Token));
            stop.Cancel();
            await DataObjects.KeepLockAsync(volume, cancellation);
        }
    }
}
