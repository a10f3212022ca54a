using Microsoft.Win32.SafeHandles;

namespace Storage.MappedVolumes.Servers;

/// <summary>What others see of a map's server.</summary>
/// <param name="IsRunning">There is a server.</param>
/// <param name="IsServing">It answers the disk's requests.</param>
/// <param name="Process">Its process; null if there is none in the caller's PID namespace.</param>
internal readonly record struct ServerState(bool IsRunning, bool IsServing, int? Process);

/// <summary>
/// Shows that a map's server runs, and keeps a second one out. The server locks byte 0 of a file when it starts, and
/// byte 1 while it serves. The kernel drops both locks with the process and tells who holds them, so nothing is stale.
/// </summary>
internal sealed class ServerLock(SafeFileHandle file) : IDisposable
{
    private const int Get = 5, // F_GETLK
        Set = 6; // F_SETLK
    private const short Locked = 1, // F_WRLCK
        Unlocked = 2; // F_UNLCK
    private const int Running = 0,
        Serving = 1;

    /// <summary>Takes the lock; null if another server has it, or if the map is gone.</summary>
    public static ServerLock? TryTake(MapFolder map)
    {
        if (SystemCalls.TryOpenForBoth(map.ServerLock, creates: true) is not { } opened)
        {
            return null;
        }

        if (TrySet(opened, Running))
        {
            return new ServerLock(opened);
        }

        opened.Dispose();
        return null;
    }

    /// <summary>Looks at the lock. The server itself must not call this, since closing the file drops its locks.
    /// </summary>
    public static ServerState Inspect(MapFolder map)
    {
        using SafeFileHandle? opened = SystemCalls.TryOpenForBoth(map.ServerLock, creates: false);
        int? process = opened is null ? null : HolderOf(opened, Running);
        return process is null
            ? default
            : new(true, HolderOf(opened!, Serving) is not null, process > 0 ? process : null);
    }

    public void ShowServing() => TrySet(file, Serving);

    public void Dispose() => file.Dispose();

    private static bool TrySet(SafeFileHandle file, int index)
    {
        var range = new SystemCalls.FileRange(Locked, 0, index, 1, 0);
        return SystemCalls.Lock(file, Set, ref range) == 0;
    }

    private static int? HolderOf(SafeFileHandle file, int index)
    {
        var range = new SystemCalls.FileRange(Locked, 0, index, 1, 0);
        return SystemCalls.Lock(file, Get, ref range) == 0 && range.Type != Unlocked ? range.Process : null;
    }
}
