namespace Storage.Files;

/// <summary>An entry of a listing.</summary>
/// <param name="Name">Its name.</param>
/// <param name="Cookie">From where a listing goes on behind it; 3 or more.</param>
/// <param name="File">The file's attributes.</param>
public readonly record struct ListedFile(byte[] Name, ulong Cookie, Inode File);

/// <summary>Looks names up and lists directories. Names are bytes, and are compared as such.</summary>
public sealed class Directories
{
    /// <summary>The most entries of one call of <see cref="ListAsync"/>.</summary>
    public const int EntriesAtOnce = 128;

    private readonly FileSystemParts _parts;

    internal Directories(FileSystemParts parts) => _parts = parts;

    /// <summary>The name in the root that no file can have, because the snapshots are shown under it.</summary>
    public static ReadOnlySpan<byte> SnapshotsName => ".snapshots"u8;

    /// <summary>Finds the file of a name. The names <c>.</c> and <c>..</c> have their usual meaning.</summary>
    /// <param name="caller">The user.</param>
    /// <param name="directory">The directory's number.</param>
    /// <param name="name">The name.</param>
    /// <param name="holds">Keeps the file until <see cref="ShareFileSystem.Release"/>, if this succeeds.</param>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<FoundFile>> LookUpAsync(
        FileCaller caller,
        ulong directory,
        byte[] name,
        bool holds = false
    ) =>
        _parts.Store.RunAsync<FoundFile>(transaction =>
        {
            FileError error = EntryTable.Enter(transaction, caller, directory, name, out Inode parent);
            ulong? number = (error, name) switch
            {
                (FileError.None, _) => EntryTable.Find(transaction, directory, name)?.File,
                (FileError.Invalid, [(byte)'.']) => directory,
                (FileError.Invalid, [(byte)'.', (byte)'.']) => parent.Parent,
                _ => null,
            };
            if (number is not { } found)
            {
                return error == FileError.None ? FileError.NoEntry : error;
            }

            transaction.Then = holds ? () => _parts.Inodes.Hold(found) : null;
            return new FoundFile(InodeTable.GetNamed(transaction, found), new(parent, parent), IsNew: false);
        });

    /// <summary>Lists the entries that follow a cookie, without <c>.</c> and <c>..</c>.</summary>
    /// <param name="caller">The user.</param>
    /// <param name="directory">The directory's number.</param>
    /// <param name="cookie">0 for the beginning.</param>
    /// <param name="most">1 to <see cref="EntriesAtOnce"/>. Fewer come only at the end.</param>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<List<ListedFile>>> ListAsync(
        FileCaller caller,
        ulong directory,
        ulong cookie,
        int most
    ) =>
        _parts.Store.RunAsync<List<ListedFile>>(transaction =>
        {
            Inode parent = InodeTable.FindStored(transaction, directory) ?? default;
            if (parent.Links == 0 || !parent.IsDirectory || !caller.May(parent, FileRights.Read))
            {
                return parent.Links == 0 ? FileError.Stale
                    : parent.IsDirectory ? FileError.Access
                    : FileError.NotDirectory;
            }

            var files = new List<ListedFile>((int)Math.Min(most, parent.Size));
            for (
                ulong after = cookie;
                files.Count < most && EntryTable.FindAfter(transaction, directory, after) is { } entry;
                after = entry.Cookie
            )
            {
                files.Add(new ListedFile(entry.Name, entry.Cookie, InodeTable.GetNamed(transaction, entry.File)));
            }

            return files;
        });
}
