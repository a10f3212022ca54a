using System.CommandLine;
using System.Text.Json.Nodes;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Nodes;
using Storage.Nodes.Administration;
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
            Finish("upgrade", "finish")
        );

    public static Verb Finish(string group, string name) =>
        new Verb(
            name,
            "Lets daemons write the formats of the new release, once all run it. Older ones cannot come back then.",
            $"storage {group} {name}"
        ).Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await run.Admin.FinishUpgradeAsync(
                    new FinishUpgradeRequest(),
                    cancellationToken: cancellation
                );
                run.Print(reply, $"{reply.Message} (epoch {reply.Epoch})");
            }
        );

    private static Verb Next()
    {
        var patience = new Option<string>("--patience")
        {
            Description = "How long to wait for a cluster that gets no better.",
            HelpName = "TIME",
            DefaultValueFactory = _ => "2m",
        };
        return new Verb(
            "next",
            "Restarts this node's daemons with the installed program, one at a time, while the cluster is "
                + "clean and no less healthy than before.",
            "storage upgrade next"
        )
        {
            patience,
        }.Does(
            async (run, cancellation) =>
            {
                if (
                    (
                        await new NodeUpgrade(
                            run.Cluster,
                            run.Admin,
                            Durations.Parse(run.Get(patience)!),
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
        ConnectedDaemons all = await ConnectedDaemons.AskAsync(run.Cluster, onlyTls: false, cancellation);
        SessionInfo[] daemons =
        [
            .. DaemonsOf(all)
                .OrderBy(daemon => daemon.Host, StringComparer.Ordinal)
                .ThenBy(daemon => daemon.Name, StringComparer.Ordinal),
        ];
        int level = (int?)
            JsonNode.Parse(
                (await run.Admin.MapGetAsync(new MapGetRequest { Json = true }, cancellationToken: cancellation)).Json
            )!["format_level"]
            ?? FormatLevel.First;

        // Monitors first: old ones do not tell who is connected to them.
        string? next = daemons
            .Where(daemon => daemon.Build != ProgramBuild.Own)
            .OrderBy(daemon => !daemon.Name.StartsWith("mon.", StringComparison.Ordinal))
            .FirstOrDefault()
            ?.Host;
        string advice =
            next is not null ? $"next: install {ProgramBuild.Own} on {next}, and run 'storage upgrade next' there"
            : level < FormatLevel.Newest
                ? $"next: 'storage upgrade finish'; until then formats stay at level {level}, and the old "
                    + "release can come back"
            : $"all daemons run {ProgramBuild.Own}, with its formats (level {level})";
        Table table = Terminal.Table("NODE", "DAEMON", "BUILD");
        var rows = new JsonArray();
        foreach (SessionInfo daemon in daemons)
        {
            table.Row(
                daemon.Host,
                daemon.Name,
                daemon.Build.Length > 0 ? daemon.Build : "not told: before 1.2, or behind such a monitor"
            );
            rows.Add(
                new JsonObject
                {
                    ["node"] = daemon.Host,
                    ["name"] = daemon.Name,
                    ["build"] = daemon.Build,
                }
            );
        }

        run.Print(
            new JsonObject
            {
                ["build"] = ProgramBuild.Own,
                ["format_level"] = level,
                ["next_node"] = next,
                ["daemons"] = rows,
            },
            table
        );
        StatusReply status = await run.Admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation);
        IEnumerable<string> absent =
            from gateway in status.Gateways?.Daemons ?? []
            where gateway.State == "down"
            select $"gateway {gateway.Name} is down; it ran {gateway.Build}, and the upgrade does not wait for it";
        NodeOptions.Report(string.Join('\n', [.. all.Silent, .. absent, advice]));
    }

    private static IEnumerable<SessionInfo> DaemonsOf(ConnectedDaemons all)
    {
        // A client of an old release may be a gateway.
        SessionInfo[] told =
        [
            .. all
                .Sessions.Where(session =>
                    session.Build.Length > 0
                    || (
                        session.Level < FormatLevel.Identities
                        && session.Name.StartsWith("client.", StringComparison.Ordinal)
                    )
                )
                .DistinctBy(session => (session.Host, session.Name, session.Build)),
        ];
        IEnumerable<SessionInfo> inMap =
        [
            .. all.Monitors.Select(monitor => new SessionInfo
            {
                Name = "mon." + monitor.Name,
                Host = AddressRules.Parse(monitor.Address).Host,
            }),
            .. all
                .Osds.Where(osd => osd.Up)
                .Select(osd => new SessionInfo { Name = $"osd.{osd.Id}", Host = AddressRules.Parse(osd.Address).Host }),
        ];
        return told.Concat(inMap.ExceptBy(told.Select(daemon => daemon.Name), daemon => daemon.Name));
    }
}
