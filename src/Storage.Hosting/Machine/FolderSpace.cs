using Storage.Reactor;

namespace Storage.Machine;

/// <summary>Checks the free space of the file system that a folder is on.</summary>
public static class FolderSpace
{
    /// <summary>With less than this many bytes, a daemon that ended may well have ended of it.</summary>
    public const long Little = 64 << 20;

    private const long Least = 20 << 20; // ext4 keeps up to 16 MiB to itself and calls them free

    /// <summary>Bytes that this process may still write there.</summary>
    public static long Left(string folder)
    {
        var drive = new DriveInfo(folder);
        return Environment.IsPrivilegedProcess ? drive.TotalFreeSpace : drive.AvailableFreeSpace;
    }

    /// <summary>Refuses to open a store where nothing can be written: its metadata database would end the process,
    /// without a word of the disk.</summary>
    /// <exception cref="IoException">The file system is full.</exception>
    public static void Require(string folder)
    {
        if (Left(folder) < Least)
        {
            throw new IoException(IoError.NoSpace, $"the file system of {folder} is full");
        }
    }
}
