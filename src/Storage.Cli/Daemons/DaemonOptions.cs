using System.CommandLine;
using Microsoft.Extensions.Logging;
using Storage.Cli.Commands;
using Storage.Cluster;

namespace Storage.Cli.Daemons;

/// <summary>Options that all daemons' verbs share.</summary>
internal static class DaemonOptions
{
    public static Option<LogLevel> LogLevelOption { get; } =
        new("--log-level")
        {
            Description = "The least severe level that is logged.",
            DefaultValueFactory = _ => LogLevel.Information,
        };

    public static Option<string> LogFormatOption { get; } = NewLogFormat();

    public static Option<string?> WebOption { get; } =
        new("--web-listen")
        {
            Description =
                "Where metrics, and a monitor's dashboard, are served; off for nowhere. Default: 5 above a "
                + "monitor's admin port, on a node 100 above the daemon's port, else a free one.",
            HelpName = "HOST:PORT",
        };

    public static Option<string?> ApiOption { get; } =
        new("--api-listen")
        {
            Description =
                "Where the API is served; off for nowhere. Default: on a node 98 above the gateway's port, else a "
                + "free one, which 'storage endpoints' names.",
            HelpName = "HOST:PORT",
        };

    public static Option<string?> ApiSocketOption { get; } =
        new("--api-socket")
        {
            Description =
                "The API's Unix socket; off for none. Its owner and group may do what the gateway may. Default: "
                + "api.sock in the data folder.",
            HelpName = "PATH",
        };

    public static Option<int?> LoopsOption { get; } =
        new("--loops")
        {
            Description =
                $"Event loops that the gateway may use, 1 to {Gateway.GatewayLoops.Most}; each starts when it is "
                + "needed. Default: one for each core, at most 16.",
            HelpName = "N",
        };

    public static Option<string?> StopTimeoutOption { get; } =
        new("--stop-timeout")
        {
            Description =
                "How long a stop in order (SIGTERM, SIGINT) may take before the process ends as it is; default 60s. "
                + "A second signal ends it at once.",
            HelpName = "TIME",
        };

    public static Option<bool> FaultInjectionOption { get; } =
        new("--fault-injection")
        {
            Description =
                "Take faults from 'storage fault' at the socket fault.sock in the data folder. For tests only; off "
                + "unless given.",
        };

    public static Option<bool> InsecureNetworkOption { get; } =
        new("--insecure-network")
        {
            Description =
                "Allow addresses other than loopback, though connections are neither encrypted nor authenticated: "
                + "for a network that only the cluster's machines can reach.",
        };

    public static Option<string?> BindOption { get; } =
        new("--bind")
        {
            Description = "IP address to listen on, in place of the one that others are told; 0.0.0.0 for all.",
            HelpName = "ADDRESS",
        };

    /// <summary>The daemon's data folder.</summary>
    /// <exception cref="OperatorException">None is given.</exception>
    public static string Folder(Invocation run) =>
        run.Data is { Length: > 0 } folder
            ? Path.GetFullPath(folder)
            : throw new OperatorException("name the daemon's data folder with --data DIR.");

    /// <summary>The folder of the socket at which the daemon takes faults; null, the default, if it takes
    /// none.</summary>
    public static string? FaultFolder(Invocation run) => run.Get(FaultInjectionOption) ? Folder(run) : null;

    /// <summary>The loops that a gateway may use.</summary>
    /// <exception cref="OperatorException">The number is out of range.</exception>
    public static int Loops(Invocation run) =>
        run.Get(LoopsOption) switch
        {
            null => DaemonSettings.DefaultLoops,
            int count and >= 1 and <= Gateway.GatewayLoops.Most => count,
            var count => throw new OperatorException(
                $"--loops {count}: 1 to {Gateway.GatewayLoops.Most} are possible."
            ),
        };

    public static bool InsecureNetwork(Invocation run) => run.Get(InsecureNetworkOption);

    /// <summary>The host to listen on in place of an address that others are told; null for none.</summary>
    /// <exception cref="OperatorException">It is no IP address, or not allowed.</exception>
    public static string? Bind(Invocation run, NodeAddress told, DaemonHome home)
    {
        if (run.Get(BindOption) is { } host)
        {
            AddressRules.Check(told with { Host = host }, home.MayLeaveLoopback);
        }

        return run.Get(BindOption) ?? home.Node?.Bind;
    }

    public static DaemonLogging Logging(Invocation run) =>
        new(run.Get(LogLevelOption), run.Get(LogFormatOption) == "json");

    public static DaemonSettings Settings(Invocation run, Guid fsid) =>
        new(
            Logging(run),
            StopLimit(run.Get(StopTimeoutOption)),
            new DaemonHome(run.Data is { Length: > 0 } ? Folder(run) : run.Cluster.Folder, fsid, InsecureNetwork(run))
            {
                WebListen = run.Get(WebOption),
                ApiListen = run.Get(ApiOption),
                ApiSocket = run.Get(ApiSocketOption),
            }
        );

    private static TimeSpan StopLimit(string? text)
    {
        TimeSpan limit = text is null
            ? DaemonSettings.DefaultStopLimit
            : Durations.Parse(text, least: TimeSpan.FromSeconds(1), warn: ServiceCalls.Warn);
        return limit <= DaemonSettings.LongestStopLimit
            ? limit
            : throw new OperatorException($"--stop-timeout {text}: at most 1d is possible.");
    }

    /// <summary>Adds the options to a daemon's run verb.</summary>
    public static Verb AddTo(Verb verb)
    {
        verb.IsDaemon = true;
        verb.Add(LogLevelOption);
        verb.Add(LogFormatOption);
        verb.Add(StopTimeoutOption);
        verb.Add(FaultInjectionOption);
        verb.Add(InsecureNetworkOption);
        verb.Add(WebOption);
        return verb;
    }

    /// <summary>Adds the options to a gateway's run verb.</summary>
    public static Verb AddToGateway(Verb verb)
    {
        verb.Add(LoopsOption);
        verb.Add(ApiOption);
        verb.Add(ApiSocketOption);
        return AddTo(verb);
    }

    private static Option<string> NewLogFormat()
    {
        var option = new Option<string>("--log-format")
        {
            Description = "How log lines look: text or json.",
            DefaultValueFactory = _ => "text",
        };
        option.AcceptOnlyFromAmong("text", "json");
        return option;
    }
}
