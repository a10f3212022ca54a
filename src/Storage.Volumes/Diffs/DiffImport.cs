using Storage.Block;
using Storage.Cluster;
using Storage.Luks;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// One import of a stream of changes. It checks before its first change that the volume is what the stream builds on.
/// It notes how far it has come, so that only the right stream continues it. It opens the volume to others in one step
/// with the new snapshot, so that nobody writes between the two.
/// </summary>
/// <param name="store">The volumes.</param>
/// <param name="name">The volume.</param>
/// <param name="stream">The changes.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class DiffImport(VolumeStore store, VolumeName name, Stream stream, CancellationToken cancellation)
{
    // How far an import may come before it notes that: what a killed one has to repeat at most.
    private const long BytesBetweenRecords = 1L << 30;

    private readonly List<string> _doubts = [];
    private DiffReader _reader = null!;
    private Volume? _locked;

    /// <summary>Told the share done, 0 to 1.</summary>
    public Action<double>? Progress { get; init; }

    /// <summary>Told what the operator should know of an import that succeeds.</summary>
    public Action<string>? Notice { get; init; }

    /// <summary>Told each thing that an import which succeeds could not compare. If it is told nothing, the new
    /// snapshot is the source's.</summary>
    public Action<string>? Doubt { get; init; }

    /// <summary>Go on although the first snapshot was copied from another snapshot than the stream's.</summary>
    public bool TrustsBase { get; init; }

    private VolumeImport Import => store.Import;

    private bool IsOfShare => _reader.Note is { IsShare: true };

    private ImportRecord Record => new(_reader.From ?? "", _reader.To ?? "", _reader.Note?.To ?? "", _reader.Size);

    private string Reset =>
        _reader.From is { } from
            ? $"'storage volume snapshot rollback {name with { Snapshot = from }}'"
            : $"'storage volume rm {name}'";

    public async ValueTask<VolumeInfo> RunAsync()
    {
        _reader = new DiffReader(stream, reading => store.Objects.KeepLockWhileAsync(_locked, reading, cancellation));
        await _reader.BeginAsync(cancellation);
        foreach (string? snapshot in (string?[])[_reader.From, _reader.To])
        {
            if (snapshot is not null && !VolumeName.IsValidPart(snapshot))
            {
                throw Refusal(
                    $"the stream names a snapshot in a way that is not valid here (1 to {VolumeName.LongestPart} "
                        + "letters, digits, '.', '-' or '_'): rename the snapshot at the source"
                );
            }
        }

        if (_reader.Note is { IsEncrypted: true })
        {
            await store.Guards.ExpectLevelAsync(FormatLevel.VolumeSettings, cancellation);
        }

        if (IsOfShare)
        {
            await store.Guards.ExpectLevelAsync(FormatLevel.Shares, cancellation);
        }

        VolumeInfo? there = await Import.TryGetAsync(name, cancellation);
        if (there is null && _reader.From is { } from)
        {
            throw new VolumeException(
                VolumeProblem.NotFound,
                $"no volume {name}, and the stream has only the changes since snapshot {from}: import that one first"
            );
        }

        if (there is null)
        {
            _ = FindStart(null);
        }

        return await Import.RunLockedAsync(
            there ?? await Import.CreateAsync(name, _reader.Size, 0, IsOfShare, cancellation),
            volume => FillAsync(volume, isNew: there is null),
            cancellation
        );
    }

    private static VolumeException Refusal(string message) => new(VolumeProblem.Invalid, message);

    private async ValueTask<VolumeInfo> FillAsync(Volume volume, bool isNew)
    {
        _locked = volume;
        ImportRecord? earlier = await ImportRecord.ReadAsync(store, volume.Info, cancellation);
        VolumeSnapshot? unfinished =
            earlier is not null && volume.Info.Snapshots.Find(earlier.To) is { State: not SnapshotState.Ready } left
                ? left
                : null;
        RefuseWrongTarget(volume.Info, unfinished);
        long? start = FindStart(earlier);
        var origin = new DiffBase(volume, await OpenBaseAsync(volume.Info));

        // Without a record, an older release was interrupted. Its streams do not tell whether they are whole.
        bool mustUndo = volume.Info.IsImporting && (earlier is not null || (!isNew && _reader.Note is not null));
        bool isUntouched = isNew && earlier is null && volume.Info.IsImporting;
        if (!mustUndo && !isUntouched && !await KeepLockAsync(origin.IsUnchangedAsync(cancellation).AsTask()))
        {
            throw Changed(volume.Info);
        }

        if (unfinished is not null)
        {
            await store.RemoveSnapshotAsync(name with { Snapshot = unfinished.Name }, cancellation);
        }

        await Import.BeginAsync(volume, Record with { Reached = start }, cancellation);
        if (_reader.From is null && volume.Info.DataOffset > 0)
        {
            await Import.ChangeAsync(volume, now => now with { DataOffset = 0 }, cancellation);
            await store.RefreshAsync(volume, cancellation);
        }

        await Import.WriteAsync(
            volume,
            async writes =>
            {
                // It shrinks only in the end, when the stream's checksum has confirmed the size.
                await Import.SetSizeAsync(
                    volume,
                    Math.Max(volume.Size, Math.Max(origin.Size, _reader.Size)),
                    cancellation
                );
                if (mustUndo)
                {
                    Task undoing = origin.RestoreAsync(start ?? 0, writes, cancellation).AsTask();
                    await store.Objects.KeepLockWhileAsync(volume, undoing, cancellation);
                    await undoing;
                }

                await ApplyAllAsync(volume, writes, start);
                return _reader.Size;
            },
            cancellation
        );
        await CompareContinuedAsync(volume);
        NoteDoubtsOfStream(start ?? 0);
        return await FinishAsync(volume, isNew);
    }

    private async ValueTask CompareContinuedAsync(Volume volume)
    {
        if (
            _reader.Note?.ToSample is { } expected
            && await KeepLockAsync(VolumeSample.ComputeAsync(volume, cancellation).AsTask()) != expected
        )
        {
            await Record.WriteAsync(store, volume, cancellation);
            throw new MalformedDataException(
                $"the part of the stream that came before the cut was damaged: volume {name} can be used once the "
                    + "stream was sent again without '--start'"
            );
        }
    }

    private void NoteDoubtsOfStream(long start)
    {
        if (!_reader.IsChecked)
        {
            _doubts.Add("the stream has no checksum, so damage on its way would not have been noticed");
        }

        if (start > 0 && _reader.Note?.ToSample is null)
        {
            _doubts.Add($"no checksum covers what an interrupted import has brought below byte {start}");
        }
        else if (start > 0 && !VolumeSample.CoversAll(_reader.Size))
        {
            _doubts.Add($"what an interrupted import has brought below byte {start} was compared only by samples");
        }
        else if (start == 0 && _reader is { Note: null, To: not null, IsChecked: true, FirstOffset: not 0 })
        {
            _doubts.Add("the stream is of an older release, and does not tell whether '--start' left a part out");
        }
    }

    private void RefuseWrongTarget(VolumeInfo info, VolumeSnapshot? unfinished)
    {
        if (_reader.To is { } to && to != unfinished?.Name)
        {
            store.Guards.RefuseMirrorsSnapshot(info, to);
            VolumeGuards.RefuseTooManySnapshots(info);
            if (info.Snapshots.Find(to) is not null)
            {
                throw new VolumeException(VolumeProblem.Exists, $"snapshot {name with { Snapshot = to }} exists");
            }
        }

        if (info.IsShare && _reader is { From: null, Note.IsShare: false })
        {
            throw Refusal($"volume {name} is a share, and the stream holds a disk: import it under another name");
        }

        if (_reader.From is null ? info.DataOffset > 0 && info.Snapshots.All.Count > 0 : _reader.Size < info.DataOffset)
        {
            throw Refusal(
                $"volume {name} is encrypted, and the stream would replace its keys: import it under another name"
            );
        }
    }

    // Where the stream continues an earlier one; null if it is whole.
    private long? FindStart(ImportRecord? earlier)
    {
        bool isSame = earlier is not null && earlier with { Reached = null } == Record;
        long? reached = isSame ? earlier!.Reached : null;
        if (_reader.Start > 0 && reached is null)
        {
            throw Refusal(
                $"the stream begins at byte {_reader.Start}, but volume {name} does not have the part before it"
                    + (earlier is null || isSame ? "" : ", only a part of another stream")
                    + ": export it again without '--start'"
            );
        }

        // Streams of Ceph and of older releases do not say where they begin. A whole one begins with the range that it
        // began with the last time, which lies at or below what was reached.
        long? start =
            _reader.Start > 0 ? _reader.Start
            : _reader.Note is null && reached is not null ? _reader.FirstOffset ?? _reader.Size
            : null;
        return start > reached
            ? throw Refusal(
                $"the stream begins at byte {start}, but volume {name} has come only to byte {reached}: go on with "
                    + $"'storage volume export-diff ... --start {reached}'"
            )
            : start;
    }

    // A name does not make two snapshots equal: either may have been removed and taken again.
    private async ValueTask<Volume?> OpenBaseAsync(VolumeInfo info)
    {
        if (_reader.From is not { } from)
        {
            return null;
        }

        Volume open = await store.OpenAsync(name with { Snapshot = from }, null, cancellation);
        open.IsBulk = true;
        if (_reader.Note is not { From: { } identity, FromSample: { } sample })
        {
            _doubts.Add(
                $"the stream tells only the name of the snapshot that it builds on, so {open.Info.Name} was not "
                    + "compared with that one"
            );
            return open;
        }

        VolumeSnapshot snapshot = open.Info.Snapshot!;
        SnapshotOrigins origins = await SnapshotOrigins.ReadAsync(store, info, cancellation);
        if (origins.Identify(snapshot) == identity)
        {
            return open;
        }

        if (await KeepLockAsync(VolumeSample.ComputeAsync(open, cancellation).AsTask()) != sample)
        {
            throw Refusal(
                $"snapshot {open.Info.Name with { Snapshot = open.Info.Snapshot?.Name }} has other content than the "
                    + $"snapshot {from} that the stream builds on: "
                    + "use an older snapshot that both volumes share, or import all data into a new volume"
            );
        }

        if (VolumeSample.CoversAll(open.Size))
        {
            return open;
        }

        string why =
            origins.IsUnconfirmedCopy(snapshot, identity) ? "comes from an import that could not compare everything"
            : !origins.IsCopy(snapshot) ? "has no known origin"
            : TrustsBase ? "was copied from elsewhere"
            : throw Refusal(
                $"snapshot {open.Info.Name} was copied from another snapshot than the {from} that the stream "
                    + "builds on: import all data into a new volume, or add '--same-base' if the two are equal"
            );
        _doubts.Add(
            $"snapshot {open.Info.Name} {why}, and only samples of it were compared with the snapshot that the "
                + "stream builds on"
        );
        return open;
    }

    private VolumeException Changed(VolumeInfo info) =>
        info.IsImporting
            ? Refusal(
                $"nothing tells how far the last import into volume {name} came: run {Reset}, "
                    + "then send the whole stream"
            )
        : _reader.From is { } from
            ? Refusal(
                $"volume {name} has changed since its snapshot {from}, which the stream builds on: {Reset} discards "
                    + "those changes"
            )
        : new VolumeException(
            VolumeProblem.Exists,
            $"volume {name} exists and has data, and the stream is a whole volume: import it under another name, or "
                + "export only the changes with '--from SNAPSHOT'"
        );

    private async ValueTask ApplyAllAsync(Volume volume, VolumeWrites writes, long? start)
    {
        long? reached = start;
        long at = 0,
            unrecorded = 0;
        bool ascends = true; // else no offset divides what has come from what has not
        try
        {
            while (await _reader.NextAsync(cancellation) is { } range)
            {
                bool stepsBack = ascends && range.Offset < at;
                ascends &= !stepsBack;
                at = range.Offset + range.Length;
                reached = ascends ? range.Offset : start;
                if (stepsBack || unrecorded >= BytesBetweenRecords)
                {
                    await RecordAsync(reached);
                    unrecorded = 0;
                }

                await ApplyAsync(volume, writes, range);
                unrecorded += range.IsAllocated ? range.Length : 0;
                Progress?.Invoke((double)at / Math.Max(1, _reader.Size));
            }
        }
        catch (EndOfStreamException)
        {
            await RecordAsync(reached);
            throw new VolumeException(
                VolumeProblem.Interrupted,
                $"the stream was cut off at {reached ?? 0} of {_reader.Size} bytes: volume {name} can be used once "
                    + $"the rest is there. Go on with 'storage volume export-diff ... --start {reached ?? 0}' and "
                    + "this command"
            );
        }
        catch (MalformedDataException e)
        {
            await RecordAsync(start); // nothing of this stream can be trusted
            throw new MalformedDataException($"{e.Message}; volume {name} can be used once the stream was sent again");
        }

        async ValueTask RecordAsync(long? offset)
        {
            await writes.EndAsync();
            writes.ThrowIfFailed();
            await (Record with { Reached = offset }).WriteAsync(store, volume, cancellation);
        }
    }

    private async ValueTask ApplyAsync(Volume volume, VolumeWrites writes, VolumeExtent range)
    {
        if (range is { IsAllocated: false, Length: > 0 })
        {
            await writes.ZeroAsync(range.Offset, range.Length);
            await DataObjects.KeepLockAsync(volume, cancellation);
            return;
        }

        for (long done = 0; done < range.Length; )
        {
            int length = (int)Math.Min(VolumePieces.LongestTransfer, range.Length - done);
            PageBuffer buffer = BufferPool.Shared.Rent(length);
            try
            {
                await _reader.ReadAsync(buffer.Memory[..length], cancellation);
            }
            catch
            {
                buffer.Release();
                throw;
            }

            await writes.AddAsync(range.Offset + done, buffer, length);
            await DataObjects.KeepLockAsync(volume, cancellation);
            done += length;
        }
    }

    private async ValueTask<VolumeInfo> FinishAsync(Volume volume, bool isNew)
    {
        long dataOffset = await FindDataOffsetAsync(volume);
        VolumeSnapshot? taken = _reader.To is { } to ? await BeginSnapshotAsync(volume, to) : null;
        VolumeInfo info = await Import.EndAsync(
            volume,
            now =>
                now with
                {
                    DataOffset = dataOffset,
                    ShareGeneration = Math.Max(
                        IsOfShare ? 1UL : 0,
                        isNew ? now.ShareGeneration : now.NextShareGeneration
                    ),
                    Snapshots = taken is null ? now.Snapshots : Ready(now.Snapshots, taken),
                },
            cancellation
        );
        _doubts.ForEach(doubt => Doubt?.Invoke(doubt));
        if (_reader.IsFollowed)
        {
            Notice?.Invoke("a second stream follows the first and was not imported: import one stream at a time");
        }

        return taken is null ? info : SnapshotViews.AtSnapshot(info, taken.Name);

        static VolumeSnapshots Ready(VolumeSnapshots all, VolumeSnapshot taken) =>
            all.All.Any(one => one.Id == taken.Id && one.State == SnapshotState.Creating)
                ? all.With(taken with { State = SnapshotState.Ready })
                : all;
    }

    // Only the stream can tell an encrypted volume from a plain one in which a guest has made a container.
    private async ValueTask<long> FindDataOffsetAsync(Volume volume)
    {
        bool isEncrypted = _reader.Note is { IsEncrypted: true };
        bool mayBeEncrypted = isEncrypted || (_reader.Note is null && _reader.From is null);
        if (volume.Info.DataOffset > 0 || !mayBeEncrypted)
        {
            return volume.Info.DataOffset;
        }

        long offset;
        try
        {
            offset = LuksHeader.Read(await LuksContainers.ReadContainerAsync(volume, cancellation)).DataOffset;
        }
        catch (LuksException e)
        {
            if (isEncrypted)
            {
                Notice?.Invoke($"the source is encrypted, but volume {name} stays a plain volume: {e.Message}");
            }

            return 0;
        }

        if (isEncrypted && volume.Info.Snapshots.All.Count == 0 && offset <= volume.Size)
        {
            return offset;
        }

        Notice?.Invoke(
            $"volume {name} holds a LUKS2 container, which guests see as it is: 'storage volume key adopt {name}' "
                + "makes it an encrypted volume"
        );
        return 0;
    }

    // The steps of any snapshot but the last one, with the lock that others who take a snapshot wait for.
    private async ValueTask<VolumeSnapshot> BeginSnapshotAsync(Volume volume, string to)
    {
        VolumeInfo info = volume.Info;
        VolumeSnapshot snapshot = await Import.EnterSnapshotAsync(volume, to, cancellation);
        if (_reader.Note is { } note)
        {
            await SnapshotOrigins.AddAsync(store, volume, snapshot, note.To, _doubts.Count == 0, cancellation);
        }

        await store.ReachGroupsAsync(info, await store.Barriers.MoveBarrierAsync([info], cancellation), cancellation);
        return snapshot;
    }

    private async ValueTask<T> KeepLockAsync<T>(Task<T> work)
    {
        await store.Objects.KeepLockWhileAsync(_locked, work, cancellation);
        return await work;
    }
}
