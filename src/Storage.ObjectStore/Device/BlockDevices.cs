using System.Runtime.InteropServices;
using Storage.Reactor;
using Storage.Reactor.Files;

namespace Storage.ObjectStore.Device;

/// <summary>Opens the block device that suits a loop.</summary>
public static partial class BlockDevices
{
    private const long LargestReadCache = 4L << 40;

    /// <summary>Opens a file or device: on the loop's own io_uring if it has one, else with positioned I/O on
    /// threads.</summary>
    /// <param name="loop">The loop it completes on.</param>
    /// <param name="path">The path.</param>
    /// <returns>The device.</returns>
    /// <exception cref="IoException">It cannot be opened, or another process has it open.</exception>
    public static IBlockDevice Open(IEventLoop loop, string path) =>
        loop is ReactorLoop reactor ? new ReactorBlockDevice(reactor, path) : new ThreadBlockDevice(loop, path);

    /// <summary>Makes the device of a read cache: a sparse file without a name, in the file system of the store's
    /// database. Its space is free again when the process ends, however it ends.</summary>
    /// <param name="loop">The loop it completes on.</param>
    /// <param name="databasePath">The database's directory.</param>
    /// <param name="mostBytes">Its greatest length. It is never longer than the file system, or than 4 TiB.</param>
    /// <returns>The device.</returns>
    /// <exception cref="IOException">The file system refuses.</exception>
    public static IBlockDevice CreateReadCache(ReactorLoop loop, string databasePath, long mostBytes = long.MaxValue)
    {
        string path = Path.Combine(databasePath, "read-cache");
        ReactorFile file = ReactorFile.Open(
            loop,
            path,
            FileAccessFlags.Write | FileAccessFlags.Direct | FileAccessFlags.Create
        );
        try
        {
            File.Delete(path);
            file.SetLength(Math.Min(Math.Min(mostBytes, LargestReadCache), new DriveInfo(databasePath).TotalSize));
            return new ReactorBlockDevice(loop, file);
        }
        catch
        {
            file.Dispose();
            throw;
        }
    }

    /// <summary>Makes a scratch file without a name in the file system of a store's database. Its I/O has a thread of
    /// its own, so a file system that hangs does not stop the loop.</summary>
    /// <param name="loop">The loop it completes on.</param>
    /// <param name="databasePath">The database's directory.</param>
    /// <exception cref="IOException">The file system refuses.</exception>
    public static IBlockDevice CreateDatabaseProbe(IEventLoop loop, string databasePath)
    {
        string path = Path.Combine(databasePath, "probe");
        try
        {
            BlockFile.Open(path, create: true).Dispose();
            return new ThreadBlockDevice(loop, path, threads: 1);
        }
        finally
        {
            File.Delete(path);
        }
    }

    /// <summary>True if a path leads to a raw device and not to a file.</summary>
    /// <param name="path">The path; links are followed.</param>
    /// <exception cref="IoException">It cannot be opened.</exception>
    public static bool IsRawDevice(string path) => SizeOfRawDevice(path) is not null;

    /// <summary>Size of a raw device in bytes.</summary>
    /// <param name="path">The path; links are followed.</param>
    /// <returns>Null for a file.</returns>
    /// <exception cref="IoException">It cannot be opened.</exception>
    public static long? SizeOfRawDevice(string path)
    {
        int file = OpenReadOnly(path);
        long? size = FileLock.SizeOfDevice(file);
        _ = Close(file);
        return size;
    }

    /// <summary>Gives a range back: a file's to its file system, a device's to the disk. A punched hole would not do
    /// for devices: it is only for those that can also write zeroes by themselves.</summary>
    /// <returns>0 or -errno.</returns>
    internal static unsafe int Discard(int file, long offset, long length)
    {
        const nuint DiscardRange = 0x1277; // BLKDISCARD
        const int PunchHoleKeepSize = 3;
        const int NoDevice = 25; // ENOTTY
        ulong* range = stackalloc ulong[2] { (ulong)offset, (ulong)length };
        int result = ControlRange(file, DiscardRange, range);
        if (result < 0 && Marshal.GetLastPInvokeError() == NoDevice)
        {
            result = Fallocate(file, PunchHoleKeepSize, offset, length);
        }

        return result < 0 ? -Marshal.GetLastPInvokeError() : 0;
    }

    private static int OpenReadOnly(string path)
    {
        const int ReadOnlyCloseOnExec = 0x80000;
        int file = OpenFile(path, ReadOnlyCloseOnExec); // by hand: .NET would take a lock, and the store holds one
        return file >= 0 ? file : throw new IoException(Marshal.GetLastPInvokeError(), $"cannot open {path}");
    }

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int OpenFile(string path, int flags);

    [LibraryImport("libc", EntryPoint = "close")]
    private static partial int Close(int file);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static unsafe partial int ControlRange(int file, nuint request, ulong* range);

    [LibraryImport("libc", EntryPoint = "fallocate", SetLastError = true)]
    private static partial int Fallocate(int file, int mode, long offset, long length);
}
