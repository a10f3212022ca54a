using Grpc.Core;
using Storage.Client;
using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Hosting;

/// <summary>Takes a daemon's <see cref="CrashNotes"/> to the monitors.</summary>
internal static class CrashReporter
{
    private static readonly TimeSpan s_firstPause = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_longestPause = TimeSpan.FromMinutes(1);

    /// <summary>Tries until they have them, or the daemon stops. Without crashes it calls nobody.</summary>
    public static async Task RunAsync(DaemonContext context, CrashNotes notes, CancellationToken stopping)
    {
        bool hasWarned = false;
        for (TimeSpan pause = s_firstPause; !stopping.IsCancellationRequested; pause *= pause < s_longestPause ? 2 : 1)
        {
            if (notes.MakeReport(context.NameInCluster) is not { } report)
            {
                return;
            }

            try
            {
                if (context.Map() is { Level: >= FormatLevel.Crashes } map)
                {
                    using AdminClient admin = MapAdmin.Connect(
                        map.Monitors.Select(monitor => monitor.AdminAddress.ToString()),
                        context.Home.Identity,
                        new AdminClientOptions { Fsid = map.Fsid }
                    );
                    await admin.CrashReportAsync(report, cancellationToken: stopping).ConfigureAwait(false);
                    notes.NoteReported();
                    return;
                }
            }
            catch (Exception e) when (e is RpcException or IOException or OperationCanceledException)
            {
                // A gateway is refused until the map has it, and there may be no quorum yet.
                if (pause >= s_longestPause && !hasWarned && !stopping.IsCancellationRequested)
                {
                    hasWarned = true;
                    context.Warn($"the monitors have not yet taken the report of this daemon's crash: {e.Message}");
                }
            }

            await Task.Delay(pause, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}
