using Storage.Hosting.Configuration;
using Storage.Nodes.Processes;

namespace Storage.Local;

/// <summary><c>cluster down</c>: stops all daemons of a local cluster. Its data stays.</summary>
public static class LocalShutdown
{
    // Each daemon stops while those that it needs still run.
    private static readonly string[][] s_order =
    [
        ["nbd", "s3"],
        ["osd"],
        ["mon"],
    ];

    /// <summary>Stops the cluster in a folder, and reports a line for each process.</summary>
    public static async Task RunAsync(string folder, Action<string> report, CancellationToken cancellation)
    {
        using IDisposable alone = await LocalLock.OfClusterAsync(
            ClusterFile.Find(folder).Folder,
            () => report("another up or down is at work on this cluster; waiting for it"),
            cancellation
        );
        ClusterFile cluster = ClusterFile.Find(folder); // the other command may have changed it
        if (cluster.SingleProcess)
        {
            StopOutcome outcome = await new DaemonProcess(cluster, cluster.Daemons[0]).StopAsync(cancellation);
            report($"cluster: {Describe(outcome)}");
            return;
        }

        foreach (string[] roles in s_order)
        {
            DaemonProcess[] processes =
            [
                .. cluster
                    .Daemons.Where(daemon => roles.Contains(daemon.Role))
                    .Select(daemon => new DaemonProcess(cluster, daemon)),
            ];
            StopOutcome[] outcomes = await Task.WhenAll(processes.Select(process => process.StopAsync(cancellation)));
            foreach ((DaemonProcess process, StopOutcome outcome) in processes.Zip(outcomes))
            {
                report($"{process.Name}: {Describe(outcome)}");
            }
        }
    }

    private static string Describe(StopOutcome outcome) =>
        outcome switch
        {
            StopOutcome.Stopped => "stopped",
            StopOutcome.Killed => "killed, it did not stop in time",
            _ => "was not running",
        };
}
