using Storage.Reactor.Native;

namespace Storage.Reactor.Files;

/// <summary>The exclusive lock of a block file or device, by which two processes do not serve the same disk.</summary>
public static unsafe class FileLock
{
    /// <summary>What to tell of a device that is busy (EBUSY), behind its path.</summary>
    public const string WhyBusy =
        ", which is in use: by an OSD ('storage daemon stop' ends it, and 'storage osd deactivate' lets go of its "
        + "disk), or as a file system, swap space or part of a RAID or of LVM (lsblk shows that)";

    private const int ExclusiveNow = 2 | 4;
    private const nuint GetSize = 0x80081272; // BLKGETSIZE64: only block devices answer
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(20);

    /// <summary>Takes it. Blocks for some seconds at most, and for devices only: whenever a process closes a device
    /// after writing to it, udev looks at it under a shared lock.</summary>
    /// <param name="fd">The open file.</param>
    /// <returns>0, or the error number.</returns>
    public static int Take(int fd)
    {
        for (TimeSpan waited = TimeSpan.Zero; ; waited += s_poll)
        {
            if (Libc.Lock(fd, ExclusiveNow) == 0)
            {
                return 0;
            }

            int error = Libc.LastError;
            if (error != IoError.TryAgain || waited >= s_patience || !IsDevice(fd))
            {
                return error;
            }

            Thread.Sleep(s_poll);
        }
    }

    /// <summary>Whether a descriptor is a block device and no file.</summary>
    /// <param name="fd">The descriptor.</param>
    public static bool IsDevice(int fd) => SizeOfDevice(fd) is not null;

    /// <summary>Size of a block device in bytes.</summary>
    /// <param name="fd">The descriptor.</param>
    /// <returns>Null for a file.</returns>
    public static long? SizeOfDevice(int fd)
    {
        ulong size = 0;
        return Libc.Control(fd, GetSize, &size) == 0 ? (long)size : null;
    }
}
