using System.Runtime.InteropServices;

namespace Storage.Reactor.Files;

/// <summary>POSIX access control lists, which give one more user rights to a file. Links are followed. Blocking.
/// </summary>
public static partial class AccessList
{
    /// <summary>The right to pass through a folder.</summary>
    public const int Search = 1;

    /// <summary>The rights that connecting to a socket takes.</summary>
    public const int ReadWrite = 6;

    private const string Own = "system.posix_acl_access";
    private const string ForNewFiles = "system.posix_acl_default";
    private const uint Version = 2;
    private const uint Nobody = uint.MaxValue;
    private const int NoData = 61; // ENODATA
    private const int NotSupported = 95; // EOPNOTSUPP

    private enum Tag : ushort
    {
        Owner = 1,
        User = 2,
        OwningGroup = 4,
        Group = 8,
        Mask = 0x10,
        Others = 0x20,
    }

    /// <summary>Gives a user rights to a file or folder.</summary>
    /// <returns>False if the list gave them already.</returns>
    /// <exception cref="IOException">The file is missing, or its file system has no such lists.</exception>
    public static bool Grant(string path, uint user, int rights) =>
        Add(path, Own, Read(path, Own) ?? EntriesOf((int)File.GetUnixFileMode(path)), user, rights);

    /// <summary>Gives a user rights to the files that are made in a folder from now on.</summary>
    /// <inheritdoc cref="Grant"/>
    public static bool GrantNewFiles(string folder, uint user, int rights) =>
        Add(folder, ForNewFiles, Read(folder, ForNewFiles) ?? EntriesOf(0b111_111_000), user, rights);

    /// <summary>Takes a user out of the lists of a file or folder, if that exists.</summary>
    /// <exception cref="IOException">They cannot be changed.</exception>
    public static void Revoke(string path, uint user)
    {
        foreach (string attribute in (string[])[Own, ForNewFiles])
        {
            if (Read(path, attribute) is not { } entries || entries.RemoveAll(entry => entry.IsOf(user)) == 0)
            {
                continue;
            }

            if (entries.Exists(entry => entry.Tag is Tag.User or Tag.Group))
            {
                Write(path, attribute, entries);
                continue;
            }

            // Without a mask the kernel turns the list into a mode. The group keeps only what the mask has let through.
            ushort mask = entries.Find(entry => entry.Tag == Tag.Mask).Rights;
            IEnumerable<Entry> plain = entries
                .Where(entry => attribute == Own && entry.Tag != Tag.Mask)
                .Select(entry =>
                    entry.Tag == Tag.OwningGroup ? entry with { Rights = (ushort)(entry.Rights & mask) } : entry
                );
            Write(path, attribute, plain);
        }
    }

    /// <summary>Gives a file the list that it would have got in a folder, if that exists and has one for new files.
    /// Set the file's mode afterwards.</summary>
    /// <exception cref="IOException">It cannot be changed.</exception>
    public static void Inherit(string path, string folder)
    {
        if (Read(folder, ForNewFiles) is { } entries)
        {
            Write(path, Own, entries);
        }
    }

    /// <summary>Removes the list that a file has inherited, if any. Set its mode afterwards.</summary>
    /// <exception cref="IOException">It cannot be changed.</exception>
    public static void Remove(string path)
    {
        if (Read(path, Own) is not null)
        {
            Write(path, Own, []);
        }
    }

    private static bool Add(string path, string attribute, List<Entry> entries, uint user, int rights)
    {
        int own = entries.Find(entry => entry.IsOf(user)).Rights;
        Entry mask = entries.FindLast(entry => entry.Tag is Tag.OwningGroup or Tag.Mask);
        if ((own & mask.Rights & rights) == rights)
        {
            return false;
        }

        entries.RemoveAll(entry => entry.IsOf(user) || entry.Tag == Tag.Mask);

        // A wider mask must not wake up rights that the old one has withheld from others.
        Write(
            path,
            attribute,
            [
                .. entries.Select(entry =>
                    entry.Tag is Tag.Owner or Tag.Others
                        ? entry
                        : entry with
                        {
                            Rights = (ushort)(entry.Rights & mask.Rights),
                        }
                ),
                new(Tag.User, (ushort)(own | rights), user),
                new(Tag.Mask, (ushort)(mask.Rights | rights), Nobody),
            ]
        );
        return true;
    }

    private static List<Entry> EntriesOf(int mode) =>
        [
            new(Tag.Owner, (ushort)((mode >> 6) & 7), Nobody),
            new(Tag.OwningGroup, (ushort)((mode >> 3) & 7), Nobody),
            new(Tag.Others, (ushort)(mode & 7), Nobody),
        ];

    private static List<Entry>? Read(string path, string attribute)
    {
        byte[] value = new byte[1 << 16]; // no attribute is longer
        nint length = GetAttribute(path, attribute, value, value.Length);
        int error = Marshal.GetLastPInvokeError();
        return length >= sizeof(uint) ? [.. MemoryMarshal.Cast<byte, Entry>(value.AsSpan(sizeof(uint)..(int)length))]
            : length >= 0 || error is NoData or NotSupported or IoError.NotFound ? null
            : throw new IoException(error, $"cannot read the access list of {path}");
    }

    // The kernel takes a list without entries for its removal.
    private static void Write(string path, string attribute, IEnumerable<Entry> entries)
    {
        Entry[] sorted = [.. entries.OrderBy(entry => entry.Tag).ThenBy(entry => entry.Id)];
        byte[] value = [.. BitConverter.GetBytes(Version), .. MemoryMarshal.AsBytes(sorted.AsSpan())];
        if (SetAttribute(path, attribute, value, value.Length, 0) < 0)
        {
            throw new IoException(Marshal.GetLastPInvokeError(), $"cannot change the access list of {path}");
        }
    }

    [LibraryImport("libc", EntryPoint = "getxattr", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint GetAttribute(string path, string name, Span<byte> value, nint length);

    [LibraryImport("libc", EntryPoint = "setxattr", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int SetAttribute(string path, string name, ReadOnlySpan<byte> value, nint length, int flags);

    // struct posix_acl_xattr_entry
    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Entry(Tag Tag, ushort Rights, uint Id)
    {
        public bool IsOf(uint user) => Tag == Tag.User && Id == user;
    }
}
