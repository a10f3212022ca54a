using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Nodes;
using Storage.Nodes.Administration;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;

namespace Storage.Cli.Nodes;

/// <summary><c>upgrade</c>: from one build to another while clients go on.</summary>
internal static class UpgradeCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "upgrade",
            "From one release to the next, node by node, while clients go on.",
            new Verb("status", "Which build each daemon runs, and what comes next.", "storage upgrade status").Does(
                PrintStatusAsync
            ),
            Next(),
            Finish()
        );

    private static Verb Finish() =>
        new Verb(
            "finish",
            "Lets daemons write the formats of the new release, once all run it. Older ones cannot come back then.",
            "storage upgrade finish"
        ).Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await run.CallAsync(
                    (services, _) => UpgradeFinishing.FinishAsync(run.Admin, services.Context.Client, cancellation),
                    cancellation
                );
                run.Print(reply, $"{reply.Message} (epoch {reply.Epoch})");
                StatusReply cluster = await run.Admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation);
                var left = new UpgradeStatus { FormatLevel = FormatLevel.Newest };
                UpgradeSurvey.AddSteps(left, cluster.Upgrade ?? new UpgradeSteps());
                if (left.StepsLeft.Count > 0)
                {
                    NodeOptions.Report(AdviceFor(left));
                }
            }
        );

    private static Verb Next()
    {
        var verb = new Verb(
            "next",
            "Restarts this node's daemons with the installed program, one at a time, while the cluster is "
                + "clean and no less healthy than before.",
            "storage upgrade next"
        );
        var patience = verb.Option<string>(
            "--patience",
            "How long to wait for a cluster that gets no better.",
            "TIME",
            byDefault: _ => "2m"
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                if (
                    (
                        await new NodeUpgrade(
                            run.Cluster,
                            run.Admin,
                            Durations.Parse(run.Get(patience)!, warn: ServiceCalls.Warn),
                            NodeOptions.Report,
                            cancellation
                        ).RunAsync()
                    ).Length == 0
                )
                {
                    NodeOptions.Report(
                        $"{run.Cluster.Folder} lists no daemon that runs another build than {ProgramBuild.Own}"
                    );
                }

                await PrintStatusAsync(run, cancellation);
            }
        );
    }

    private static async Task PrintStatusAsync(Invocation run, CancellationToken cancellation)
    {
        (UpgradeStatus status, IReadOnlyList<string> absent) = await UpgradeSurvey.TakeAsync(
            run.Cluster,
            run.Admin,
            cancellation
        );
        Table table = Terminal.Table("NODE", "DAEMON", "BUILD");
        foreach (DaemonBuild daemon in status.Daemons)
        {
            table.Row(
                daemon.Node,
                daemon.Name,
                daemon.Build.Length > 0 ? daemon.Build : "not told: before 1.2, or behind such a monitor"
            );
        }

        run.Print(status, console => console.Write(table));
        NodeOptions.Report(string.Join('\n', [.. absent, AdviceFor(status)]));
    }

    internal static string AdviceFor(UpgradeStatus status) =>
        status.StepsLeft.Count > 0
            ? "next: " + string.Join("\nthen: ", status.StepsLeft)
            : $"all daemons run {status.Build}, with its formats (level {status.FormatLevel})";
}
