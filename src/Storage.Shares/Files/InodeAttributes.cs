namespace Storage.Files;

/// <summary>A file's attributes before and after one transaction.</summary>
/// <param name="Before">As they were.</param>
/// <param name="After">As they are now.</param>
public readonly record struct FileChange(Inode Before, Inode After);

/// <summary>A time that a caller sets.</summary>
/// <param name="Nanoseconds">Since 1970 UTC; null for the server's time.</param>
public readonly record struct NewTime(long? Nanoseconds);

/// <summary>The attributes that a caller sets; null leaves one as it is.</summary>
public sealed record NewAttributes
{
    /// <summary>Sets nothing.</summary>
    public static NewAttributes None { get; } = new();

    /// <summary>The rights, with the bits for set-user-id, set-group-id and sticky; other bits are ignored.</summary>
    public int? Mode { get; init; }

    /// <summary>The owner.</summary>
    public uint? User { get; init; }

    /// <summary>The group.</summary>
    public uint? Group { get; init; }

    /// <summary>The bytes of a regular file, not negative.</summary>
    public long? Size { get; init; }

    /// <summary>The time of access.</summary>
    public NewTime? Accessed { get; init; }

    /// <summary>The time of the last change of content.</summary>
    public NewTime? Modified { get; init; }

    /// <summary>The time of creation, in nanoseconds since 1970 UTC.</summary>
    public long? Born { get; init; }

    /// <summary>Why POSIX does not let a caller set these; the size is not judged.</summary>
    internal FileError Refusal(FileCaller caller, in Inode file)
    {
        bool needsOwner =
            Mode is not null || (User ?? Group ?? Born ?? Accessed?.Nanoseconds ?? Modified?.Nanoseconds) is not null;
        bool givesAway =
            (User is { } user && user != file.User)
            || (Group is { } group && group != file.Group && !caller.IsInGroup(group));
        return caller.IsRoot ? FileError.None
            : givesAway || (needsOwner && !caller.Owns(file)) ? FileError.NotOwner
            : (Accessed ?? Modified) is not null && !caller.MayTransfer(file, FileRights.Write) ? FileError.Access
            : FileError.None;
    }

    /// <summary>Sets all but the size.</summary>
    internal Inode ApplyTo(Inode file, FileCaller caller, long now)
    {
        file = (User ?? Group) is null || file.IsDirectory ? file : file.WithoutPrivileges();
        file = file with { User = User ?? file.User, Group = Group ?? file.Group };
        int allowed = Inode.AllModeBits & ~(caller.IsRoot || caller.IsInGroup(file.Group) ? 0 : Inode.SetGroup);
        return file with
        {
            Mode = (Mode & allowed) ?? file.Mode,
            Accessed = Accessed is { } accessed ? accessed.Nanoseconds ?? now : file.Accessed,
            Modified = Modified is { } modified ? modified.Nanoseconds ?? now : file.Modified,
            Born = Born ?? file.Born,
        };
    }
}

/// <summary>Reads and sets the attributes of files.</summary>
public sealed class InodeAttributes
{
    private readonly FileSystemParts _parts;

    internal InodeAttributes(FileSystemParts parts) => _parts = parts;

    /// <summary>Reads a file's attributes.</summary>
    /// <param name="file">The file's number.</param>
    /// <param name="holds">Keeps the file until <see cref="ShareFileSystem.Release"/>, if this succeeds.</param>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<Inode>> GetAsync(ulong file, bool holds = false) =>
        _parts.Store.RunAsync<Inode>(transaction =>
        {
            transaction.Then = holds ? () => _parts.Inodes.Hold(file) : null;
            return _parts.Inodes.TryGet(transaction, file, out Inode inode) ? inode : FileError.Stale;
        });

    /// <summary>Reads the target of a symbolic link.</summary>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<byte[]>> ReadLinkAsync(ulong file) =>
        _parts.Store.RunAsync<byte[]>(transaction =>
            !_parts.Inodes.TryGet(transaction, file, out Inode link) ? FileError.Stale
            : link.Type != FileType.SymbolicLink ? FileError.Invalid
            : InodeTable.InlineOf(transaction, link).ToArray()
        );

    /// <summary>Sets all of some attributes or none. What a file loses by a new size is freed in the
    /// background.</summary>
    /// <param name="use">The caller and the file.</param>
    /// <param name="attributes">What is set.</param>
    /// <param name="onlyIf">Must hold for the file, or the result is Exists; null for no condition.</param>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public async ValueTask<FileResult<FileChange>> SetAsync(
        FileUse use,
        NewAttributes attributes,
        Predicate<Inode>? onlyIf = null
    )
    {
        if (attributes.Size is not { } size)
        {
            return await _parts.Store.RunAsync(transaction => Set(transaction, use, attributes, onlyIf));
        }

        if (size > FileLimits.LargestFile)
        {
            return FileError.TooLarge;
        }

        using BlockRangeLocks.Turn turn = _parts.Locks.Enter(use.File, size, FileLimits.LargestFile, isExclusive: true);
        await turn.Ready;
        return await _parts.RunUncutAsync(
            use.File,
            transaction => Set(transaction, use, attributes, onlyIf),
            isStep: false
        );
    }

    private FileResult<FileChange> Set(
        TreeTransaction transaction,
        FileUse use,
        NewAttributes attributes,
        Predicate<Inode>? onlyIf
    )
    {
        FileError error =
            attributes.Size is not null
                ? _parts.Inodes.GetForTransfer(transaction, use, FileRights.Write, out Inode before)
            : _parts.Inodes.TryGet(transaction, use.File, out before) ? FileError.None
            : FileError.Stale;
        error = error == FileError.None && onlyIf?.Invoke(before) == false ? FileError.Exists : error;
        error = error == FileError.None ? attributes.Refusal(use.Caller, before) : error;

        // A program that has the file open may cut it, and its client sets the time in the same request.
        if (error != FileError.None && !(error == FileError.Access && use.IsOpen && before.Type == FileType.Regular))
        {
            return error;
        }

        long now = _parts.Store.Now;
        Inode file = attributes.Size is { } size
            ? Resize(transaction, before, size).ModifyAs(use.Caller, now)
            : before.Touch(now);
        _parts.Receipts.Add(transaction, use.Caller, file.Number);
        return new FileChange(before, InodeTable.Put(transaction, attributes.ApplyTo(file, use.Caller, now)));
    }

    private Inode Resize(TreeTransaction transaction, Inode file, long size)
    {
        if (size < file.Size)
        {
            // A file whose data is lost can still be emptied, and so be written anew.
            ReadOnlySpan<byte> inline = size == 0 ? [] : InodeTable.InlineOf(transaction, file);
            file =
                size == 0 || size < inline.Length
                    ? InodeTable.WithInline(transaction, file, inline[..(int)size].ToArray())
                    : file;
            _parts.Extents.EndAt(transaction, file.Number, size);
            if (_parts.Extents.Find(transaction, file.Number, FileExtent.BlocksFor(size)) is not null)
            {
                file = file with { IsBeingCut = true };
                _parts.Inodes.AddOrphan(transaction, file.Number);
            }
        }

        return file with
        {
            Size = size,
        };
    }
}
