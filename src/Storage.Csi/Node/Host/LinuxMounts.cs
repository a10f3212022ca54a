using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.Csi.Node;

/// <summary>Mounts by system calls; signatures as on 64-bit Linux 5.12 and later.</summary>
internal sealed unsafe partial class LinuxMounts : IMounts
{
    private const int WorkingFolder = -100; // AT_FDCWD
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    public MountTable Read() => MountTable.Parse(File.ReadAllText("/proc/self/mountinfo"));

    public string Resolve(string path)
    {
        const int LongestPath = 4096;
        byte* parent = stackalloc byte[LongestPath];
        return RealPath(Path.GetDirectoryName(path)!, parent) == 0
            ? path // nothing is mounted in a folder that is missing
            : Path.Join(Marshal.PtrToStringUTF8((nint)parent), Path.GetFileName(path));
    }

    public Task MountAsync(string device, string path, string fileSystem, MountOptions options) =>
        Blocking.RunAsync(() =>
        {
            MakeMountPoint(path, isFolder: true);
            Check(
                Mount(device, path, fileSystem, (nuint)options.Flags, options.Data),
                $"the kernel does not mount {device} as {fileSystem}; its log (dmesg) says whether a mount option or "
                    + "the file system is at fault"
            );
        });

    // The copy gets its flags before it is attached. A bind and a remount would be two steps: a kill between them would
    // leave a writable mount, and a remount does not propagate from the driver's container to the host.
    public Task BindAsync(string source, string path, MountFlags flags) =>
        Blocking.RunAsync(() =>
        {
            const int OpenTree = 428,
                MoveMount = 429,
                SetAttributes = 442,
                CloneAndCloseOnExecute = 0x80001,
                AtEmptyPath = 0x1000,
                FromEmptyPath = 4;
            MakeMountPoint(path, isFolder: FileStatus.Of(source)?.BlockDevice is null);
            string what = $"cannot bind {source} to {path}, which needs Linux 5.12 or later";
            fixed (
                byte* from = Terminated(source),
                    to = Terminated(path),
                    empty = Terminated("")
            )
            {
                nint tree = Check(Call(OpenTree, WorkingFolder, (nint)from, CloneAndCloseOnExecute, 0, 0), what);
                using var owner = new SafeFileHandle(tree, ownsHandle: true);
                ulong* attributes = stackalloc ulong[] { AttributesOf(flags), 0, 0, 0 }; // struct mount_attr
                Check(Call(SetAttributes, tree, (nint)empty, AtEmptyPath, (nint)attributes, 4 * sizeof(ulong)), what);
                Check(Call(MoveMount, tree, (nint)empty, WorkingFolder, (nint)to, FromEmptyPath), what);
            }
        });

    public Task UnmountAsync(string path, bool evenIfBusy) =>
        Blocking.RunAsync(() =>
        {
            const int Detach = 2,
                NoFollow = 8;
            string what = $"cannot unmount {path}";
            if (Unmount(path, NoFollow) < 0)
            {
                int error = Marshal.GetLastPInvokeError();
                Check(
                    error == IoError.Busy && evenIfBusy
                        ? Unmount(path, NoFollow | Detach)
                        : throw new IoException(error, what),
                    what
                );
            }
        });

    public void RemoveMountPoint(string path)
    {
        if (Directory.Exists(path))
        {
            Directory.Delete(path, recursive: false);
        }
        else if (new FileInfo(path) is { Exists: true, Length: 0 } file)
        {
            file.Delete();
        }
    }

    public void RenewMountPoint(string path)
    {
        if (new DirectoryInfo(path) is { Exists: true, LinkTarget: null, UnixFileMode: var mode } folder)
        {
            folder.Delete(recursive: false);
            Directory.CreateDirectory(path, mode);
        }
    }

    public Task<(Occupancy Bytes, Occupancy Inodes)> MeasureAsync(string path) =>
        Blocking.RunAsync(() =>
        {
            // XFS still answers statvfs when it has shut down.
            string what = $"the file system at {path} does not work";
            long* status = stackalloc long[32]; // struct statvfs
            Check(FileStatus.Of(path) is null ? throw new IoException(what) : FileSystemStatus(path, status), what);
            long unit = status[1];
            return (
                new Occupancy(status[2] * unit, (status[2] - status[3]) * unit, status[4] * unit),
                new Occupancy(status[5], status[5] - status[6], status[7])
            );
        });

    // MOUNT_ATTR_RDONLY, _NOSUID, _NODEV and _NOEXEC have the numbers of mount(2)'s flags.
    private static ulong AttributesOf(MountFlags flags) =>
        (ulong)(flags & (MountFlags.ReadOnly | MountFlags.NoSetUser | MountFlags.NoDevices | MountFlags.NoExecute));

    // A mount would follow a link to a path where the driver would never look for it.
    private static void MakeMountPoint(string path, bool isFolder)
    {
        if (new FileInfo(path).LinkTarget is not null || !Directory.Exists(Path.GetDirectoryName(path)))
        {
            throw new IOException($"cannot mount on {path}: it has to lie in a folder that exists, and be no link");
        }

        if (isFolder)
        {
            Directory.CreateDirectory(path, OwnerOnly | UnixFileMode.UserExecute);
        }
        else if (!File.Exists(path))
        {
            const uint RegularFile = 0x8000;
            Check(MakeNode(path, RegularFile | (uint)OwnerOnly, 0), $"cannot create {path}");
        }
    }

    private static byte[] Terminated(string text) => System.Text.Encoding.UTF8.GetBytes(text + '\0');

    private static nint Check(nint result, string what) =>
        result >= 0 ? result : throw new IoException(Marshal.GetLastPInvokeError(), what);

    [LibraryImport("libc", EntryPoint = "mount", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Mount(string source, string target, string type, nuint flags, string data);

    [LibraryImport("libc", EntryPoint = "umount2", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Unmount(string target, int flags);

    [LibraryImport("libc", EntryPoint = "mknod", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int MakeNode(string path, uint mode, ulong device);

    [LibraryImport("libc", EntryPoint = "statvfs", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int FileSystemStatus(string path, long* status);

    [LibraryImport("libc", EntryPoint = "realpath", StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint RealPath(string path, byte* resolved);

    [LibraryImport("libc", EntryPoint = "syscall", SetLastError = true)]
    private static partial nint Call(nint number, nint first, nint second, nint third, nint fourth, nint fifth);
}
