using Storage.Cli.Commands;
using Storage.Daemons;

namespace Storage.Cli.Daemons;

/// <summary><c>cluster run</c>.</summary>
internal static class ClusterRunVerb
{
    public static Verb Build() =>
        DaemonOptions
            .AddTo(
                new Verb(
                    "run",
                    "Runs all daemons of a local cluster in this process, in the foreground.",
                    "storage cluster run --data /tmp/c1"
                )
            )
            .Does(
                (run, _) =>
                {
                    ClusterFile cluster = run.Cluster;
                    DaemonSettings settings = DaemonOptions.Settings(run, cluster.Fsid);
                    return DaemonHost.RunAsync("cluster", settings, context => new ClusterProcess(
                        context,
                        cluster,
                        settings.Logging,
                        MonitorDaemonVerbs.Dashboard
                    ));
                }
            );
}
