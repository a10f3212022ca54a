namespace Storage.MappedVolumes;

/// <summary>A map whose device a supervisor serves.</summary>
/// <param name="Volume">The volume's name.</param>
/// <param name="Disk">The kernel's name of the disk; null if it has none.</param>
/// <param name="RemoveAsync">Ends its server and removes the disk, whose requests then fail.</param>
internal sealed record SupervisedDevice(string Volume, string? Disk, Func<Task> RemoveAsync)
{
    /// <summary>For a share, which has no disk: does what <see cref="IContainerHost.UnmountAsync"/> does.</summary>
    public Func<Task<string?>>? UnmountShareAsync { get; init; }
}

/// <summary>
/// What a supervisor does when it is told to end because its host shuts down. Its devices cannot wait for the next
/// supervisor then: a database's last sync and each unmount would hang, and could not be killed. So the devices are
/// served until their users have gone, and are removed afterwards. All steps together stay within the 90 seconds that
/// systemd and the chart give a process.
/// </summary>
/// <param name="host">The host.</param>
/// <param name="time">The clock.</param>
/// <param name="warn">Told what happens, on any thread.</param>
internal sealed class HostShutdown(IContainerHost host, TimeProvider time, Action<string> warn)
{
    private static readonly TimeSpan s_untilAnswered = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_untilUnused = TimeSpan.FromSeconds(50);
    private static readonly TimeSpan s_untilSynced = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(500);

    /// <summary>Releases the devices if the host shuts down. The caller keeps their servers running meanwhile.
    /// </summary>
    /// <param name="list">Lists the devices.</param>
    public async Task ReleaseIfDueAsync(Func<List<SupervisedDevice>> list)
    {
        if (list().Count == 0 || !await IsDueAsync())
        {
            return;
        }

        warn("the host shuts down: each device is served until it is no longer used, and is removed then");
        Task overdue = Task.Delay(s_untilUnused, time);
        await Task.WhenAll(list().Select(device => WaitUntilUnusedAsync(device, overdue)));

        // A raw device keeps writes in the kernel's cache too. The sync never ends while the cluster is away.
        await Task.WhenAny(host.SyncAsync(), Task.Delay(s_untilSynced, time));
        await Task.WhenAll(list().Select(RemoveAsync));
    }

    // A host that does not say so is taken to go on, since failed disks would harm the pods of a mere restart.
    private async Task<bool> IsDueAsync()
    {
        try
        {
            return await host.IsShuttingDownAsync().WaitAsync(s_untilAnswered, time);
        }
        catch (Exception e) when (e is TimeoutException or OperatorException)
        {
            warn($"the host has not said whether it shuts down, so the devices stay: {e.Message}");
            return false;
        }
    }

    private async Task WaitUntilUnusedAsync(SupervisedDevice device, Task overdue)
    {
        if (device is { Disk: null, UnmountShareAsync: null })
        {
            return;
        }

        string? use = "being unmounted";
        while (!overdue.IsCompleted)
        {
            Task<string?> attempt = device.UnmountShareAsync?.Invoke() ?? host.UnmountAsync(device.Disk!);
            if (await Task.WhenAny(attempt, overdue) == attempt && (use = await attempt) is null)
            {
                return;
            }

            await Task.WhenAny(Task.Delay(s_poll, time), overdue);
        }

        string what = device.Disk is null ? "share" : $"/dev/{device.Disk} of volume";
        warn($"{what} {device.Volume} is still {use}, and fails now");
    }

    private async Task RemoveAsync(SupervisedDevice device)
    {
        try
        {
            await device.RemoveAsync();
        }
        catch (Exception e) when (e is IOException or OperatorException)
        {
            warn($"the device of volume {device.Volume} is not removed: {e.Message}");
        }
    }
}
