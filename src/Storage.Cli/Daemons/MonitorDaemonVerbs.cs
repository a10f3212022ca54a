using System.CommandLine;
using System.Globalization;
using Microsoft.AspNetCore.Http;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Daemons;
using Storage.Daemons.Monitors;
using Storage.Dashboard;
using Storage.Hosting.Folders;
using Storage.Monitor;

namespace Storage.Cli.Daemons;

/// <summary><c>mon mkfs</c> and <c>mon run</c>.</summary>
internal static class MonitorDaemonVerbs
{
    public static Verb Mkfs()
    {
        var verb = new Verb(
            "mkfs",
            "Makes the data folder of a founding monitor.",
            "storage mon mkfs --data /var/lib/storage/mon.a --fsid $(uuidgen) --name a --monitor "
                + "a=127.0.0.1:10800,127.0.0.1:10810"
        );
        var fsid = verb.Option<Guid?>("--fsid", "The cluster's UUID; the same for all monitors.");
        var name = verb.Option<string>("--name", "Which of the monitors this is.", isRequired: true);
        var monitors = verb.Option<string[]>(
            "--monitor",
            "A founding monitor as NAME=ADDRESS,ADMIN_ADDRESS; once for each, in the same order everywhere.",
            "NAME=ADDR,ADMIN",
            isRequired: true
        );
        verb.Add(DaemonOptions.InsecureNetworkOption);
        return verb.Does(
            (run, _) =>
            {
                string folder = DaemonOptions.Folder(run);
                bool insecure = DaemonOptions.InsecureNetwork(run);
                MonitorInfo[] all =
                [
                    .. run.Get(monitors)!.Select((text, index) => ParseMonitor(text, index, insecure)),
                ];
                MonitorInfo self = all.FirstOrDefault(monitor => monitor.Name == run.Get(name))
                    ?? throw new OperatorException(
                        $"--name {run.Get(name)} is not among the monitors "
                            + $"({string.Join(", ", all.Select(monitor => monitor.Name))})."
                    );
                if (run.Get(fsid) is null && all.Length > 1)
                {
                    throw new OperatorException(
                        "give --fsid: all monitors of a cluster need the same one (uuidgen makes one)."
                    );
                }

                MonitorFolder.Format(folder, run.Get(fsid) ?? Guid.NewGuid(), self.Id, all, insecure);
                Console.Error.WriteLine(
                    $"mon.{self.Name} made in {folder}; start it with: storage mon run --data {folder}"
                );
                return Task.CompletedTask;
            }
        );
    }

    public static Verb Run() =>
        DaemonOptions
            .AddTo(
                new Verb("run", "Runs a monitor in the foreground.", "storage mon run --data /var/lib/storage/mon.a")
                {
                    DaemonOptions.BindOption,
                }
            )
            .Does(
                (run, _) =>
                {
                    string folder = DaemonOptions.Folder(run);
                    MonitorOptions options = MonitorStore.Read(folder);
                    DaemonSettings settings = DaemonOptions.Settings(run, options.Fsid);
                    AddressRules.Check(options.Self.Address, settings.Home.MayLeaveLoopback);
                    AddressRules.Check(options.Self.AdminAddress, settings.Home.MayLeaveLoopback);
                    options = options with
                    {
                        BindHost = DaemonOptions.Bind(run, options.Self.Address, settings.Home),
                        ToldAddresses = settings.Home.MonitorAddresses,
                    };
                    return DaemonHost.RunAsync($"mon.{options.Self.Name}", settings, context => new MonitorProcess(
                        context,
                        folder,
                        options,
                        settings.Logging,
                        DaemonOptions.FaultFolder(run),
                        Dashboard
                    ));
                }
            );

    /// <summary>The dashboard asks for confirmations in the words of the commands' help.</summary>
    public static RequestDelegate Dashboard(ClusterObserver view)
    {
        var root = new Lazy<Command>(StorageCommand.Build);
        return new DashboardSite(view, verb =>
            verb.Aggregate(root.Value, (group, word) => group.Subcommands.Single(one => one.Name == word)).Description!
        ).ServeAsync;
    }

    private static MonitorInfo ParseMonitor(string text, int index, bool insecureNetwork)
    {
        string[] parts = text.Split('=', ',');
        return parts.Length == 3
            ? new MonitorInfo(
                (ulong)index + 1,
                parts[0],
                AddressRules.ParseListen(parts[1], insecureNetwork),
                AddressRules.ParseListen(parts[2], insecureNetwork)
            )
            : throw new OperatorException(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"'{text}' is no monitor; write NAME=ADDRESS,ADMIN_ADDRESS."
                )
            );
    }
}
