using System.Globalization;
using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Block;

// Volumes as streams. Whatever fills a volume holds its lock, and until it is done nobody can open it.
public sealed partial class VolumeStore
{
    private const int TransfersUnderWay = 32;
    private const int LongestTransfer = 1 << 20;
    private const int RangesAtOnce = 64;
    private const long GrowthOfImport = 1L << 30;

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
        Volume volume = await OpenAsync(name, null, cancellation);
        long at = 0;
        await ForEachPieceAsync(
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
        Volume volume = await OpenAsync(name, null, cancellation);
        VolumeSnapshot? since = from is null ? null : AtSnapshot(volume.Info, from).Snapshot;
        if (since?.Id >= volume.Info.Snapshot?.Id)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"snapshot {from} is not older than {name}: changes are told from the older one on"
            );
        }

        var writer = new DiffWriter(to);
        await writer.BeginAsync(from, name.Snapshot, volume.Size, cancellation);
        await ForEachPieceAsync(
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
        CheckSize(size ?? 0);
        VolumeInfo info = await MakeForImportAsync(name, size ?? GrowthOfImport, isNew: true, cancellation);
        return await FillAsync(
            info,
            async (volume, writes) =>
            {
                long at = 0;
                while (true)
                {
                    PageBuffer buffer = BufferPool.Shared.Rent(LongestTransfer);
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
                    if (length < LongestTransfer)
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
            _ = AtSnapshot(info, begin);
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
        return reader.To is null ? info : await CreateSnapshotAsync(name with { Snapshot = reader.To }, cancellation);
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
        CheckSize(size);
        RefuseSnapshot(name);
        if (dataOffset > 0)
        {
            await ExpectLevelAsync(FormatLevel.VolumeSettings, cancellation);
        }

        if (await FindInterruptedImportAsync(name, cancellation))
        {
            await RemoveAsync(name, null, cancellation); // it may have data where this one has none
        }

        VolumeInfo info = await CreateAsync(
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
                Task filling = fill((offset, data) => AddCopyAsync(writes, offset, data));
                await WaitAsync(volume, filling, cancellation);
                await filling;
                return size;
            },
            cancellation
        );
    }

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
                Snapshot = string.Create(CultureInfo.InvariantCulture, $"copy-{NewNumber():x16}"),
            }
            : name;
        if (name.Snapshot is null)
        {
            await CreateSnapshotAsync(end, cancellation); // what is written meanwhile is not to be mixed in
        }

        try
        {
            VolumeInfo source = await GetAsync(end, cancellation);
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
                Volume from = await OpenAsync(name with { Snapshot = stage.Name }, null, cancellation);
                copy = copy is null
                    ? await MakeOfPiecesAsync(
                        target,
                        from.Size,
                        from.Info.DataOffset,
                        take =>
                            ForEachPieceAsync(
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
                    await CreateSnapshotAsync(target with { Snapshot = stage.Name }, cancellation);
                }

                before = stage;
            }

            return await GetAsync(target, cancellation);
        }
        finally
        {
            if (name.Snapshot is null)
            {
                await RemoveSnapshotAsync(end, CancellationToken.None);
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
        FillAsync(
            copy,
            async (volume, writes) =>
            {
                await SetSizeAsync(volume, from.Size, cancellation);
                Task filling = ForEachPieceAsync(
                        from,
                        since,
                        0,
                        async (offset, piece) =>
                        {
                            if (!piece.Data.IsEmpty)
                            {
                                await AddCopyAsync(writes, offset, piece.Data.Memory);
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
                await WaitAsync(volume, filling, cancellation);
                await filling;
                return from.Size;
            },
            cancellation
        );

    internal static async Task AddCopyAsync(VolumeWrites writes, long offset, ReadOnlyMemory<byte> data)
    {
        if (data.IsEmpty)
        {
            return; // zeroes
        }

        PageBuffer buffer = BufferPool.Shared.Rent(data.Length);
        data.CopyTo(buffer.Memory);
        await writes.AddAsync(offset, buffer, data.Length);
    }

    private async ValueTask<bool> FindInterruptedImportAsync(VolumeName name, CancellationToken cancellation)
    {
        try
        {
            return (await GetAsync(name, cancellation)).IsImporting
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
            int length = (int)Math.Min(LongestTransfer, range.Length - done);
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

    // What holds data, or has changed since a snapshot; in order, several reads at a time.
    internal static async ValueTask ForEachPieceAsync(
        Volume volume,
        VolumeSnapshot? since,
        long start,
        Func<long, VolumePiece, ValueTask> take,
        Action<double>? progress,
        CancellationToken cancellation,
        long end = long.MaxValue
    )
    {
        using var giveUp = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var underWay = new Queue<(VolumeExtent[] Ranges, VolumeRead Read, Task<ResultCode> Result)>();
        try
        {
            await foreach (List<VolumeExtent> extents in ListAsync(volume, since, start, end, cancellation))
            {
                foreach (VolumeExtent[] ranges in Gather(volume, extents))
                {
                    var read = new VolumeRead();
                    underWay.Enqueue((ranges, read, volume.ReadAsync(ranges, read, giveUp.Token).AsTask()));
                    if (underWay.Count == TransfersUnderWay)
                    {
                        await TakeAsync();
                    }
                }
            }

            while (underWay.Count > 0)
            {
                await TakeAsync();
            }
        }
        finally
        {
            giveUp.Cancel();
            foreach ((_, VolumeRead read, Task<ResultCode> result) in underWay)
            {
                await ((Task)result).ConfigureAwait(
                    ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
                );
                read.Clear();
            }
        }

        async ValueTask TakeAsync()
        {
            (VolumeExtent[] ranges, VolumeRead read, Task<ResultCode> reading) = underWay.Peek();
            ResultCode result = await reading;
            ThrowUnless(result == ResultCode.Ok, result, $"read volume {volume.Info.Name} at {ranges[0].Offset}");
            int next = 0;
            foreach (VolumeExtent range in ranges)
            {
                for (long offset = range.Offset; offset < range.Offset + range.Length; )
                {
                    VolumePiece piece = read.Pieces[next++];
                    await take(offset, piece);
                    offset += piece.Length;
                }
            }

            read.Clear();
            underWay.Dequeue();
            progress?.Invoke((double)ranges[^1].Offset / volume.Size);
        }
    }

    /// <summary>What holds data, or has changed since a snapshot, part by part.</summary>
    internal static async IAsyncEnumerable<List<VolumeExtent>> ListAsync(
        Volume volume,
        VolumeSnapshot? since,
        long start,
        long end,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        end = Math.Min(end, volume.Size);
        for (long at = start; at < end; at += LookedAtOnce)
        {
            long length = Math.Min(LookedAtOnce, end - at);
            var extents = new List<VolumeExtent>();
            ResultCode result = await (
                since is null
                    ? volume.ListExtentsAsync(at, length, extents, cancellation)
                    : volume.ListChangesAsync(at, length, since, extents, cancellation)
            );
            ThrowUnless(result == ResultCode.Ok, result, $"list what volume {volume.Info.Name} holds");
            yield return extents;
        }
    }

    // What is to be read, in pieces of a good size. Small ones of the same data object go together: a snapshot's
    // changes are usually scattered.
    private static IEnumerable<VolumeExtent[]> Gather(Volume volume, List<VolumeExtent> extents)
    {
        var together = new List<VolumeExtent>();
        long bytes = 0;
        foreach (VolumeExtent extent in extents.Where(extent => extent.IsAllocated))
        {
            for (long done = 0; done < extent.Length; done += LongestTransfer)
            {
                var piece = new VolumeExtent(
                    extent.Offset + done,
                    Math.Min(LongestTransfer, extent.Length - done),
                    true
                );
                if (
                    together.Count > 0
                    && (
                        together.Count == RangesAtOnce
                        || bytes + piece.Length > LongestTransfer
                        || !volume.AreInOneObject(together[0].Offset, piece.Offset + piece.Length)
                    )
                )
                {
                    yield return [.. together];
                    together.Clear();
                    bytes = 0;
                }

                together.Add(piece);
                bytes += piece.Length;
            }
        }

        if (together.Count > 0)
        {
            yield return [.. together];
        }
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

    // The volume that is to be filled: a new one that nobody can open before it is, one whose import was interrupted,
    // or one that is to change.
    private async ValueTask<VolumeInfo> MakeForImportAsync(
        VolumeName name,
        long size,
        bool isNew,
        CancellationToken cancellation
    )
    {
        RefuseSnapshot(name);
        try
        {
            VolumeInfo there = await GetAsync(name, cancellation);
            return !isNew || there.IsImporting
                ? there
                : throw new VolumeException(VolumeProblem.Exists, $"volume {name} exists");
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            return await CreateAsync(name, size, VolumeInfo.DefaultObjectOrder, 0, VolumeInfo.Importing, cancellation);
        }
    }

    // Lets a function fill a volume whose size it returns, and opens it to others when all is written.
    private async ValueTask<VolumeInfo> FillAsync(
        VolumeInfo info,
        Func<Volume, VolumeWrites, ValueTask<long>> fill,
        CancellationToken cancellation
    )
    {
        ulong barrier = (await FindPoolAsync(info.Name, cancellation)).SnapshotBarrier;
        info = await GetAsync(info.Name, cancellation);
        var volume = new Volume(_client, info, await MakeContextAsync(info, barrier, cancellation), this);
        await RunLockedAsync(
            volume,
            async () =>
            {
                await ChangeHeaderAsync(
                    info.Name,
                    now => now with { RollingBackTo = VolumeInfo.Importing },
                    cancellation,
                    volume.Maintenance
                );
                await MakeAllLookAsync(volume, cancellation);
                await RefreshAsync(volume, cancellation);
                var writes = new VolumeWrites(volume, TransfersUnderWay);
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
                info = await ChangeHeaderAsync(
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
    private async ValueTask SetSizeAsync(Volume volume, long size, CancellationToken cancellation)
    {
        if (size < volume.Size)
        {
            await CutAsync(volume, size, cancellation);
        }
        else if (size > volume.Size)
        {
            CheckSize(size);
            VolumeInfo after = volume.Info with { Size = size };
            await GrowInNamespaceAsync(after, cancellation);
            await ReplaceHeaderAsync(volume.Info, after, volume.Maintenance, cancellation);
        }

        await RefreshAsync(volume, cancellation);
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
            while (done < LongestTransfer)
            {
                Task<int> reading = from.ReadAsync(buffer.Memory[done..LongestTransfer], cancellation).AsTask();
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
    private async ValueTask WaitAsync(Volume? volume, Task reading, CancellationToken cancellation)
    {
        while (!reading.IsCompleted && volume?.Maintenance is not null)
        {
            using var stop = new CancellationTokenSource();
            await Task.WhenAny(reading, Task.Delay(LockTimes.Renewal, _time, stop.Token));
            stop.Cancel();
            await KeepLockAsync(volume, cancellation);
        }
    }
}
