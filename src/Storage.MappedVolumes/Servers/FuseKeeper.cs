using Microsoft.Win32.SafeHandles;

namespace Storage.MappedVolumes.Servers;

/// <summary>
/// Keeps a FUSE connection open between two servers. The kernel ends a connection with its last descriptor, so the
/// shell that restarts the servers opens <c>/dev/fuse</c>, and each server inherits it. A locked file is inherited the
/// same way. Its lock lasts exactly as long as the connection, and shows that to processes of any container.
/// </summary>
internal static class FuseKeeper
{
    /// <summary>The descriptor of <c>/dev/fuse</c>.</summary>
    public const int Device = 9;

    /// <summary>What the shell runs first; <c>$0</c> is the map's folder.</summary>
    public const string Prelude =
        $"""exec 8>>"$0/{LockName}" 9<>/dev/fuse; echo -1000 2>&- >/proc/self/oom_score_adj; """;

    private const int Lock = 8;
    private const string LockName = "fuse.lock";

    /// <summary>Whether some process keeps the map's connection.</summary>
    public static bool IsKept(MapFolder map) => ByteLock.IsHeld(Path.Combine(map.Location, LockName), 0);

    /// <summary>Makes this server's shell the map's keeper.</summary>
    /// <returns>False if another shell is, or if this one was started for an earlier map of the volume.</returns>
    public static bool TryAdopt(MapFolder map)
    {
        string? inherited = KernelFiles.TryReadLink($"/proc/self/fd/{Lock}");
        if (inherited?.EndsWith($"/{map.Record.Key}/{LockName}", StringComparison.Ordinal) != true)
        {
            return false;
        }

        // A child that waits for the file system must not keep the connection, or nothing could end its wait.
        SystemCalls.HideFromChildren(Lock);
        SystemCalls.HideFromChildren(Device);
        using var file = new SafeFileHandle(Lock, ownsHandle: false);
        return ByteLock.TryTake(file, 0);
    }
}
