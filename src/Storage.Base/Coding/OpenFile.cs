using System.Globalization;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Storage.Coding;

/// <summary>What Linux tells of an open file, and does with it, that .NET does not offer. Blocking.</summary>
public static partial class OpenFile
{
    private const int WorkingFolder = -100;
    private const int CloseOnExecute = 0x80000;

    /// <summary>Asks what kind of file it is.</summary>
    /// <exception cref="IOException">The file is not open.</exception>
    public static OpenFileStatus StatusOf(SafeFileHandle file)
    {
        const int ThisFile = 0x1000, // AT_EMPTY_PATH
            TypeModeAndOwner = 0x1b,
            GetFlags = 3, // F_GETFL
            Append = 0x400;
        Span<uint> status = stackalloc uint[64]; // struct statx, which is the same on all processors
        Check(Status(file, "", ThisFile, TypeModeAndOwner, status), "cannot inspect a file");
        FileKind kind = (status[7] & 0xF000) switch
        {
            0x8000 => FileKind.Regular,
            0x6000 => FileKind.BlockDevice,
            0x2000 when (status[32], status[33]) == (1, 3) => FileKind.Null,
            _ => FileKind.Sequential,
        };
        return new OpenFileStatus(
            kind,
            status[5],
            status[6],
            status[7] & 0x1FF,
            (Control(file, GetFlags) & Append) != 0
        );
    }

    /// <summary>Bytes of a regular file, or of a block device, whose length .NET gives as 0.</summary>
    public static long SizeOf(SafeFileHandle file)
    {
        const int Set = 0,
            Current = 1,
            End = 2;
        long position = Seek(file, 0, Current);
        long size = Check(Seek(file, 0, End), "cannot find the size of a file");
        Seek(file, position, Set);
        return size;
    }

    /// <summary>Finds the end of the hole at an offset of a regular file. Moves the descriptor's position.</summary>
    /// <returns>The offset itself where there is data, or where the file system does not tell.</returns>
    public static long FindData(SafeFileHandle file, long offset)
    {
        const int Data = 3, // SEEK_DATA
            OnlyHoleLeft = 6; // ENXIO
        long found = Seek(file, offset, Data);
        return found >= 0 ? found
            : Marshal.GetLastPInvokeError() == OnlyHoleLeft ? Math.Max(offset, SizeOf(file))
            : offset;
    }

    /// <summary>A path under which this process and its children reach an open file, also one without a name.</summary>
    public static string PathOf(SafeFileHandle file)
    {
        ArgumentNullException.ThrowIfNull(file);
        string process = new FileInfo("/proc/self").LinkTarget ?? "self";
        return string.Create(CultureInfo.InvariantCulture, $"/proc/{process}/fd/{file.DangerousGetHandle()}");
    }

    /// <summary>Opens what exists for writing, and changes nothing. A block device must not be mounted.</summary>
    /// <returns>Null if there is no such file.</returns>
    internal static SafeFileHandle? TryOpenToWrite(string path)
    {
        const int WriteExclusively = 0x1 | 0x80, // without O_CREAT, O_EXCL concerns only block devices
            NoSuchFile = 2;
        int file = Open(path, WriteExclusively | CloseOnExecute, 0);
        return file < 0 && Marshal.GetLastPInvokeError() == NoSuchFile
            ? null
            : new SafeFileHandle((nint)Check(file, $"cannot write {path}"), ownsHandle: true);
    }

    /// <summary>Creates a file that has no name yet, and so is gone if the process is killed.</summary>
    /// <returns>Null if the folder or its file system does not allow that.</returns>
    internal static SafeFileHandle? TryCreateNameless(string folder, uint mode)
    {
        int temporary = 0x400000 | (RuntimeInformation.ProcessArchitecture == Architecture.X64 ? 0x10000 : 0x4000);
        int file = Open(folder, temporary | 0x2 | CloseOnExecute, mode); // O_TMPFILE, O_RDWR
        return file < 0 ? null : new SafeFileHandle(file, ownsHandle: true);
    }

    /// <summary>Creates a file under a new name.</summary>
    /// <returns>Null if that fails.</returns>
    internal static SafeFileHandle? TryCreate(string path, uint mode)
    {
        int file = Open(path, 0x2 | 0x40 | 0x80 | CloseOnExecute, mode); // O_RDWR, O_CREAT, O_EXCL
        return file < 0 ? null : new SafeFileHandle(file, ownsHandle: true);
    }

    /// <summary>Gives a name to a file of <see cref="TryCreateNameless"/>.</summary>
    internal static void Name(SafeFileHandle file, string path)
    {
        const int FollowLink = 0x400;
        Check(Link(WorkingFolder, PathOf(file), WorkingFolder, path, FollowLink), $"cannot write {path}");
    }

    /// <summary>Gives a file the owner, group and permissions of another.</summary>
    /// <returns>False if this user may not do that.</returns>
    internal static bool TryTakeOver(SafeFileHandle file, OpenFileStatus other) =>
        ChangeOwner(file, other.User, other.Group) == 0 && ChangeMode(file, other.Permissions) == 0;

    /// <summary>Renames a file in one step; false if that fails.</summary>
    internal static bool TryRename(string from, string to) => Rename(from, to) == 0;

    /// <summary>Waits until what was written is durable. Unlike .NET, it passes over no error.</summary>
    internal static void Sync(SafeFileHandle file, string name) => Check(SyncFile(file), $"cannot write {name}");

    /// <summary>Makes the names in a folder durable, if this user may read the folder.</summary>
    internal static void SyncFolder(string folder)
    {
        const int NotSupported = 22; // EINVAL, of some network file systems
        if (Open(folder, CloseOnExecute, 0) is >= 0 and int opened)
        {
            using var handle = new SafeFileHandle(opened, ownsHandle: true);
            if (SyncFile(handle) < 0 && Marshal.GetLastPInvokeError() != NotSupported)
            {
                Check(-1, $"cannot write {folder}");
            }
        }
    }

    /// <summary>The path without links; null if there is no such file.</summary>
    internal static string? Resolve(string path)
    {
        Span<byte> resolved = stackalloc byte[4096]; // PATH_MAX
        return RealPath(path, resolved) == 0
            ? null
            : System.Text.Encoding.UTF8.GetString(resolved[..resolved.IndexOf((byte)0)]);
    }

    private static long Check(long result, string what) =>
        result >= 0 ? result : throw new IOException($"{what}: {Marshal.GetLastPInvokeErrorMessage()}");

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Status(SafeFileHandle file, string path, int flags, int mask, Span<uint> status);

    [LibraryImport("libc", EntryPoint = "fcntl")]
    private static partial int Control(SafeFileHandle file, int command);

    [LibraryImport("libc", EntryPoint = "lseek", SetLastError = true)]
    private static partial long Seek(SafeFileHandle file, long offset, int whence);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags, uint mode);

    [LibraryImport("libc", EntryPoint = "linkat", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Link(int fromFolder, string from, int toFolder, string to, int flags);

    [LibraryImport("libc", EntryPoint = "rename", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Rename(string from, string to);

    [LibraryImport("libc", EntryPoint = "realpath", StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint RealPath(string path, Span<byte> resolved);

    [LibraryImport("libc", EntryPoint = "fchown")]
    private static partial int ChangeOwner(SafeFileHandle file, uint user, uint group);

    [LibraryImport("libc", EntryPoint = "fchmod")]
    private static partial int ChangeMode(SafeFileHandle file, uint mode);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int SyncFile(SafeFileHandle file);
}

/// <summary>The kinds of files that have to be read and written in different ways.</summary>
public enum FileKind
{
    /// <summary>A pipe, a socket, a terminal or another character device.</summary>
    Sequential,

    /// <summary>An ordinary file.</summary>
    Regular,

    /// <summary>A disk: it has a fixed size, and keeps its old bytes where nothing is written.</summary>
    BlockDevice,

    /// <summary><c>/dev/null</c>.</summary>
    Null,
}

/// <summary>What is known of an open file.</summary>
/// <param name="Kind">Its kind.</param>
/// <param name="User">Its owner's number.</param>
/// <param name="Group">Its group's number.</param>
/// <param name="Permissions">The nine bits of <c>chmod</c>.</param>
/// <param name="Appends">Every write goes to the end, whatever offset it names.</param>
public readonly record struct OpenFileStatus(FileKind Kind, uint User, uint Group, uint Permissions, bool Appends);
