using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Storage.Reactor.Files;

/// <summary>
/// A file without content that holds room in a file system, for the time when somebody else has filled it. The room is
/// given back by halves, because whoever fills the file system may take it at once. Blocking.
/// </summary>
/// <param name="folder">Where the room is needed.</param>
/// <param name="mostBytes">The size of the reserve, but at most a sixteenth of the file system. With 0 it never
/// grows.</param>
public sealed partial class ReserveFile(string folder, long mostBytes)
{
    /// <summary>The file's name in its folder.</summary>
    public const string Name = "reserve";

    private const long KeptByExt4 = 20 << 20; // it keeps up to 16 MiB to itself, and tells root that they are free

    private readonly string _path = Path.Combine(folder, Name);

    /// <summary>Bytes that it holds now.</summary>
    public long Bytes => new FileInfo(_path) is { Exists: true } file ? file.Length : 0;

    /// <summary>Grows to its full size, if that leaves three times as much to others.</summary>
    /// <returns>Whether it has that size.</returns>
    /// <exception cref="IOException">The file system refuses, and not for want of room.</exception>
    public bool Refill()
    {
        var drive = new DriveInfo(folder);
        long wanted = Math.Min(mostBytes, drive.TotalSize / 16);
        if (Bytes >= wanted || drive.AvailableFreeSpace < 4 * wanted)
        {
            return Bytes >= wanted;
        }

        try
        {
            using SafeFileHandle file = File.OpenHandle(_path, FileMode.OpenOrCreate, FileAccess.Write);
            return Allocate(file, 0, 0, wanted) == 0; // not every file system can
        }
        catch (IOException error) when (error.HResult == IoError.NoSpace)
        {
            return false;
        }
    }

    /// <summary>Gives room back if less than some bytes are free.</summary>
    /// <param name="neededBytes">What is about to be written.</param>
    /// <param name="keptBytes">So much of the reserve stays in any case.</param>
    /// <exception cref="IOException">The file system refuses.</exception>
    public void MakeRoom(long neededBytes, long keptBytes = 0)
    {
        if (Bytes <= keptBytes)
        {
            return;
        }

        var drive = new DriveInfo(folder);
        long free = Math.Max(
            drive.AvailableFreeSpace,
            Environment.IsPrivilegedProcess ? drive.TotalFreeSpace - KeptByExt4 : 0
        );
        if (free < neededBytes)
        {
            Release(neededBytes - free, keptBytes);
        }
    }

    /// <summary>Gives half of the reserve back, or more if that is too little.</summary>
    /// <param name="leastBytes">What is needed.</param>
    /// <param name="keptBytes">So much of the reserve stays in any case.</param>
    /// <exception cref="IOException">The file system refuses.</exception>
    public void Release(long leastBytes, long keptBytes = 0)
    {
        long held = Bytes;
        if (held > keptBytes)
        {
            using SafeFileHandle file = File.OpenHandle(_path, FileMode.Open, FileAccess.Write);
            RandomAccess.SetLength(file, Math.Max(keptBytes, Math.Min(held / 2, held - leastBytes)));
            RandomAccess.FlushToDisk(file); // ext4 hands freed blocks out only after its next commit
        }
    }

    [LibraryImport("libc", EntryPoint = "fallocate")]
    private static partial int Allocate(SafeFileHandle file, int mode, long offset, long length);
}
