using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;

namespace Storage.MappedVolumes.Host;

/// <summary>A lock on one byte of a file that belongs to the open file, not to a process. It keeps threads apart too,
/// passes to children with the descriptor, and ends when the last copy of the descriptor is closed.</summary>
internal static class ByteLock
{
    private const int Get = 36, // F_OFD_GETLK
        Set = 37; // F_OFD_SETLK
    private const short Locked = 1, // F_WRLCK
        Unlocked = 2; // F_UNLCK

    /// <summary>Takes the lock; false if another open file has it.</summary>
    /// <exception cref="IoException">The file system has no such locks.</exception>
    public static bool TryTake(SafeFileHandle file, long offset)
    {
        var range = new SystemCalls.FileRange(Locked, 0, offset, 1, 0);
        int error = SystemCalls.Lock(file, Set, ref range) == 0 ? 0 : Marshal.GetLastPInvokeError();
        return error is 0 or IoError.TryAgain or IoError.AccessDenied
            ? error == 0
            : throw new IoException(error, "cannot lock a file of the maps");
    }

    /// <summary>Whether anybody has the lock; false if there is no such file.</summary>
    public static bool IsHeld(string path, long offset)
    {
        using SafeFileHandle? file = SystemCalls.TryOpenForBoth(path, creates: false);
        var range = new SystemCalls.FileRange(Locked, 0, offset, 1, 0);
        return file is not null && SystemCalls.Lock(file, Get, ref range) == 0 && range.Type != Unlocked;
    }
}
