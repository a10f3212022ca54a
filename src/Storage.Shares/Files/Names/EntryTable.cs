using System.Buffers.Binary;

namespace Storage.Files;

/// <summary>An entry of a directory.</summary>
/// <param name="Name">Its name.</param>
/// <param name="File">The number of the file that it names.</param>
/// <param name="Cookie">Its place in listings. Cookies only count up, so a listing survives changes and failovers.
/// </param>
internal readonly record struct StoredEntry(byte[] Name, ulong File, ulong Cookie);

/// <summary>Finds and changes the entries of directories, within transactions. Each entry is stored under its name and
/// under its cookie.</summary>
internal static class EntryTable
{
    /// <summary>The cookie of a directory's first entry. NFS has other uses for the lower ones.</summary>
    public const ulong FirstCookie = 3;

    /// <summary>Why some bytes cannot be the name of an entry.</summary>
    public static FileError Judge(ReadOnlySpan<byte> name) =>
        name.Length > FileLimits.LongestName ? FileError.NameTooLong
        : name is [] or [(byte)'.'] or [(byte)'.', (byte)'.'] || name.ContainsAny((byte)0, (byte)'/')
            ? FileError.Invalid
        : FileError.None;

    public static StoredEntry? Find(TreeTransaction transaction, ulong directory, byte[] name)
    {
        byte[] key = TreeKeys.Of(directory, KeyKind.Name, name);
        return transaction.TryGet(key, out ReadOnlySpan<byte> value) ? Decode(new TreeEntry(key, value)) : null;
    }

    public static StoredEntry? FindAfter(TreeTransaction transaction, ulong directory, ulong cookie) =>
        transaction.TrySeekAfter(TreeKeys.Of(directory, KeyKind.Cookie, cookie), out TreeEntry entry)
            ? Decode(entry)
            : null;

    /// <summary>Reads an entry of the kind <see cref="KeyKind.Name"/> or <see cref="KeyKind.Cookie"/>.</summary>
    /// <exception cref="ShareDamagedException">It is malformed.</exception>
    public static StoredEntry Decode(TreeEntry entry)
    {
        bool isByName = TreeKeys.KindOf(entry.Key) == KeyKind.Name;
        if (isByName ? entry.Value.Length != 2 * sizeof(ulong) : entry.Value.Length < sizeof(ulong))
        {
            throw TreeKeys.Malformed(entry.Key);
        }

        ReadOnlySpan<byte> rest = entry.Value[sizeof(ulong)..];
        var decoded = new StoredEntry(
            (isByName ? TreeKeys.SuffixOf(entry.Key) : rest).ToArray(),
            BinaryPrimitives.ReadUInt64LittleEndian(entry.Value),
            isByName ? BinaryPrimitives.ReadUInt64LittleEndian(rest) : (ulong)TreeKeys.NumberOf(entry.Key)
        );
        return Judge(decoded.Name) == FileError.None && decoded.File is >= Inode.FirstNumber and < long.MaxValue
            ? decoded
            : throw TreeKeys.Malformed(entry.Key);
    }

    /// <summary>Adds an entry. The caller stores the directory's record, which is returned.</summary>
    /// <param name="transaction">The transaction.</param>
    /// <param name="directory">The directory.</param>
    /// <param name="name">A name that it lacks.</param>
    /// <param name="file">The file.</param>
    /// <param name="cookie">That of an entry which was just removed; null for a new one.</param>
    public static Inode Add(
        TreeTransaction transaction,
        Inode directory,
        byte[] name,
        in Inode file,
        ulong? cookie = null
    )
    {
        byte[] number = TreeKeys.Pack((long)file.Number);
        ulong place = cookie ?? directory.NextCookie;
        transaction.Put(TreeKeys.Of(directory.Number, KeyKind.Name, name), [.. number, .. TreeKeys.Pack((long)place)]);
        transaction.Put(TreeKeys.Of(directory.Number, KeyKind.Cookie, place), [.. number, .. name]);
        return directory with
        {
            Size = directory.Size + 1,
            Links = directory.Links + (file.IsDirectory ? 1u : 0),
            NextCookie = Math.Max(directory.NextCookie, place + 1),
        };
    }

    /// <summary>Removes an entry. The caller stores the directory's record, which is returned.</summary>
    public static Inode Remove(TreeTransaction transaction, Inode directory, StoredEntry entry, in Inode file)
    {
        transaction.Delete(TreeKeys.Of(directory.Number, KeyKind.Name, entry.Name));
        transaction.Delete(TreeKeys.Of(directory.Number, KeyKind.Cookie, entry.Cookie));
        return directory with
        {
            Size = Math.Max(0, directory.Size - 1),
            Links = Math.Max(2, directory.Links - (file.IsDirectory ? 1u : 0)),
        };
    }

    /// <summary>Reads the record of a directory in which a caller wants to use a name.</summary>
    public static FileError Enter(
        TreeTransaction transaction,
        FileCaller caller,
        ulong number,
        byte[] name,
        out Inode directory
    )
    {
        directory = InodeTable.FindStored(transaction, number) ?? default;
        return directory.Links == 0 ? FileError.Stale
            : !directory.IsDirectory ? FileError.NotDirectory
            : !caller.May(directory, FileRights.Execute) ? FileError.Access
            : Judge(name);
    }

    /// <summary>Why a caller may not add a name to a directory.</summary>
    public static FileError JudgeAddition(FileCaller caller, in Inode directory, ReadOnlySpan<byte> name) =>
        directory.Number == Inode.RootNumber && name.SequenceEqual(Directories.SnapshotsName) ? FileError.Exists
        : caller.May(directory, FileRights.Write) ? FileError.None
        : FileError.Access;

    /// <summary>Why a caller may not take a file's name out of a directory.</summary>
    public static FileError JudgeRemoval(FileCaller caller, in Inode directory, in Inode file) =>
        !caller.May(directory, FileRights.Write) ? FileError.Access
        : (directory.Mode & Inode.Sticky) != 0 && !caller.Owns(directory) && !caller.Owns(file) ? FileError.NotOwner
        : FileError.None;
}
