using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Nodes.Administration;
using Storage.Nodes.Results;
using Storage.Observability;

namespace Storage.Cli.Monitoring;

/// <summary><c>monitoring</c> and <c>dashboard</c>.</summary>
internal static class MonitoringCommands
{
    public static Command Monitoring() => StorageCommand.Group("monitoring", "Prometheus and Grafana.", Export());

    public static Command Dashboard() =>
        StorageCommand.Group("dashboard", "The monitors' web pages; 'endpoints' tells where they are.", User());

    private static Verb Export()
    {
        var verb = new Verb(
            "export",
            "Writes Prometheus's configuration, alert rules, and three dashboards for Grafana.",
            "storage monitoring export monitoring"
        );
        var folder = verb.Argument<string>(
            "DIR",
            "Where the files go; those of an earlier export are replaced, unless they were changed."
        );
        var identity = verb.Option<string?>(
            "--identity",
            "Of a secure cluster: the folder of Prometheus's identity; default DIR/prometheus.",
            "DIR"
        );
        var force = verb.Option<bool>(
            "--force",
            "Replace other files of the same names too, and keep a copy of each as NAME.N.bak."
        );
        return verb.Does(
            (run, _) =>
            {
                string[] monitors = [.. DashboardAccess.AddressesOf(run.Cluster).Order()];
                string to = run.Get(folder);
                string? scraper =
                    run.Get(identity) is { } given ? Path.GetFullPath(given)
                    : run.Cluster.HasIdentity ? "prometheus"
                    : null;
                (string Name, string Text)[] files =
                [
                    (
                        "prometheus.yml",
                        PrometheusFiles.Configuration(monitors.Length > 0 ? monitors : ["MONITOR:PORT"], scraper)
                    ),
                    ("alerts.yml", PrometheusFiles.Rules()),
                    .. GrafanaBoards.All.Select(one => ("grafana/" + one.Name, one.Board + "\n")),
                ];
                foreach (string copy in new ExportFolder(to).Write(files, run.Get(force)))
                {
                    Console.Error.WriteLine($"the file that was replaced is kept as {copy}");
                }

                string before =
                    monitors.Length == 0 ? "  write the monitors' addresses (their --web-listen) into prometheus.yml\n"
                    : scraper is null || Directory.Exists(Path.Combine(to, scraper)) ? ""
                    : "  storage auth create prometheus --allow 'cluster r' --valid 365d --out "
                        + $"{Path.Combine(to, scraper)}\n";
                run.PrintStrings(
                    files.Select(file => Path.Combine(to, file.Name)),
                    $"{files.Length} files written. Next:\n{before}  prometheus --config.file "
                        + $"{Path.Combine(to, "prometheus.yml")}\n  in Grafana, import the files of "
                        + $"{Path.Combine(to, "grafana")}"
                );
                return Task.CompletedTask;
            }
        );
    }

    private static Verb User()
    {
        var verb = new Verb(
            "user",
            "Makes a user, or gives one a new password, and prints that once.",
            "storage dashboard user alice --role operator"
        );
        var name = verb.Argument<string>("NAME", "The user; to 'auth ls' and 'auth rm' it is user.NAME.");
        var role = verb.Option<string?>(
            "--role",
            "A viewer, the default for a new user, only looks. An operator also manages OSDs, volumes and buckets. "
                + "An admin also manages users, keys and settings."
        );
        role.AcceptOnlyFromAmong(DashboardRoles.Viewer, DashboardRoles.Operator, DashboardRoles.Admin);
        return verb.Does(
            async (run, cancellation) =>
            {
                DashboardPassword set = await DashboardAccess.SetAndKeepAsync(
                    run.Cluster,
                    run.Admin,
                    run.Get(name),
                    run.Get(role) ?? "",
                    cancellation
                );
                run.Print(set, $"user {set.User}, password {set.Password}");
            }
        );
    }
}
