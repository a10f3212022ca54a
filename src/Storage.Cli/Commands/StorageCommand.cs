using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using Storage.Cli.Admin;
using Storage.Cli.Buckets;
using Storage.Cli.Daemons;
using Storage.Cli.Faults;
using Storage.Cli.Local;
using Storage.Cli.Monitoring;
using Storage.Cli.Nodes;
using Storage.Cli.Offline;
using Storage.Cli.Sites;
using Storage.Cli.Volumes;

namespace Storage.Cli.Commands;

/// <summary>The whole command line.</summary>
internal static class StorageCommand
{
    // In the order of the help.
    private static readonly (string Name, Func<Command> Build)[] s_commands =
    [
        ("status", StatusCommands.Status),
        ("health", StatusCommands.Health),
        ("log", StatusCommands.Log),
        ("audit", AuditCommands.Build),
        ("notify", NotifyCommands.Build),
        ("rehearse", RehearseCommand.Build),
        ("df", SpaceCommands.Build),
        ("target", Targets.TargetCommands.Build),
        ("job", Jobs.JobCommands.Build),
        ("schedule", Jobs.ScheduleCommands.Build),
        ("mirror", MirrorCommands.Build),
        ("prove", ProveCommands.Build),
        ("lost", LossCommands.Build),
        ("ops", OperationCommands.Build),
        ("usage", UsageCommand.Build),
        ("monitoring", MonitoringCommands.Monitoring),
        ("dashboard", MonitoringCommands.Dashboard),
        ("mon", MonitorCommands.Build),
        ("osd", OsdCommands.Build),
        ("gateway", GatewayCommands.Build),
        ("pool", PoolCommands.Build),
        ("pg", PgCommands.Build),
        ("crush", CrushCommands.Build),
        ("balancer", BalancerCommands.Build),
        ("config", ConfigCommands.Build),
        ("object", ObjectCommands.Build),
        ("volume", VolumeCommands.Build),
        ("mapper", VolumeMapCommands.MapperGroup),
        ("csi", Kubernetes.CsiCommands.Build),
        ("nbd", NbdVerbs.Build),
        ("s3", S3Commands.Build),
        ("incident", IncidentCommands.Build),
        ("simulate", SimulateCommand.Build),
        ("store", StoreCommands.Build),
        ("endpoints", LocalCommands.Endpoints),
        ("daemons", LocalCommands.Daemons),
        ("daemon", LocalCommands.Daemon),
        ("cluster", LocalCommands.Cluster),
        ("join", NodeCommands.Join),
        ("node", NodeCommands.Node),
        ("token", TokenCommands.Build),
        ("auth", AuthCommands.Build),
        ("authority", AuthorityCommands.Build),
        ("disk", DiskCommands.Build),
        ("upgrade", UpgradeCommands.Build),
        ("man-page", ManualPage.Build),
        ("fault", FaultCommands.Build),
    ];

    public static async Task<int> RunAsync(string[] arguments, StartupProfile? profile)
    {
        // crushtool's options belong to crushtool's parser, and offline work needs no cluster.
        if (CrushOffline.Matches(arguments))
        {
            return CrushOffline.Run(arguments);
        }

        // A mounted disk waits for this server, so it starts without building the other commands.
        if (arguments is ["mapper", "serve", ['/', ..] folder])
        {
            return await MappedVolumes.Servers.MapServer.RunAsync(folder).ConfigureAwait(false);
        }

        ParseResult parsed = Parse(RbdWords.Translate(arguments));
        if (UsageErrors.Report(parsed))
        {
            return Verb.Failure;
        }

        var configuration = new InvocationConfiguration { EnableDefaultExceptionHandler = true };
        if (parsed.CommandResult.Command is Verb { IsDaemon: true })
        {
            configuration.ProcessTerminationTimeout = null; // else it would be cut off 2 s after a signal
        }

        int result = await parsed.InvokeAsync(configuration).ConfigureAwait(false);

        // A failure or a help text has taken another path than the next command will.
        if (
            result == 0
            && parsed is { Action: AsynchronousCommandLineAction, CommandResult.Command: Verb { IsDaemon: false } }
        )
        {
            profile?.Keep();
        }

        return result;
    }

    /// <summary>Parses a command line. It builds only the commands that the line names, since building all takes as
    /// long as the runtime's start. The list of commands and advice about mistakes need them all.</summary>
    public static ParseResult Parse(IReadOnlyList<string> words)
    {
        var configuration = new ParserConfiguration { ResponseFileTokenReplacer = null }; // a name may begin with @
        ParseResult parsed = Build(words.Contains).Parse(words, configuration);
        return parsed.CommandResult.Command is Verb && (parsed.Errors.Count == 0 || parsed.Action is HelpWithExamples)
            ? parsed
            : Build().Parse(words, configuration);
    }

    /// <summary>Builds all commands.</summary>
    public static RootCommand Build() => Build(_ => true);

    /// <summary>A command that only holds others.</summary>
    public static Command Group(string name, string description, params Command[] commands)
    {
        var group = new Command(name, description);
        foreach (Command command in commands)
        {
            group.Add(command);
        }

        return group;
    }

    private static RootCommand Build(Func<string, bool> isWanted)
    {
        var root = new RootCommand(
            "Storage: a software-defined storage cluster. Daemons, volumes, buckets and everything an operator does."
        )
        {
            CommonOptions.Data,
            CommonOptions.Json,
        };
        foreach ((string name, Func<Command> build) in s_commands)
        {
            if (isWanted(name))
            {
                root.Add(build());
            }
        }

        foreach (Option option in root.Options)
        {
            if (option is HelpOption { Action: HelpAction help })
            {
                option.Action = new HelpWithExamples(help);
            }
        }

        return root;
    }

    private sealed class HelpWithExamples(HelpAction help) : SynchronousCommandLineAction
    {
        public override int Invoke(ParseResult parseResult)
        {
            int result = help.Invoke(parseResult);
            if (parseResult.CommandResult.Command is Verb { Examples.Count: > 0 } verb)
            {
                TextWriter output = parseResult.InvocationConfiguration.Output;
                output.WriteLine(verb.Examples.Count == 1 ? "Example:" : "Examples:");
                foreach (string example in verb.Examples)
                {
                    output.WriteLine($"  {example}");
                }

                output.WriteLine();
            }

            return result;
        }
    }
}
