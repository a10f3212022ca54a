namespace Storage.Files;

/// <summary>A file that is to be created.</summary>
/// <param name="Type">Its kind.</param>
/// <param name="Attributes">Its first attributes.</param>
public sealed record NewFile(FileType Type, NewAttributes Attributes)
{
    /// <summary>The target of a symbolic link.</summary>
    public byte[] Target { get; init; } = [];

    /// <summary>See <see cref="Inode.Device"/>.</summary>
    public ulong Device { get; init; }

    /// <summary>A regular file that has the name and this verifier is the result of the same request; null for none.
    /// </summary>
    public ulong? Verifier { get; init; }

    /// <summary>A file that has the name already is returned as it is.</summary>
    public bool MayExist { get; init; }

    /// <summary>Keeps the file until <see cref="ShareFileSystem.Release"/>, if the creation succeeds.</summary>
    public bool Holds { get; init; }
}

/// <summary>A file that was looked up, created or linked.</summary>
/// <param name="File">Its attributes.</param>
/// <param name="Directory">Those of its directory.</param>
/// <param name="IsNew">This request has created it, perhaps in an earlier try.</param>
public readonly record struct FoundFile(Inode File, FileChange Directory, bool IsNew);

/// <summary>Creates, links, removes and renames files. Each of these is one transaction.</summary>
public sealed class NameChanges
{
    private readonly FileSystemParts _parts;

    internal NameChanges(FileSystemParts parts) => _parts = parts;

    /// <summary>Creates a file of any kind.</summary>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<FoundFile>> CreateAsync(
        FileCaller caller,
        ulong directory,
        byte[] name,
        NewFile file
    ) =>
        GrowAsync(transaction =>
        {
            FileResult<FoundFile> result = Create(transaction, caller, directory, name, file);
            transaction.Then += file.Holds ? () => _parts.Inodes.Hold(result.Value.File.Number) : null;
            return result;
        });

    /// <summary>Gives a file a further name.</summary>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<FoundFile>> LinkAsync(FileCaller caller, ulong file, ulong directory, byte[] name) =>
        GrowAsync(transaction =>
        {
            FileError error = EntryTable.Enter(transaction, caller, directory, name, out Inode parent);
            Inode linked = default;
            error =
                error != FileError.None ? error
                : !_parts.Inodes.TryGet(transaction, file, out linked) ? FileError.Stale
                : EntryTable.Find(transaction, directory, name) is not null ? FileError.Exists
                : linked.IsDirectory ? FileError.IsDirectory
                : linked.Links == 0 ? FileError.NoEntry
                : linked.Links >= FileLimits.MostLinks ? FileError.TooManyLinks
                : EntryTable.JudgeAddition(caller, parent, name);
            long now = _parts.Store.Now;
            return error != FileError.None
                ? error
                : AddName(transaction, caller, parent, name, linked.Touch(now) with { Links = linked.Links + 1 }, now);
        });

    /// <summary>Removes a name. A file that is held stays until it is released.</summary>
    /// <param name="caller">The user.</param>
    /// <param name="directory">The directory's number.</param>
    /// <param name="name">The name.</param>
    /// <param name="isDirectory">What the name has to be; null if it may be either.</param>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<FileChange>> RemoveAsync(
        FileCaller caller,
        ulong directory,
        byte[] name,
        bool? isDirectory
    ) =>
        _parts.Store.RunAsync<FileChange>(transaction =>
        {
            FileError error = EntryTable.Enter(transaction, caller, directory, name, out Inode parent);
            if (error != FileError.None || EntryTable.Find(transaction, directory, name) is not { } entry)
            {
                return error == FileError.None ? FileError.NoEntry : error;
            }

            Inode file = InodeTable.GetNamed(transaction, entry.File);
            if (
                JudgeUnlink(transaction, caller, parent, file, isDirectory ?? file.IsDirectory)
                is not FileError.None
                    and var refusal
            )
            {
                return refusal;
            }

            long now = _parts.Store.Now;
            _parts.Inodes.Unlink(transaction, file, now);
            _parts.Receipts.Add(transaction, caller, file.Number);
            return new FileChange(
                parent,
                InodeTable.Put(transaction, EntryTable.Remove(transaction, parent, entry, file).Modify(now))
            );
        });

    /// <summary>Renames a file, in place of the one that has the new name.</summary>
    /// <returns>The attributes of both directories.</returns>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<(FileChange From, FileChange To)>> RenameAsync(
        FileCaller caller,
        (ulong Directory, byte[] Name) from,
        (ulong Directory, byte[] Name) to
    ) =>
        _parts.Store.RunAsync<(FileChange, FileChange)>(transaction =>
        {
            FileError error = EntryTable.Enter(transaction, caller, from.Directory, from.Name, out Inode source);
            Inode target = default;
            error =
                error == FileError.None
                    ? EntryTable.Enter(transaction, caller, to.Directory, to.Name, out target)
                    : error;
            return error != FileError.None ? error
                : EntryTable.Find(transaction, from.Directory, from.Name) is { } entry
                    ? Rename(transaction, caller, source, entry, target, to.Name)
                : FileError.NoEntry;
        });

    private static FileError JudgeUnlink(
        TreeTransaction transaction,
        FileCaller caller,
        in Inode directory,
        in Inode file,
        bool isDirectory
    ) =>
        EntryTable.JudgeRemoval(caller, directory, file) is not FileError.None and var error ? error
        : file.IsDirectory != isDirectory ? (isDirectory ? FileError.NotDirectory : FileError.IsDirectory)
        : isDirectory && EntryTable.FindAfter(transaction, file.Number, 0) is not null ? FileError.NotEmpty
        : FileError.None;

    // A directory cannot be moved below itself.
    private static FileError JudgeMove(TreeTransaction transaction, FileCaller caller, in Inode moved, Inode target)
    {
        for (int depth = 0; target.Number != Inode.RootNumber; depth++)
        {
            if (target.Number == moved.Number || depth == FileLimits.DeepestRename)
            {
                return target.Number == moved.Number ? FileError.Invalid : FileError.NameTooLong;
            }

            target = InodeTable.GetNamed(transaction, target.Parent);
        }

        return caller.May(moved, FileRights.Write) ? FileError.None : FileError.Access;
    }

    private static FileError Judge(FileCaller caller, NewFile file) =>
        file.Type is FileType.BlockDevice or FileType.CharacterDevice && !caller.IsRoot ? FileError.NotOwner
        : file.Type == FileType.SymbolicLink && (file.Target is [] || file.Target.Contains((byte)0)) ? FileError.Invalid
        : file.Target.Length > FileLimits.LongestTarget ? FileError.NameTooLong
        : file.Attributes.Size > FileLimits.LargestFile ? FileError.TooLarge
        : FileError.None;

    private FoundFile AddName(
        TreeTransaction transaction,
        FileCaller caller,
        Inode directory,
        byte[] name,
        Inode file,
        long now
    )
    {
        transaction.Grows = true;
        _parts.Receipts.Add(transaction, caller, file.Number);
        Inode after = InodeTable.Put(transaction, EntryTable.Add(transaction, directory, name, file).Modify(now));
        return new FoundFile(InodeTable.Put(transaction, file), new(directory, after), IsNew: true);
    }

    private async ValueTask<FileResult<FoundFile>> GrowAsync(Func<TreeTransaction, FileResult<FoundFile>> body)
    {
        FileResult<FoundFile> result = await _parts.Store.RunAsync(body);
        return result.Error == FileError.NoSpace
            ? await _parts.RetryForRoomAsync((_parts.Store, body), static call => call.Store.RunAsync(call.body))
            : result;
    }

    private FileResult<FoundFile> Create(
        TreeTransaction transaction,
        FileCaller caller,
        ulong directory,
        byte[] name,
        NewFile wanted
    )
    {
        FileError error = EntryTable.Enter(transaction, caller, directory, name, out Inode parent);
        if (error == FileError.None && EntryTable.Find(transaction, directory, name) is { } entry)
        {
            // Whoever has created a file may open it whatever its mode, so only its owner can repeat the creation.
            Inode there = InodeTable.GetNamed(transaction, entry.File);
            bool isRepeated =
                wanted.Verifier is not (null or 0)
                && there.Verifier == wanted.Verifier
                && there.Size == 0
                && caller.Owns(there);
            return isRepeated || wanted.MayExist
                ? new FoundFile(there, new(parent, parent), isRepeated)
                : FileError.Exists;
        }

        error = error == FileError.None ? EntryTable.JudgeAddition(caller, parent, name) : error;
        error = error == FileError.None ? Judge(caller, wanted) : error;
        if (error != FileError.None)
        {
            return error;
        }

        wanted = wanted.Type == FileType.SymbolicLink || wanted.Target is [] ? wanted : wanted with { Target = [] };
        ShareTotals totals = ShareTotals.Read(transaction);
        Inode file = NewInode((ulong)totals.NextNumber, caller, parent, wanted);
        if (wanted.Attributes.Refusal(caller, file) is not FileError.None and var refusal)
        {
            return refusal;
        }

        if (InodeTable.FindStored(transaction, file.Number) is not null)
        {
            throw new ShareDamagedException($"the next new file would be {file.Number}, which exists");
        }

        (totals with { NextNumber = totals.NextNumber + 1, Files = totals.Files + 1 }).Write(transaction);
        file = InodeTable.WithInline(transaction, wanted.Attributes.ApplyTo(file, caller, file.Changed), wanted.Target);
        file = file.IsDirectory ? file with { Mode = file.Mode | (parent.Mode & Inode.SetGroup) } : file;
        return AddName(transaction, caller, parent, name, file, file.Changed);
    }

    private Inode NewInode(ulong number, FileCaller caller, in Inode parent, NewFile wanted)
    {
        long now = _parts.Store.Now;
        bool isDirectory = wanted.Type == FileType.Directory;
        return new Inode(number, wanted.Type)
        {
            Mode = wanted.Type switch
            {
                FileType.SymbolicLink => 0b111_111_111,
                FileType.Directory => 0b111_000_000,
                _ => 0b110_000_000,
            },
            Links = isDirectory ? 2u : 1,
            User = caller.User,
            Group = (parent.Mode & Inode.SetGroup) == 0 ? caller.Group : parent.Group,
            Size = wanted.Type == FileType.Regular ? wanted.Attributes.Size ?? 0 : wanted.Target.Length,
            Accessed = now,
            Modified = now,
            Changed = now,
            Born = now,
            Change = 1,
            Parent = isDirectory ? parent.Number : 0,
            NextCookie = isDirectory ? EntryTable.FirstCookie : 0,
            Device = wanted.Type is FileType.BlockDevice or FileType.CharacterDevice ? wanted.Device : 0,
            Verifier = wanted.Type == FileType.Regular ? wanted.Verifier ?? 0 : 0,
        };
    }

    private FileResult<(FileChange, FileChange)> Rename(
        TreeTransaction transaction,
        FileCaller caller,
        Inode source,
        StoredEntry entry,
        Inode target,
        byte[] name
    )
    {
        Inode file = InodeTable.GetNamed(transaction, entry.File);
        StoredEntry? taken = EntryTable.Find(transaction, target.Number, name);
        if (taken?.File == file.Number)
        {
            return (new FileChange(source, source), new FileChange(target, target));
        }

        bool staysInDirectory = source.Number == target.Number;
        Inode replaced = taken is { File: var other } ? InodeTable.GetNamed(transaction, other) : default;
        FileError error = EntryTable.JudgeRemoval(caller, source, file);
        error =
            error == FileError.None && file.IsDirectory && !staysInDirectory
                ? JudgeMove(transaction, caller, file, target)
                : error;
        error =
            error != FileError.None ? error
            : taken is null ? EntryTable.JudgeAddition(caller, target, name)
            : JudgeUnlink(transaction, caller, target, replaced, file.IsDirectory);
        if (error != FileError.None)
        {
            return error;
        }

        long now = _parts.Store.Now;
        Inode newSource = EntryTable.Remove(transaction, source, entry, file).Modify(now);
        Inode newTarget = staysInDirectory ? newSource : target.Modify(now);
        if (taken is { } old)
        {
            newTarget = EntryTable.Remove(transaction, newTarget, old, replaced);
            _parts.Inodes.Unlink(transaction, replaced, now);
        }

        transaction.EnlargesTree = taken is null;
        _parts.Receipts.Add(transaction, caller, file.Number);

        // With an old cookie, a program that renames each file as it lists them does not meet its files again.
        ulong? cookie = taken?.Cookie ?? (staysInDirectory ? entry.Cookie : null);
        newTarget = EntryTable.Add(transaction, newTarget, name, file, cookie);
        newSource = InodeTable.Put(transaction, staysInDirectory ? newTarget : newSource);
        InodeTable.Put(transaction, file.Touch(now) with { Parent = file.IsDirectory ? target.Number : 0 });
        return (new FileChange(source, newSource), new FileChange(target, InodeTable.Put(transaction, newTarget)));
    }
}
