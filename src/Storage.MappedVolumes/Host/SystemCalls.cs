using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;

namespace Storage.MappedVolumes.Host;

/// <summary>The calls of the C library that .NET does not offer; signatures as on 64-bit Linux.</summary>
internal static partial class SystemCalls
{
    public const int Terminate = 15, // SIGTERM
        User2 = 12, // SIGUSR2
        Kill = 9; // SIGKILL
    private const int NoSuchDevice = 6; // ENXIO
    private const int WriteOnly = 1,
        ReadWrite = 2,
        Create = 0x40,
        Exclusive = 0x80,
        CloseOnExecute = 0x80000;

    /// <summary>Opens a block device for reading unless it is mounted or claimed. The handle is invalid on failure.
    /// </summary>
    public static SafeFileHandle OpenExclusively(string path, out int error)
    {
        int fd = Open(path, Exclusive | CloseOnExecute, 0);
        error = fd < 0 ? Marshal.GetLastPInvokeError() : 0;
        return new SafeFileHandle(fd, ownsHandle: fd >= 0);
    }

    public static SafeFileHandle OpenForWriting(string path) => Own(Open(path, WriteOnly | CloseOnExecute, 0), path);

    public static SafeFileHandle OpenForBoth(string path, bool creates = false) =>
        Own(Open(path, ReadWrite | CloseOnExecute | (creates ? Create : 0), 0b110_000_000), path);

    /// <summary>Null if the file or its folder does not exist.</summary>
    public static SafeFileHandle? TryOpenForBoth(string path, bool creates) =>
        OwnIfThere(Open(path, ReadWrite | CloseOnExecute | (creates ? Create : 0), 0b110_000_000), path);

    /// <summary>Null if the file or its device does not exist.</summary>
    public static SafeFileHandle? TryOpenForReading(string path) => OwnIfThere(Open(path, CloseOnExecute, 0), path);

    /// <summary>Has a descriptor closed in the programs that this process starts.</summary>
    public static void HideFromChildren(int descriptor)
    {
        const int SetFlags = 2; // F_SETFD
        Check(ControlFile(descriptor, SetFlags, 1), $"cannot use descriptor {descriptor}");
    }

    /// <summary>Mounts a FUSE file system that only root may enter. Does not wait for its server.</summary>
    /// <exception cref="IoException">The kernel refuses.</exception>
    public static void MountFuse(string folder, int device, int longestRead, bool isReadOnly)
    {
        const nuint NoSetUserDevicesOrPrograms = 2 | 4 | 8; // MS_NOSUID | MS_NODEV | MS_NOEXEC
        string options = $"fd={device},rootmode=40000,user_id=0,group_id=0,max_read={longestRead}";
        nuint flags = NoSetUserDevicesOrPrograms | (isReadOnly ? 1u : 0u);
        Check(Mount("storage", folder, "fuse.storage", flags, options), $"cannot mount FUSE at {folder}");
    }

    /// <summary>Mounts the NFS server of 127.0.0.1 that the options name. It waits until that server answers.</summary>
    /// <exception cref="IoException">The kernel refuses.</exception>
    public static void MountNfs(string folder, uint flags, string options) =>
        Check(Mount("127.0.0.1:/", folder, "nfs4", flags, options), $"cannot mount NFS 4.2 at {folder}");

    /// <summary>Unmounts a folder. With force, the calls under way fail, and a busy mount is detached.</summary>
    /// <returns>False if it is busy.</returns>
    /// <exception cref="IoException">The kernel refuses.</exception>
    public static bool TryUnmount(string folder, bool force)
    {
        const int ForceAndDetach = 1 | 2; // MNT_FORCE | MNT_DETACH
        int error = Unmount(folder, force ? ForceAndDetach : 0) < 0 ? Marshal.GetLastPInvokeError() : 0;
        return error is 0 or IoError.Busy ? error == 0 : throw new IoException(error, $"cannot unmount {folder}");
    }

    /// <summary>An absolute path with all its links followed; null if it leads nowhere.</summary>
    public static string? TryResolve(string path)
    {
        Span<byte> resolved = stackalloc byte[4096]; // PATH_MAX
        return RealPath(path, resolved) == 0
            ? null
            : System.Text.Encoding.UTF8.GetString(resolved[..resolved.IndexOf((byte)0)]);
    }

    /// <summary>Takes a mount away, if there is one. Its open files stay usable.</summary>
    public static void TryDetachMount(string folder)
    {
        const int Detach = 2; // MNT_DETACH
        _ = Unmount(folder, Detach);
    }

    /// <summary>Has a loop device give up its file as soon as nobody has the device open.</summary>
    /// <exception cref="IoException">The kernel refuses.</exception>
    public static void DetachLoop(SafeFileHandle device, string disk)
    {
        const nuint Clear = 0x4C01; // LOOP_CLR_FD
        if (ControlDevice(device, Clear, 0) < 0 && Marshal.GetLastPInvokeError() is var error and not NoSuchDevice)
        {
            throw new IoException(error, $"cannot detach {disk}");
        }
    }

    public static SafeFileHandle OpenGenericNetlink() => OpenNetlink(protocol: 16); // NETLINK_GENERIC

    public static SafeFileHandle OpenSocketDiagnostics() => OpenNetlink(protocol: 4); // NETLINK_SOCK_DIAG

    /// <exception cref="IoException">The kernel refuses the bytes.</exception>
    public static void WriteOnce(SafeFileHandle file, ReadOnlySpan<byte> bytes, string what) =>
        Check(Write(file, bytes, (nuint)bytes.Length), what);

    /// <summary>Returns what one read gives, at most 8 KiB.</summary>
    /// <exception cref="IoException">The read fails.</exception>
    public static byte[] ReadOnce(SafeFileHandle file, string what)
    {
        Span<byte> bytes = stackalloc byte[8192];
        return bytes[..Check(Read(file, bytes, (nuint)bytes.Length), what)].ToArray();
    }

    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    public static partial int Lock(SafeFileHandle file, int command, ref FileRange range);

    [LibraryImport("libc", EntryPoint = "kill")]
    public static partial int Signal(int process, int signal);

    [LibraryImport("libc", EntryPoint = "sync")]
    public static partial void Sync();

    [LibraryImport("libc", EntryPoint = "prctl", SetLastError = true)]
    public static partial int ControlProcess(int option, nuint second, nuint third, nuint fourth, nuint fifth);

    [LibraryImport("libc", EntryPoint = "mlockall", SetLastError = true)]
    public static partial int LockMemory(int flags);

    [LibraryImport("libc", EntryPoint = "read", SetLastError = true)]
    public static partial nint Read(int descriptor, Span<byte> bytes, nuint length);

    /// <summary>Writes ranges, each given as an address and a length (struct iovec).</summary>
    [LibraryImport("libc", EntryPoint = "writev", SetLastError = true)]
    public static unsafe partial nint WriteRanges(int descriptor, nint* ranges, int count);

    private static SafeFileHandle OpenNetlink(int protocol)
    {
        const int Netlink = 16,
            Raw = 3;
        return Own(Socket(Netlink, Raw | CloseOnExecute, protocol), "a netlink socket");
    }

    private static SafeFileHandle? OwnIfThere(int fd, string what) =>
        fd < 0 && Marshal.GetLastPInvokeError() is IoError.NotFound or NoSuchDevice ? null : Own(fd, what);

    private static SafeFileHandle Own(int fd, string what)
    {
        int error = Marshal.GetLastPInvokeError();
        return fd >= 0 ? new(fd, ownsHandle: true) : throw new IoException(error, $"cannot open {what}");
    }

    private static int Check(nint result, string what) =>
        result >= 0 ? (int)result : throw new IoException(Marshal.GetLastPInvokeError(), what);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags, int mode);

    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    private static partial int ControlFile(int descriptor, int command, nint argument);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int ControlDevice(SafeFileHandle device, nuint command, nint argument);

    [LibraryImport("libc", EntryPoint = "mount", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Mount(string source, string target, string type, nuint flags, string options);

    [LibraryImport("libc", EntryPoint = "umount2", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Unmount(string target, int flags);

    [LibraryImport("libc", EntryPoint = "realpath", StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint RealPath(string path, Span<byte> resolved);

    [LibraryImport("libc", EntryPoint = "socket", SetLastError = true)]
    private static partial int Socket(int family, int type, int protocol);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    private static partial nint Write(SafeFileHandle file, ReadOnlySpan<byte> bytes, nuint length);

    [LibraryImport("libc", EntryPoint = "read", SetLastError = true)]
    private static partial nint Read(SafeFileHandle file, Span<byte> bytes, nuint length);

    /// <summary>A lock on bytes of a file (struct flock).</summary>
    [StructLayout(LayoutKind.Sequential)]
    public record struct FileRange(short Type, short Whence, long Start, long Length, int Process);
}
