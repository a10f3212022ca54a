using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;

namespace Storage.Ublk;

/// <summary>The calls of the C library by which the driver's character devices are used.</summary>
internal static partial class UblkCalls
{
    /// <summary>Opens a device for reading and writing.</summary>
    /// <exception cref="IoException">It cannot be opened.</exception>
    public static SafeFileHandle Open(string path)
    {
        const int ReadWriteCloseOnExecute = 2 | 0x80000;
        int fd = OpenFile(path, ReadWriteCloseOnExecute);
        return fd >= 0
            ? new SafeFileHandle(fd, ownsHandle: true)
            : throw new IoException(Marshal.GetLastPInvokeError(), $"cannot open {path}");
    }

    /// <summary>Maps the first bytes of a device, for as long as the process lives.</summary>
    /// <exception cref="IoException">The driver refuses.</exception>
    public static nint MapForReading(SafeFileHandle device, int length)
    {
        const int Read = 1,
            SharedAndPopulated = 1 | 0x8000;
        nint address = Map(0, (nuint)length, Read, SharedAndPopulated, device, 0);
        return address != -1
            ? address
            : throw new IoException(Marshal.GetLastPInvokeError(), "cannot map a ublk queue");
    }

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int OpenFile(string path, int flags);

    [LibraryImport("libc", EntryPoint = "mmap", SetLastError = true)]
    private static partial nint Map(nint address, nuint length, int protection, int flags, SafeFileHandle fd, long at);
}
