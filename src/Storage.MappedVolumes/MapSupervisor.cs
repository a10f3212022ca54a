using System.ComponentModel;
using System.Diagnostics;
using Storage.MappedVolumes.Servers;
using Storage.MappedVolumes.Shares;
using Storage.MappedVolumes.Transports;

namespace Storage.MappedVolumes;

/// <summary>
/// Runs the servers of a machine's maps as its own descendants, for a container. Mappers in other containers ask for
/// servers through the folder of the maps, with <see cref="MapperOptions.UsesExternalServers"/>.
/// </summary>
public sealed class MapSupervisor
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_betweenStarts = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_untilEnded = 3 * MapServer.StopLimit;

    private readonly MapperOptions _options;
    private readonly MapRegistry _registry;
    private readonly Dictionary<string, Child> _children = []; // by the maps' folders
    private readonly HashSet<string> _troubles = []; // the folders whose trouble has been told

    private MapSupervisor(MapperOptions options) =>
        (_options, _registry) = (options, new MapRegistry("/", options.Folder, options.Warn));

    /// <summary>Starts a server for each map that lacks one, until it is told to end. Then it ends the servers of ublk
    /// and NBD, whose devices wait for the next supervisor. A FUSE device would fail, so its server is left running.
    /// If the host shuts down, it goes on until the devices are no longer used, and removes them.</summary>
    /// <param name="options">The folder, the program, and who is told of events.</param>
    /// <param name="stop">Tells it to end.</param>
    /// <exception cref="MapException">The process is not root's, or the folder has a supervisor.</exception>
    public static async Task RunAsync(MapperOptions options, CancellationToken stop)
    {
        VolumeMapper.RequireRoot();
        var supervisor = new MapSupervisor(options);
        using IDisposable alone = supervisor._registry.TrySupervise()
            ?? throw new MapException(
                MapProblem.Conflict,
                $"another 'storage mapper run' serves {options.Folder}; end that one first."
            );
        while (!stop.IsCancellationRequested)
        {
            supervisor.Poll();
            await Task.Delay(s_poll, CancellationToken.None);
        }

        string[] served = [.. supervisor._children.Keys];
        var shutdown = new HostShutdown(new ContainerHost(), TimeProvider.System, options.Warn);
        Task release = shutdown.ReleaseIfDueAsync(() => supervisor.ListDevices(served));
        while (await Task.WhenAny(release, Task.Delay(s_poll, CancellationToken.None)) != release)
        {
            supervisor.Poll();
        }

        await release;
        await supervisor.EndAsync();
    }

    // A map that has no device and has not asked belongs to a mapper which starts the server by itself.
    private static bool NeedsServer(MapFolder map)
    {
        if (map.IsStopping || ServerLock.Inspect(map).IsRunning)
        {
            return false;
        }

        if (LocalKernels.Of(map.Record.Via) is not { } kernel)
        {
            return map.Record.Mount is { } mount && (map.HasAskedSupervisor || new NfsKernel().IsUsed(mount.Port));
        }

        MapStatus status = map.Status;
        bool hasDisk = kernel.FindDisk(map.Record.Cookie, status.Disk) is not null;
        return hasDisk
            // Only its own shell can go on with a FUSE device. A failed ublk device needs a server for its errors.
            ? kernel.Transport != MapTransport.Fuse && (status.Failure is null || kernel.Transport == MapTransport.Ublk)
            : map.HasAskedSupervisor && status is { Disk: null, Failure: null };
    }

    // The removal does without the map's lock, whose holder may be waiting for the cluster. The record stays, so that
    // whoever has made the map can still unmap it.
    private List<SupervisedDevice> ListDevices(string[] served) =>
        [
            .. from map in _registry.List()
            let kernel = LocalKernels.Of(map.Record.Via)
            where kernel is not null && (map.HasAskedSupervisor || served.Contains(map.Location))
            let driver = new ServedDriver(kernel, new ExternalLauncher(_registry))
            select new SupervisedDevice(map.Record.Volume, driver.Inspect(map).Disk, () =>
                driver.DisconnectAsync(map, CancellationToken.None)
            ),
            .. from map in _registry.ListMounts()
            where map.HasAskedSupervisor || served.Contains(map.Location)
            select new SupervisedDevice(map.Record.Volume, null, () =>
                ServedDriver.EndServerAsync(map, CancellationToken.None)
            )
            {
                UnmountShareAsync = () => ContainerHost.UnmountShareAsync(map.Record.Mount!.Port),
            },
        ];

    private void Poll()
    {
        foreach ((string folder, Child child) in _children)
        {
            if (!child.Shell.HasExited)
            {
                child.KillIfOverdue();
            }
            else if (Stopwatch.GetElapsedTime(child.Began) > s_betweenStarts || !Directory.Exists(folder))
            {
                child.Shell.Dispose();
                _children.Remove(folder);
            }
        }

        foreach (string folder in Directory.GetDirectories(_registry.Folder).Except(_children.Keys).ToList())
        {
            Visit(folder);
        }
    }

    private void Visit(string folder)
    {
        try
        {
            if (MapFolder.TryOpen(folder) is { } map && NeedsServer(map))
            {
                // setsid makes the shell the leader of a process group, so that one signal reaches its server too.
                string[] shell = ServerShell.Of(map, _options, writesLog: false, isSupervised: true);
                _children[folder] = new(map, Process.Start("setsid", shell));
            }

            _troubles.Remove(folder);
        }
        catch (Exception e) when (e is IOException or OperatorException or Win32Exception)
        {
            if (_troubles.Add(folder))
            {
                _options.Warn($"the map in {folder} gets no server: {e.Message}");
            }
        }
    }

    private async Task EndAsync()
    {
        List<Child> ending = [.. _children.Values.Where(child => !child.Shell.HasExited)];
        List<Child> kept = ending.FindAll(child => child.Map is { Record.Via: MapTransport.Fuse, IsStopping: false });
        if (kept.Count > 0)
        {
            _options.Warn(
                "these FUSE devices fail if their servers end with this container: "
                    + string.Join(", ", kept.Select(child => child.Map.Record.Volume))
            );
        }

        // This saves what their users have written so far. It must not wait for a device of ublk or NBD: the container
        // could not end then, and only the next container would serve that device.
        if (kept.Count > 0 && kept.Count == ending.Count)
        {
            await Task.WhenAny(new BlockDevices().SyncAsync(), Task.Delay(2 * MapServer.StopLimit));
        }

        ending.RemoveAll(kept.Contains);
        ending.ForEach(child => child.Signal(SystemCalls.User2));
        long began = Stopwatch.GetTimestamp();
        while (
            ending.Exists(child => ServerLock.Inspect(child.Map).IsRunning)
            && Stopwatch.GetElapsedTime(began) < s_untilEnded
        )
        {
            await Task.Delay(s_poll);
        }
    }

    private sealed class Child(MapFolder map, Process shell)
    {
        private long? _stoppingSince;

        public MapFolder Map => map;

        public Process Shell => shell;

        public long Began { get; } = Stopwatch.GetTimestamp();

        public void Signal(int signal) => _ = SystemCalls.Signal(-shell.Id, signal); // it fails if all have ended

        // A mapper in another PID namespace cannot kill a server that does not obey the mark.
        public void KillIfOverdue()
        {
            _stoppingSince = map.IsStopping ? _stoppingSince ?? Stopwatch.GetTimestamp() : null;
            if (_stoppingSince is { } since && Stopwatch.GetElapsedTime(since) > s_untilEnded)
            {
                Signal(SystemCalls.Kill);
            }
        }
    }
}
