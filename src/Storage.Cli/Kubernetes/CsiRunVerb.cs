using System.CommandLine;
using System.Net;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Daemons;
using Storage.Csi;
using Storage.Csi.Failover;

namespace Storage.Cli.Kubernetes;

/// <summary><c>storage csi run</c>.</summary>
internal static class CsiRunVerb
{
    private static readonly Option<string?> s_endpoint = new("--endpoint")
    {
        Description = "The Unix socket at which the driver serves. Default: $CSI_ENDPOINT.",
        HelpName = "unix://PATH",
    };

    private static readonly Option<string?> s_role = new Option<string?>("--role")
    {
        Description = "Serve only as the controller or only as a node. Default: both.",
    }.AcceptOnlyFromAmong("controller", "node");

    private static readonly Option<string?> s_nodeId = new("--node-id")
    {
        Description = "The name to which volumes are attached for this machine. Default: its host name.",
        HelpName = "NAME",
    };

    private static readonly Option<bool> s_externalMapper = new("--external-mapper")
    {
        Description = "Leave the servers of mapped volumes to 'storage mapper run' in another container.",
    };

    private static readonly Option<string> s_driverName = new("--driver-name")
    {
        Description = "The name by which storage classes choose the driver; each cluster needs its own.",
        HelpName = "NAME",
        DefaultValueFactory = _ => CsiOptions.DefaultDriverName,
    };

    private static readonly Option<string[]> s_topology = new("--topology")
    {
        Description = "A label of the nodes that can reach the cluster; may be repeated. Default: all nodes can.",
        HelpName = "KEY=VALUE",
    };

    private static readonly Option<string> s_pool = new("--pool")
    {
        Description = "The pool of storage classes that name none.",
        HelpName = "POOL",
        DefaultValueFactory = _ => VolumeName.DefaultPool,
    };

    private static readonly Option<string?> s_namespace = new("--namespace")
    {
        Description = "The namespace of storage classes that name none, in that pool.",
        HelpName = "NAME",
    };

    private static readonly Option<string?> s_metrics = new("--metrics-listen")
    {
        Description = "Where /metrics is served, by plain HTTP. Default: nowhere.",
        HelpName = "ADDRESS:PORT",
    };

    private static readonly Option<string?> s_failover = new("--failover-after")
    {
        Description =
            "Fence a node that Kubernetes has lost for so long, 15s to 1h, and move its pods. Default: never.",
        HelpName = "TIME",
    };

    private static readonly Option<string?> s_api = new("--kubernetes-api")
    {
        Description = "The API server, for --failover-after. Default: the one of the driver's pod.",
        HelpName = "https://HOST:PORT",
    };

    private static readonly Option<string?> s_credentials = new("--kubernetes-credentials")
    {
        Description = "A folder with the files token and ca.crt for it. Default: that of the pod's service account.",
        HelpName = "DIR",
    };

    public static Verb Build()
    {
        var verb = new Verb(
            "run",
            "Run the CSI driver until it is told to stop.",
            "storage csi run --endpoint unix:///run/storage-csi/csi.sock"
        )
        {
            s_endpoint,
            s_role,
            s_nodeId,
            s_externalMapper,
            s_driverName,
            s_topology,
            s_pool,
            s_namespace,
            s_metrics,
            s_failover,
            s_api,
            s_credentials,
            DaemonOptions.LogLevelOption,
            DaemonOptions.LogFormatOption,
        };
        verb.IsDaemon = true;
        return verb.Does((run, _) => CsiDriver.RunAsync(OptionsOf(run), DaemonOptions.Logging(run)));
    }

    private static CsiOptions OptionsOf(Invocation run) =>
        new()
        {
            SocketPath = CsiOptions.ParseEndpoint(
                run.Get(s_endpoint) ?? Environment.GetEnvironmentVariable("CSI_ENDPOINT")
            ),
            ClusterFolder = run.Cluster.Folder,
            IsController = run.Get(s_role) != "node",
            IsNode = run.Get(s_role) != "controller",
            NodeName = run.Get(s_nodeId) ?? Dns.GetHostName(),
            UsesExternalMapper = run.Get(s_externalMapper),
            DriverName = run.Get(s_driverName)!,
            Topology = CsiOptions.ParseTopology(run.Get(s_topology) ?? []),
            Pool = run.Get(s_pool)!,
            Namespace = run.Get(s_namespace) is { Length: > 0 } inside ? inside : null,
            MetricsListen = run.Get(s_metrics) is { } address ? ParseAddress(address) : null,
            Failover = FailoverOptions.Parse(
                run.Get(s_failover),
                run.Get(s_api),
                run.Get(s_credentials),
                ServiceCalls.Warn
            ),
        };

    private static IPEndPoint ParseAddress(string text) =>
        IPEndPoint.TryParse(text, out IPEndPoint? address) && address.Port > 0
            ? address
            : throw new OperatorException($"--metrics-listen {text}: write ADDRESS:PORT, for example 0.0.0.0:9810.");
}
