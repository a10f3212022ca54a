namespace Storage.Files;

/// <summary>Reads and changes the extended attributes of regular files and directories. They are those of the namespace
/// <c>user</c>, whose prefix NFS leaves out.</summary>
public sealed class ExtendedAttributes
{
    private const int PartBytes = TreePage.LongestValue;

    private readonly FileSystemParts _parts;

    internal ExtendedAttributes(FileSystemParts parts) => _parts = parts;

    /// <summary>Reads a value.</summary>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<byte[]>> GetAsync(FileCaller caller, ulong file, byte[] name) =>
        _parts.Store.RunAsync<byte[]>(transaction =>
        {
            if (Judge(transaction, caller, file, name, FileRights.Read, out _) is not FileError.None and var error)
            {
                return error;
            }

            var value = new List<byte>();
            int part = 0;
            for (
                ;
                part <= FileLimits.LongestAttribute / PartBytes
                    && transaction.TryGet(KeyOf(file, name, part), out ReadOnlySpan<byte> bytes);
                part++
            )
            {
                value.AddRange(bytes);
            }

            return part == 0 ? FileError.NoAttribute : value.ToArray();
        });

    /// <summary>Lists all names, in order.</summary>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<List<byte[]>>> ListAsync(ulong file) =>
        _parts.Store.RunAsync<List<byte[]>>(transaction =>
        {
            var names = new List<byte[]>();
            for (
                byte[] after = TreeKeys.Of(file, KeyKind.Attribute);
                names.Count < FileLimits.MostAttributes && transaction.TrySeekAfter(after, out TreeEntry entry);
                after = KeyOf(file, names[^1], byte.MaxValue)
            )
            {
                names.Add(NameOf(entry.Key).ToArray());
            }

            return _parts.Inodes.TryGet(transaction, file, out _) ? names : FileError.Stale;
        });

    /// <summary>Stores or removes a value.</summary>
    /// <param name="caller">The user.</param>
    /// <param name="file">The file's number.</param>
    /// <param name="name">The attribute's name.</param>
    /// <param name="value">The value; null to remove the attribute.</param>
    /// <param name="mustExist">Whether the attribute has to exist, or must not; null if either will do.</param>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public ValueTask<FileResult<FileChange>> SetAsync(
        FileCaller caller,
        ulong file,
        byte[] name,
        byte[]? value,
        bool? mustExist
    ) =>
        _parts.Store.RunAsync<FileChange>(transaction =>
        {
            if (
                Judge(transaction, caller, file, name, FileRights.Write, out Inode before)
                is not FileError.None
                    and var error
            )
            {
                return error;
            }

            int oldParts = 0;
            for (; oldParts < byte.MaxValue && transaction.TryGet(KeyOf(file, name, oldParts), out _); oldParts++)
            {
                transaction.Delete(KeyOf(file, name, oldParts));
            }

            int count = Math.Max(0, before.AttributeCount - Math.Sign(oldParts)) + (value is null ? 0 : 1);
            if (mustExist == (oldParts == 0))
            {
                return oldParts == 0 ? FileError.NoAttribute : FileError.Exists;
            }

            if (value?.Length > FileLimits.LongestAttribute || count > FileLimits.MostAttributes)
            {
                return FileError.AttributeTooLarge;
            }

            foreach ((int part, byte[] bytes) in value?.Chunk(PartBytes).DefaultIfEmpty([]).Index() ?? [])
            {
                transaction.Put(KeyOf(file, name, part), bytes);
                transaction.Grows = true;
            }

            _parts.Receipts.Add(transaction, caller, file);
            return new FileChange(
                before,
                InodeTable.Put(transaction, before.Touch(_parts.Store.Now) with { AttributeCount = count })
            );
        });

    /// <summary>The attribute's name in the key of one of its parts.</summary>
    /// <exception cref="ShareDamagedException">The key is malformed.</exception>
    internal static ReadOnlySpan<byte> NameOf(ReadOnlySpan<byte> key) =>
        TreeKeys.SuffixOf(key) is [.. { Length: > 0 and <= FileLimits.LongestName } name, 0, _]
        && !name.Contains((byte)0)
            ? name
            : throw TreeKeys.Malformed(key);

    private static byte[] KeyOf(ulong file, byte[] name, int part) =>
        TreeKeys.Of(file, KeyKind.Attribute, [.. name, 0, (byte)part]);

    private FileError Judge(
        TreeTransaction transaction,
        FileCaller caller,
        ulong file,
        byte[] name,
        FileRights wanted,
        out Inode inode
    )
    {
        bool writes = wanted == FileRights.Write;
        return !_parts.Inodes.TryGet(transaction, file, out inode) ? FileError.Stale
            : name.Length > FileLimits.LongestName ? FileError.NameTooLong
            : name is [] || name.Contains((byte)0) ? FileError.Invalid
            : inode.Type is not (FileType.Regular or FileType.Directory)
                ? (writes ? FileError.NotOwner : FileError.NoAttribute)
            : writes && inode.IsDirectory && (inode.Mode & Inode.Sticky) != 0 && !caller.Owns(inode)
                ? FileError.NotOwner
            : caller.May(inode, wanted) ? FileError.None
            : FileError.Access;
    }
}
