using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;
using Storage.Nodes.Results;

namespace Storage.Nodes.Processes;

/// <summary>Lists, starts and stops the daemons of a local cluster or a node by their names, such as <c>osd.1</c>. All
/// names are checked before anything is done; the daemons are then handled at the same time.</summary>
public sealed class DaemonControl(ClusterFile cluster)
{
    /// <summary>All daemons of the folder, with whether each one runs now.</summary>
    public ListedDaemon[] List() =>
        [
            .. from daemon in cluster.Daemons
            let process = new DaemonProcess(cluster, daemon)
            let pid = process.Pid
            select new ListedDaemon
            {
                Name = process.Name,
                Role = daemon.Role,
                Pid = pid,
                Running = pid is not null,
                Data = process.Folder,
                Address = daemon.Address,
                Log = process.LogFile,
                Metrics = WebPort.Last(process.Folder) is { } web
                    ? $"{DashboardAccess.SchemeOf(cluster)}://{web}/metrics"
                    : null,
            },
        ];

    /// <summary>Starts the daemons that do not run, and waits until they are ready. A daemon that takes long is
    /// reported, and goes on starting.</summary>
    public Task StartAsync(IEnumerable<string> names, Action<string> report, CancellationToken cancellation) =>
        ForEachAsync(
            names,
            (process, token) => AwaitStartAsync(process, process.StartAsync(token), report),
            cancellation
        );

    /// <summary>Restarts daemons in order, and waits as <see cref="StartAsync"/> does.</summary>
    public Task RestartAsync(IEnumerable<string> names, Action<string> report, CancellationToken cancellation) =>
        ForEachAsync(
            names,
            (process, token) => AwaitStartAsync(process, process.RestartAsync(token), report),
            cancellation
        );

    /// <summary>Stops daemons in order, with SIGTERM.</summary>
    public Task StopAsync(IEnumerable<string> names, CancellationToken cancellation) =>
        ForEachAsync(names, (process, token) => process.StopAsync(token), cancellation);

    /// <summary>Ends daemons as a crash would, with SIGKILL.</summary>
    public Task KillAsync(IEnumerable<string> names, CancellationToken cancellation) =>
        ForEachAsync(names, (process, token) => process.KillAsync(token), cancellation);

    private static async Task AwaitStartAsync(DaemonProcess process, Task<bool> start, Action<string> report)
    {
        if (!await start)
        {
            report($"{process.Name} is still starting; {process.LogFile} tells how far it is");
        }
    }

    private Task ForEachAsync(
        IEnumerable<string> names,
        Func<DaemonProcess, CancellationToken, Task> act,
        CancellationToken cancellation
    )
    {
        DaemonProcess[] processes = [.. names.Select(name => new DaemonProcess(cluster, cluster.Daemon(name)))];
        if (cluster.SingleProcess)
        {
            throw new OperatorException(
                $"all daemons of this cluster are one process; '{OperatorCommands.Down}' stops it, "
                    + $"'{OperatorCommands.Up}' starts it."
            );
        }

        return DaemonProcess.ForEachAsync(processes, act, cancellation);
    }
}
