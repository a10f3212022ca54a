namespace Storage.Files;

/// <summary>What a caller wants to do with a file. The numbers are those of a mode.</summary>
[Flags]
public enum FileRights
{
    /// <summary>Nothing.</summary>
    None = 0,

    /// <summary>Run a file, or look a name up in a directory.</summary>
    Execute = 1,

    /// <summary>Change it.</summary>
    Write = 2,

    /// <summary>Read or list it.</summary>
    Read = 4,
}

/// <summary>The user in whose name an operation is carried out.</summary>
/// <param name="User">The user's id.</param>
/// <param name="Group">The id of the user's main group.</param>
/// <param name="Groups">The ids of further groups.</param>
public sealed record FileCaller(uint User, uint Group, uint[] Groups)
{
    private const uint NobodyId = 65534;

    /// <summary>The superuser.</summary>
    public static FileCaller Root { get; } = new(0, 0, []);

    /// <summary>The user and group <c>nobody</c>.</summary>
    public static FileCaller Nobody { get; } = new(NobodyId, NobodyId, []);

    /// <summary>Whether modes do not bind it.</summary>
    public bool IsRoot => User == 0;

    /// <summary>The call for which its change leaves one of the <see cref="CallReceipts"/>; null for none.</summary>
    internal ChangingCall? Call { get; init; }

    /// <summary>The same caller with other ids in place of root's user and group.</summary>
    public FileCaller WithoutRoot(uint user = NobodyId, uint group = NobodyId) =>
        IsRoot || IsInGroup(0) ? new(IsRoot ? user : User, Group == 0 ? group : Group, GroupsWithoutRoot(group)) : this;

    /// <summary>Whether it may do what only a file's owner may.</summary>
    public bool Owns(in Inode file) => IsRoot || User == file.User;

    /// <summary>Whether it belongs to a group.</summary>
    public bool IsInGroup(uint group) => Group == group || Groups.AsSpan().Contains(group);

    /// <summary>Whether a file's mode gives it all of some rights.</summary>
    public bool May(in Inode file, FileRights wanted)
    {
        const int AnyExecute = 0b001_001_001;
        if (IsRoot)
        {
            return !wanted.HasFlag(FileRights.Execute) || file.IsDirectory || (file.Mode & AnyExecute) != 0;
        }

        int shift =
            User == file.User ? 6
            : IsInGroup(file.Group) ? 3
            : 0;
        return ((FileRights)(file.Mode >> shift) & wanted) == wanted;
    }

    /// <summary>Whether it may read or write a file's data without having opened the file. The owner always may, and
    /// so may read who may execute: a client cannot tell the server that a program has the file open, or runs it.
    /// </summary>
    public bool MayTransfer(in Inode file, FileRights wanted) =>
        Owns(file) || May(file, wanted) || (wanted == FileRights.Read && May(file, FileRights.Execute));

    private uint[] GroupsWithoutRoot(uint group) => Array.ConvertAll(Groups, id => id == 0 ? group : id);
}

/// <summary>A caller's use of a file's data.</summary>
/// <param name="Caller">The user.</param>
/// <param name="File">The file's number.</param>
/// <param name="IsOpen">The caller's rights were checked when it opened the file, so the mode no longer counts.</param>
public readonly record struct FileUse(FileCaller Caller, ulong File, bool IsOpen = false);
