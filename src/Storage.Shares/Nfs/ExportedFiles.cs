using System.Text;
using Storage.Block;
using Storage.Files;
using Storage.Gateway;
using Storage.Reactor;

namespace Storage.Nfs;

/// <summary>A file with its handle.</summary>
internal readonly record struct HandledFile(FileHandle Handle, Inode Inode);

/// <summary>An entry of a listing. The attributes of a snapshot's root are made up, so that a listing mounts nothing.
/// </summary>
internal readonly record struct HandledEntry(byte[] Name, ulong Cookie, HandledFile File);

/// <summary>What clients see of a share, whatever version of NFS they speak: its files, and its snapshots below
/// <c>/.snapshots</c>. That directory is not listed, so that programs which walk the tree do not enter it.</summary>
internal sealed class ExportedFiles(ShareFileSystem live, INfsHost host, MountOptions options, StateAccount account)
    : IDisposable
{
    private const ulong FirstCookie = 3;

    private readonly SnapshotMounts _snapshots = new(host, options, account);

    /// <summary>The share itself.</summary>
    public ShareFileSystem Live => live;

    public long Incarnation => options.Incarnation;

    public string Name => host.Name;

    /// <inheritdoc cref="SnapshotMounts.Bytes"/>
    public long SnapshotBytes => _snapshots.Bytes;

    public static bool IsReadOnly(ShareGrant grant, FileHandle handle) =>
        grant.IsReadOnly || handle.Snapshot != 0 || handle == FileHandle.Snapshots;

    /// <summary>The file system of a handle.</summary>
    public ValueTask<FileResult<ShareFileSystem>> FilesOfAsync(FileHandle handle) =>
        handle.Snapshot == 0 ? new(live) : _snapshots.GetAsync(handle.Snapshot);

    /// <summary>Those of some snapshots that the share no longer had when its header was last read.</summary>
    public HashSet<ulong> FindRemoved(IEnumerable<ulong> snapshots) =>
        [.. snapshots.Except(host.Snapshots.Select(one => one.Id))];

    /// <summary>Runs an operation that changes nothing on the file system of a handle.</summary>
    /// <param name="handle">The file.</param>
    /// <param name="ofSnapshots">The result for the directory of snapshots, which no file system has.</param>
    /// <param name="operation">The operation.</param>
    public async ValueTask<FileResult<T>> AskAsync<T>(
        FileHandle handle,
        FileResult<T> ofSnapshots,
        Func<ShareFileSystem, ValueTask<FileResult<T>>> operation
    ) =>
        handle == FileHandle.Snapshots ? ofSnapshots
        : await FilesOfAsync(handle) is var files && files.IsOk ? await operation(files.Value)
        : files.Error;

    /// <param name="handle">The file.</param>
    /// <param name="holds">Keeps the file until <see cref="Release"/>, if this succeeds.</param>
    public async ValueTask<FileResult<Inode>> GetAsync(FileHandle handle, bool holds = false) =>
        handle == FileHandle.Snapshots ? DescribeSnapshots(await _snapshots.ListAsync())
        : await FilesOfAsync(handle) is var files && files.IsOk
            ? await files.Value.Attributes.GetAsync(handle.File, holds && handle.Snapshot == 0)
        : files.Error;

    public void Release(FileHandle handle)
    {
        if (handle.Snapshot == 0 && handle != FileHandle.Snapshots)
        {
            live.Release(handle.File);
        }
    }

    /// <summary>Finds a name, which may be <c>.</c> or <c>..</c>; otherwise as <see cref="GetAsync"/>.</summary>
    public async ValueTask<FileResult<HandledFile>> LookUpAsync(
        FileCaller caller,
        FileHandle directory,
        byte[] name,
        bool holds = false
    )
    {
        bool isParent = name.AsSpan().SequenceEqual(".."u8);
        FileHandle? crossed =
            directory == FileHandle.Root && name.AsSpan().SequenceEqual(Directories.SnapshotsName)
                ? FileHandle.Snapshots
            : directory is { Snapshot: not 0, File: Inode.RootNumber } && isParent ? FileHandle.Snapshots
            : directory != FileHandle.Snapshots ? null
            : isParent ? FileHandle.Root
            : name is [(byte)'.'] ? directory
            : (await _snapshots.ListAsync()).FirstOrDefault(one => NameOf(one).SequenceEqual(name)) is { } snapshot
                ? new(snapshot.Id, Inode.RootNumber)
            : default(FileHandle);
        if (crossed is { } handle)
        {
            // Whoever may not enter the root must not get into its older versions.
            FileResult<Inode> inode =
                handle == default ? FileError.NoEntry
                : await GetAsync(FileHandle.Root) is { IsOk: true } root && !caller.May(root.Value, FileRights.Execute)
                    ? FileError.Access
                : await GetAsync(handle, holds);
            return new(inode.Error, new(handle, inode.Value));
        }

        FileResult<FoundFile> found = await AskAsync<FoundFile>(directory, FileError.NoEntry, files =>
            files.Directories.LookUpAsync(caller, directory.File, name, holds && directory.Snapshot == 0)
        );
        return new(found.Error, new(directory with { File = found.Value.File.Number }, found.Value.File));
    }

    /// <summary>Lists entries behind a cookie for as long as they are taken.</summary>
    /// <returns>Whether the directory's end was reached.</returns>
    public async ValueTask<FileResult<bool>> ListAsync(
        FileCaller caller,
        FileHandle directory,
        ulong cookie,
        Func<HandledEntry, bool> take
    )
    {
        if (directory == FileHandle.Snapshots)
        {
            return (await _snapshots.ListAsync())
                .OrderBy(one => one.Id)
                .Select(EntryOf)
                .Where(entry => entry.Cookie > cookie)
                .All(take);
        }

        while (true)
        {
            FileResult<List<ListedFile>> some = await AskAsync<List<ListedFile>>(directory, FileError.Stale, files =>
                files.Directories.ListAsync(caller, directory.File, cookie, Directories.EntriesAtOnce)
            );
            foreach (ListedFile one in some.Value ?? [])
            {
                if (!take(new(one.Name, one.Cookie, new(directory with { File = one.File.Number }, one.File))))
                {
                    return false;
                }

                cookie = one.Cookie;
            }

            if (!some.IsOk || some.Value!.Count < Directories.EntriesAtOnce)
            {
                return new(some.Error, true);
            }
        }
    }

    public async ValueTask<FileResult<FileContent>> ReadAsync(FileHandle handle, FileUse use, long offset, int length)
    {
        long began = options.Time.GetTimestamp();
        FileResult<FileContent> read = await AskAsync<FileContent>(handle, FileError.IsDirectory, files =>
            files.Reads.ReadAsync(use, offset, length)
        );
        host.Count(VolumeOperation.Read, read.Value?.Length ?? 0, read.Error, options.Time.GetElapsedTime(began));
        return read;
    }

    /// <summary>Writes at most <see cref="FileLimits.LongestTransfer"/> bytes to a file of the share itself.</summary>
    public async ValueTask<FileResult<FileChange>> WriteAsync(FileUse use, long offset, BufferSegment data)
    {
        long began = options.Time.GetTimestamp();
        FileResult<FileChange> written = await live.Writes.WriteAsync(use, offset, data);
        host.Count(VolumeOperation.Write, data.Length, written.Error, options.Time.GetElapsedTime(began));
        return written;
    }

    public void Tick() => _snapshots.Tick();

    public void Dispose() => _snapshots.Dispose();

    private static byte[] NameOf(VolumeSnapshot snapshot) => Encoding.UTF8.GetBytes(snapshot.Name);

    private static HandledEntry EntryOf(VolumeSnapshot snapshot) =>
        new(
            NameOf(snapshot),
            FirstCookie + snapshot.Id,
            new(new(snapshot.Id, Inode.RootNumber), MakeUpDirectory(Inode.RootNumber, [snapshot]))
        );

    // A client forgets its listing when the change attribute, or under NFS 3 the time of change, is another one. Ids
    // only rise, so this rises with each new snapshot and with each removal of an older one.
    private static Inode DescribeSnapshots(IReadOnlyList<VolumeSnapshot> snapshots)
    {
        Inode directory = MakeUpDirectory(Inode.SnapshotsNumber, snapshots);
        long missing = ushort.MaxValue - snapshots.Count;
        return directory with
        {
            Size = snapshots.Count,
            Links = 2 + (uint)snapshots.Count,
            Change = (snapshots.Select(one => one.Id).DefaultIfEmpty().Max() << 16) + (ulong)missing,
            Changed = directory.Changed + missing,
            Modified = directory.Modified + missing,
        };
    }

    private static Inode MakeUpDirectory(ulong number, IReadOnlyList<VolumeSnapshot> snapshots)
    {
        long time = NfsValues.Join(
            snapshots.Select(one => one.CreatedUnixMilliseconds / 1000).DefaultIfEmpty().Max(),
            0
        );
        return new Inode(number, FileType.Directory)
        {
            Mode = 0b101_101_101,
            Links = 2,
            Accessed = time,
            Modified = time,
            Changed = time,
            Born = time,
        };
    }
}
