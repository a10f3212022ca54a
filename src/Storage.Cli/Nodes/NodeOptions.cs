using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cli.Daemons;
using Storage.Nodes;

namespace Storage.Cli.Nodes;

/// <summary>Options of the commands that make a machine a node.</summary>
internal static class NodeOptions
{
    private static readonly Option<string?> s_address = new("--address")
    {
        Description =
            "IP address or DNS name under which other nodes reach this one; for 'join' default its address on "
            + "the way to the monitors.",
    };
    private static readonly Option<int?> s_portBase = new("--port-base")
    {
        Description = "First of its 100 ports, 1024 to 65000; default 10800.",
    };
    private static readonly Option<string[]> s_names = new("--alias")
    {
        Description = "One more DNS name or address under which clients reach its gateways.",
    };
    private static readonly Option<string[]> s_location = new("--location")
    {
        Description = "A CRUSH bucket above it, as in rack=r1.",
        HelpName = "TYPE=NAME",
    };

    public static Option<string?> Bind { get; } =
        new("--bind")
        {
            Description = "IP address to listen on where that is another one, as behind NAT; 0.0.0.0 for all.",
        };

    public static Option<string?> Name { get; } =
        new("--name") { Description = "The node's name; default the machine's." };

    public static Option<string?> RecoveryFile { get; } =
        new("--recovery-file")
        {
            Description = "Where to write the copy of the authority's key; default a new file in the working folder.",
            HelpName = "FILE",
        };

    public static Option<string?> Mode { get; } =
        new Option<string?>("--network-mode")
        {
            Description = "secure (default): encrypted; signed: authenticated and safe from changes, but readable.",
        }.AcceptOnlyFromAmong("secure", "signed");

    public static Verb AddTo(Verb verb)
    {
        Array.ForEach<Option>(
            [s_address, Bind, Name, s_location, s_names, s_portBase, DaemonOptions.FaultInjectionOption],
            verb.Add
        );
        return verb;
    }

    public static NodeRequest Read(Invocation run) =>
        new(
            Path.TrimEndingDirectorySeparator(NodeFile.FindFolder(run.Data)),
            run.Get(s_address),
            run.Get(Bind),
            run.Get(Name),
            run.Get(s_portBase),
            run.Get(s_names) ?? [],
            run.Get(s_location) ?? [],
            run.Get(DaemonOptions.FaultInjectionOption)
        );

    /// <summary>The cluster of which this machine is a node.</summary>
    public static ClusterFile ClusterOf(Invocation run) => ClusterFile.Find(run.Data, isForNode: true);

    /// <summary>Tells a step; standard output is for the result.</summary>
    public static void Report(string step) => Console.Error.WriteLine(step);
}
