using System.CommandLine;
using System.Globalization;
using Grpc.Core;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cli.Daemons;
using Storage.Cli.Nodes;
using Storage.Cluster;
using Storage.Local;
using Storage.Nodes.Administration;
using Storage.Nodes.Processes;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;

namespace Storage.Cli.Local;

/// <summary>The local cluster's verbs: <c>cluster up|down</c>, <c>daemon ls|start|stop|kill</c>,
/// <c>endpoints</c>.</summary>
internal static class LocalCommands
{
    private const string RestartHelp =
        "Stops daemons in order and starts them again. An NBD gateway's clients keep their connections meanwhile.";

    public static Command Cluster() =>
        StorageCommand.Group(
            "cluster",
            "A whole cluster: on this machine, or on several.",
            NodeCommands.Create(),
            NodeCommands.Secure(),
            MaintenanceCommands.Shutdown(),
            MaintenanceCommands.Readdress(),
            Sites.StretchCommands.Build(),
            RecoveryCommands.Export(),
            RecoveryCommands.Import(),
            Up(),
            Down(),
            ClusterRunVerb.Build()
        );

    public static Verb Endpoints() =>
        new Verb(
            "endpoints",
            "Where clients connect, with the local cluster's S3 keys.",
            "storage endpoints",
            "storage endpoints --json | jq -r .s3"
        ).Does(
            async (run, cancellation) =>
            {
                ClusterEndpoints endpoints = GatewayEndpoints.AllOf(run.Cluster);
                endpoints.S3Region = await FindRegionAsync(run.Cluster, cancellation).ConfigureAwait(false);
                IEnumerable<string> lines =
                    from field in ClusterEndpoints.Descriptor.Fields.InDeclarationOrder()
                    where field.FieldNumber != ClusterEndpoints.CertificatesFieldNumber || endpoints.HasCertificates
                    select $"{field.Name, -18} {field.Accessor.GetValue(endpoints) ?? "-"}";
                run.Print(endpoints, string.Join('\n', lines));
            }
        );

    private static Verb Daemons() =>
        new Verb(
            "ls",
            "The daemons of this node or of a local cluster, with process ids.",
            "storage daemon ls",
            "storage daemon ls --json"
        ).Does(
            (run, _) =>
            {
                ListedDaemon[] daemons = new DaemonControl(run.Cluster).List();
                Table table = Terminal.Table("NAME", "ROLE", ">PID", "STATE", "ADDRESS", "DATA");
                foreach (ListedDaemon daemon in daemons)
                {
                    table.Row(
                        daemon.Name,
                        daemon.Role,
                        (object?)daemon.Pid ?? "-",
                        Terminal.Colored(daemon.Running ? "running" : "stopped", daemon.Running),
                        daemon.Address,
                        daemon.Data
                    );
                }

                run.Print(daemons, console => console.Write(table));
                return Task.CompletedTask;
            }
        );

    public static Command Daemon() =>
        StorageCommand.Group(
            "daemon",
            "Lists, starts and stops single daemons of a node or a local cluster.",
            [Daemons(), .. NativeCommand.IsRunning ? [] : Controls()]
        );

    private static Verb[] Controls() =>
        [
            Control(
                "start",
                "Starts daemons that do not run, and waits until they are ready.",
                (control, names, cancellation) => control.StartAsync(names, Console.Error.WriteLine, cancellation)
            ),
            Control("stop", "Stops daemons in order (SIGTERM).", (control, names, cancellation) =>
                control.StopAsync(names, cancellation)
            ),
            Control("restart", RestartHelp, (control, names, cancellation) =>
                control.RestartAsync(names, Console.Error.WriteLine, cancellation)
            ),
            Control("kill", "Ends daemons as a crash would (SIGKILL).", (control, names, cancellation) =>
                control.KillAsync(names, cancellation)
            ),
        ];

    private static Verb Control(
        string name,
        string description,
        Func<DaemonControl, string[], CancellationToken, Task> act
    )
    {
        var verb = new Verb(name, description, $"storage daemon {name} osd.1");
        var names = verb.Argument<string[]>("NAME", "Daemons, as in osd.1.", ArgumentArity.OneOrMore);
        return verb.Does(
            async (run, cancellation) =>
            {
                if (name != "start" && !run.Cluster.SingleProcess)
                {
                    await run.Outages.BeforeStopAsync(run.Get(names), cancellation);
                }

                await act(new DaemonControl(run.Cluster), run.Get(names), cancellation);
            }
        );
    }

    private static Verb Up()
    {
        var verb = new Verb(
            "up",
            "Starts a local cluster, making it first if the folder is new.",
            "storage cluster up --data /tmp/c1 --port-base 20000",
            "storage cluster up --data /tmp/c1 --redundancy 4+2",
            "storage cluster up --data /tmp/c1 --single-process"
        );
        var portBase = verb.Option<int?>("--port-base", $"First of the ports; default {PortLayout.DefaultPortBase}.");
        var monitors = verb.Option<int?>("--mons", "Monitors; default 3.");
        var osds = verb.Option<int?>("--osds", "OSDs; default 3, or one for each shard.");
        var classes = verb.Option<string?>(
            "--classes",
            "In place of --osds: so many OSDs of each device class, as in ssd:3,hdd:6; default all ssd.",
            "CLASS:N,…"
        );
        var redundancy = verb.Option<string?>(
            "--redundancy",
            "An erasure code for a new cluster's volumes and objects, as in 4+2; default 3 copies.",
            "K+M"
        );
        var size = verb.Option<string?>(
            "--osd-size",
            "Size of each OSD's block file; default 8 GiB, less on a small disk."
        );
        var gateways = verb.Option<int?>(
            "--gateways",
            "Block gateways, each a path to the targets of iSCSI and NVMe/TCP; default 1."
        );
        var announce = verb.Option<string?>(
            "--announce",
            "For each block gateway, the address that iSCSI and NVMe hosts are told, as behind a NAT.",
            "IP,…"
        );
        var noFaults = verb.Option<bool>(
            "--no-fault-injection",
            "A new cluster's daemons take no faults from 'storage fault'."
        );
        var single = verb.Option<bool>(
            "--single-process",
            "Run all daemons in one process from now on: the fastest way on a small machine."
        );
        return verb.Does(
            (run, cancellation) =>
            {
                string folder = ClusterFile.FindFolder(run.Data);
                var request = new LocalRequest(
                    folder,
                    run.Get(portBase),
                    run.Get(monitors),
                    run.Get(osds),
                    run.Get(size) is { } text ? Amount.ParseBytes(text, ServiceCalls.Warn) : null,
                    !run.Get(noFaults),
                    run.Get(single),
                    run.Get(redundancy) is { } code ? ParseCode(code) : null,
                    run.Get(classes) is { } counts ? ParseClasses(counts, run.Get(osds)) : null,
                    run.Get(gateways),
                    run.Get(announce)?.Split(',')
                );
                return new LocalCluster(request, new StartLog(Console.Out, !Console.IsOutputRedirected)).UpAsync(
                    cancellation
                );
            }
        );
    }

    /// <summary>Reads <c>--classes</c>.</summary>
    /// <returns>The class of each OSD, by its number.</returns>
    internal static List<string> ParseClasses(string text, int? osds)
    {
        var classes = new List<string>();
        foreach (string part in text.Split(','))
        {
            classes.AddRange(
                part.Split(':') is [{ Length: > 0 and <= 32 } name, var number]
                && name.All(char.IsAsciiLetterOrDigit)
                && byte.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out byte count)
                && count > 0
                    ? Enumerable.Repeat(name, count)
                    : throw new OperatorException(
                        $"--classes {text}: write each class with its number of OSDs, as in ssd:3,hdd:6."
                    )
            );
        }

        return osds is null || osds == classes.Count
            ? classes
            : throw new OperatorException($"--classes {text} makes {classes.Count} OSDs: leave --osds out.");
    }

    private static StripeLayout ParseCode(string text) =>
        StripeLayout.Parse(text) is { IsValid: true } layout
            ? layout
            : throw new OperatorException(
                $"--redundancy {text}: write K+M, with {StripeLayout.FewestDataShards} to "
                    + $"{StripeLayout.MostDataShards} data shards and 1 to {StripeLayout.MostParityShards} parity "
                    + "shards, as in 4+2. Leave the option out for three copies."
            );

    private static Verb Down() =>
        new Verb("down", "Stops a local cluster; its data stays.", "storage cluster down --data /tmp/c1").Does(
            async (run, cancellation) =>
            {
                // The folder is found first, so that this machine's node is never stopped unless it is named.
                string folder = ClusterFile.FindFolder(run.Data);

                // Scripts also stop clusters that are broken, and shall not wait for those to answer.
                if (
                    OutagePrompt.HasPerson()
                    && !run.IsConfirmed
                    && ClusterFile.TryRead(folder) is { } cluster
                    && new DaemonControl(cluster).List().Any(daemon => daemon.Running)
                )
                {
                    run.Cluster = cluster;
                    await run.Outages.AnnounceAsync(
                        await run.Outages.Check.OfShutdownAsync(cancellation),
                        cancellation
                    );
                }

                await LocalShutdown.RunAsync(folder, line => run.Out.WriteLine(line), cancellation);
            }
        );

    // People also ask for the addresses of a cluster that is down.
    private static async Task<string> FindRegionAsync(ClusterFile cluster, CancellationToken cancellation)
    {
        if (cluster.Monitors.Count == 0)
        {
            return cluster.S3Region;
        }

        try
        {
            using AdminClient admin = cluster.ConnectAdmin(new() { Timeout = TimeSpan.FromSeconds(3) });
            return await cluster.ReadS3RegionAsync(admin, cancellation).ConfigureAwait(false);
        }
        catch (Exception error) when (error is RpcException or OperatorException)
        {
            Console.Error.WriteLine(
                "The setting s3_region cannot be read, so the usual region is shown; 'storage status' tells why."
            );
            return cluster.S3Region;
        }
    }
}
