using Storage.Machine;
using Storage.MappedVolumes.Shares;

namespace Storage.MappedVolumes.Host;

/// <summary>The machine on which a container runs. Any call may take for ever.</summary>
internal interface IContainerHost
{
    /// <summary>Whether the machine is on its way to a halt or a reboot.</summary>
    /// <exception cref="OperatorException">It cannot be asked.</exception>
    Task<bool> IsShuttingDownAsync();

    /// <summary>Removes the machine's own mounts of a disk unless they are busy. Containers keep theirs.</summary>
    /// <returns>How the disk is still used, such as <c>open in process 7 (qemu)</c>; null if it is not.</returns>
    Task<string?> UnmountAsync(string disk);

    /// <inheritdoc cref="IBlockDevices.SyncAsync"/>
    Task SyncAsync();
}

/// <summary>A host with systemd, as a privileged container sees it that shares its processes.</summary>
internal sealed class ContainerHost : IContainerHost
{
    private const string Path = "PATH=/usr/sbin:/usr/bin:/sbin:/bin:/run/current-system/sw/bin";

    // A shutdown has three phases, and containers may be ended in any. The kubelet may hold logind up while it ends
    // pods. Then systemd stops its units. At last systemd-shutdown takes its place, and ends whatever is left;
    // that may happen while systemd is being asked.
    public Task<bool> IsShuttingDownAsync() =>
        InThreadAsync(() =>
            IsInLastPhase()
            || (
                KernelFiles.TryRead("/proc/1/comm") == "systemd"
                && (Run("systemctl", "is-system-running").Output == "stopping" || IsLogindWaiting() || IsInLastPhase())
            )
        );

    public Task<string?> UnmountAsync(string disk) =>
        InThreadAsync(() =>
        {
            try
            {
                foreach (string part in BlockDevices.ListMountedParts(disk, "/proc/1/mountinfo"))
                {
                    if (Run("umount", "--all-targets", $"/dev/{part}") is { ExitCode: not 0 } refusal)
                    {
                        return $"mounted ({refusal.Errors})";
                    }
                }
            }
            catch (OperatorException e)
            {
                return $"mounted ({e.Message})";
            }

            return BlockDevices.FindUser(disk);
        });

    /// <summary>Does for the share behind a relay's port what <see cref="UnmountAsync"/> does for a disk.</summary>
    public static Task<string?> UnmountShareAsync(int port) =>
        InThreadAsync(() =>
        {
            try
            {
                foreach (
                    RelayMount mount in RelayMount
                        .ReadAll("/proc/1/mountinfo")
                        .Where(one => one.RelayPort == port)
                        .Reverse()
                )
                {
                    if (
                        Run("umount", "--internal-only", "--no-canonicalize", mount.Path) is { ExitCode: not 0 } refusal
                    )
                    {
                        return $"mounted ({refusal.Errors})";
                    }
                }
            }
            catch (OperatorException e)
            {
                return $"mounted ({e.Message})";
            }

            return new NfsKernel().IsUsed(port) ? "mounted in a container" : null;
        });

    public Task SyncAsync() => new BlockDevices().SyncAsync();

    // The kernel keeps 15 characters of a name.
    private static bool IsInLastPhase() => KernelFiles.TryRead("/proc/1/comm") == "systemd-shutdow";

    private static bool IsLogindWaiting() =>
        Run(
            "busctl",
            "--auto-start=no",
            "get-property",
            "org.freedesktop.login1",
            "/org/freedesktop/login1",
            "org.freedesktop.login1.Manager",
            "PreparingForShutdown"
        ).Output == "b true";

    private static ToolResult Run(params string[] command) =>
        SystemTool.TryRun("nsenter", ["--target=1", "--mount", "--", "/usr/bin/env", Path, .. command]);

    // Disks that hang must not use up the threads on which the servers are restarted.
    private static Task<T> InThreadAsync<T>(Func<T> work) =>
        Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
}
