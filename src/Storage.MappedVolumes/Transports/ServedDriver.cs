using System.Diagnostics;
using Storage.MappedVolumes.Servers;

namespace Storage.MappedVolumes.Transports;

/// <summary>A transport whose disks a <see cref="MapServer"/> of this machine serves: one process for each map.
/// </summary>
internal sealed class ServedDriver(ILocalKernel kernel, IServerLauncher launcher) : IMapDriver
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan s_untilRunning = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_untilServing = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan s_untilEnded = 3 * MapServer.StopLimit;

    public MapTransport Transport => kernel.Transport;

    public bool CanGrow => kernel.WhyNotResizable() is null;

    public string? WhyNotUsable(bool hasPassphrase) => kernel.WhyNotUsable();

    public DiskHealth Inspect(MapFolder map)
    {
        MapStatus status = map.Status;
        ServerState server = ServerLock.Inspect(map);
        string? disk = kernel.FindDisk(map.Record.Cookie, status.Disk);
        (MapState state, string? problem) =
            disk is null ? (MapState.Absent, status.Failure)
            : status.Failure is not null ? (MapState.Failed, status.Failure)
            : kernel.WhyLost(map) is { } loss ? (MapState.Failed, loss)
            : server.IsServing ? (MapState.Live, status.Trouble)
            : server.IsRunning ? (MapState.Waiting, status.Trouble ?? "its server is starting")
            : (MapState.Waiting, status.Trouble ?? "its server does not run; if this lasts, map the volume again");
        return new DiskHealth(disk, state, problem, server.Process);
    }

    public async Task ConnectAsync(MapFolder map, CancellationToken cancellation)
    {
        if (kernel.WhyLost(map) is { } loss && kernel.FindDisk(map.Record.Cookie, map.Status.Disk) is not null)
        {
            throw new MapException(MapProblem.Failed, loss);
        }

        await StartServerAsync(map, launcher, cancellation);
    }

    /// <summary>Starts a map's server unless it runs, and waits until it serves.</summary>
    public static async Task StartServerAsync(MapFolder map, IServerLauncher launcher, CancellationToken cancellation)
    {
        map.IsStopping = false;
        if (!ServerLock.Inspect(map).IsRunning)
        {
            launcher.Start(map);
        }

        long began = Stopwatch.GetTimestamp();
        bool hasRun = false;
        while (true)
        {
            ServerState server = ServerLock.Inspect(map);
            MapStatus status = map.Status;
            hasRun |= server.IsRunning;
            if (status.Failure is not null)
            {
                throw new MapException(status.FailureKind ?? MapProblem.Failed, status.Failure);
            }

            if (server.IsServing)
            {
                return;
            }

            if (Stopwatch.GetElapsedTime(began) > (hasRun ? s_untilServing : s_untilRunning))
            {
                throw new MapException(
                    MapProblem.Failed,
                    $"the server of volume {map.Record.Volume} does not start: "
                        + (status.Trouble ?? launcher.LastWords(map))
                )
                {
                    IsSlow = server.IsRunning,
                };
            }

            await Task.Delay(s_poll, cancellation);
        }
    }

    // The server follows the volume's size by itself.
    public void Rescan(MapFolder map)
    {
        if (kernel.WhyNotResizable() is { } reason)
        {
            throw new MapException(MapProblem.NotSupported, reason);
        }
    }

    // The server ends first: the kernel would wait for its requests, which never end while the cluster is away.
    public async Task DisconnectAsync(MapFolder map, CancellationToken cancellation)
    {
        await EndServerAsync(map, cancellation);
        await Task.Run(() => kernel.Remove(map), CancellationToken.None);
    }

    /// <summary>Ends a map's server for good.</summary>
    public static async Task EndServerAsync(MapFolder map, CancellationToken cancellation)
    {
        map.IsStopping = true;
        if (
            !await EndsAfterAsync(map, SystemCalls.Terminate, cancellation)
            && !await EndsAfterAsync(map, SystemCalls.Kill, cancellation)
        )
        {
            throw new MapException(
                MapProblem.Failed,
                $"the server of volume {map.Record.Volume} does not end; kill the process 'storage mapper serve "
                    + $"{map.Location}', and unmap again"
            );
        }
    }

    // A server in another PID namespace cannot get a signal, but it watches its folder too.
    private static async Task<bool> EndsAfterAsync(MapFolder map, int signal, CancellationToken cancellation)
    {
        if (ServerLock.Inspect(map).Process is { } process)
        {
            _ = SystemCalls.Signal(process, signal); // it fails if the server has ended just now
        }

        long began = Stopwatch.GetTimestamp();
        while (ServerLock.Inspect(map).IsRunning)
        {
            if (Stopwatch.GetElapsedTime(began) > s_untilEnded)
            {
                return false;
            }

            await Task.Delay(s_poll, cancellation);
        }

        return true;
    }
}
