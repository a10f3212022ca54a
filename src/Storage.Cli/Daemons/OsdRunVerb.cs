using System.CommandLine;
using System.Globalization;
using System.Runtime;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Daemons;
using Storage.ObjectStore;
using Storage.ObjectStore.Disk;
using Storage.Osd;
using Storage.Reactor;
using Storage.Rpc.Admin;

namespace Storage.Cli.Daemons;

/// <summary><c>osd run</c>.</summary>
internal static class OsdRunVerb
{
    private static readonly TimeSpan s_firstSeconds = TimeSpan.FromSeconds(12);

    public static Verb Run() =>
        DaemonOptions
            .AddTo(
                new Verb("run", "Runs an OSD in the foreground.", "storage osd run --data /var/lib/storage/osd.3")
                {
                    DaemonOptions.BindOption,
                }
            )
            .Does(
                (run, cancellation) =>
                {
                    string folder = DaemonOptions.Folder(run);
                    DaemonFile file = DaemonFile.Read(folder, "osd");
                    CompileAsBefore(folder, cancellation);
                    DaemonSettings settings = DaemonOptions.Settings(run, file.Fsid);
                    NodeAddress told = AddressRules.ParseListen(file.Listen, settings.Home.MayLeaveLoopback);
                    string? bind = DaemonOptions.Bind(run, told, settings.Home);
                    return DaemonHost.RunAsync(
                        string.Create(CultureInfo.InvariantCulture, $"osd.{file.Id}"),
                        settings,
                        context => new OsdProcess(context, folder, file, DaemonOptions.FaultFolder(run), bind)
                    );
                }
            );

    // The first seconds' code is compiled by a thread of its own, from a list that the last start left in the data
    // folder. Else peering would wait for each method that it is the first to call here, and clients of all PGs for
    // peering. The file may go at any time, and is made again.
    private static void CompileAsBefore(string folder, CancellationToken cancellation)
    {
        ProfileOptimization.SetProfileRoot(folder);
        ProfileOptimization.StartProfile("compiled");
        Task.Delay(s_firstSeconds, cancellation)
            .ContinueWith(_ => ProfileOptimization.StartProfile(null), TaskScheduler.Default)
            .Watch();
    }
}
