using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>gateway</c>: the NBD and S3 gateways that the monitors know.</summary>
internal static class GatewayCommands
{
    private const int MostNamed = 5;

    public static Command Build() =>
        StorageCommand.Group(
            "gateway",
            "The cluster's NBD and S3 gateways.",
            List(),
            Remove(),
            Keepalived(),
            Volumes.VhostCommands.Build()
        );

    /// <summary>One line of <c>status</c> for each kind of gateway.</summary>
    public static IEnumerable<string> StatusLines(GatewaySummary gateways)
    {
        foreach (string kind in GatewayRecord.Kinds)
        {
            GatewayInfo[] all = [.. gateways.Daemons.Where(gateway => gateway.Kind == kind)];
            yield return $"{kind + ":", -4} {all.Length} gateway{(all.Length == 1 ? "" : "s")}"
                + (all.Length == 0 ? "" : $": {all.Count(gateway => gateway.State == "up")} up")
                + Name(all, "down")
                + Name(all, "stopped");
        }

        static string Name(GatewayInfo[] all, string state)
        {
            string[] names = [.. all.Where(gateway => gateway.State == state).Select(gateway => gateway.Name)];
            string more = names.Length > MostNamed ? ", ..." : "";
            return names.Length == 0
                ? ""
                : $", {names.Length} {state} ({string.Join(", ", names.Take(MostNamed))}{more})";
        }
    }

    private static Verb List() =>
        new Verb(
            "ls",
            "Where the gateways are, whether they run, their builds and their portals.",
            "storage gateway ls"
        ).Does(
            async (run, cancellation) =>
            {
                GatewaySummary reply = await run.Admin.GatewayListAsync(
                    new GatewayListRequest(),
                    cancellationToken: cancellation
                );
                Table table = Terminal.Table("NAME", "STATE", "SINCE", "ADDRESS", "BUILD", "PORTAL", "ISCSI", "NVME");
                foreach (GatewayInfo gateway in reply.Daemons)
                {
                    table.Row(
                        gateway.Name,
                        Terminal.Colored(gateway.State, gateway.State != "down"),
                        gateway.SinceUnixMs == 0 ? "-" : Amount.LocalTime(gateway.SinceUnixMs),
                        gateway.Address.Length == 0 ? "-" : gateway.Address,
                        gateway.Build,
                        gateway.PortalId == 0 ? "-" : (object)gateway.PortalId,
                        gateway.Iscsi.Length == 0 ? "-" : gateway.Iscsi,
                        gateway.Nvme.Length == 0 ? "-" : gateway.Nvme
                    );
                }

                run.Print(reply, console => console.Write(table));
            }
        );

    private static Verb Keepalived()
    {
        var verb = new Verb(
            "keepalived",
            "Prints this node's configuration for keepalived, with which one address survives the loss of a node.",
            "storage gateway keepalived 10.0.0.100 > /etc/keepalived/keepalived.conf"
        );
        var address = verb.Argument<string>("ADDRESS", "The IP address that the nodes are to share.");
        var kinds = verb.Takes(
            new Option<string[]>("--for")
            {
                Description = "The gateway that clients reach there; default s3. Give it twice for both.",
                DefaultValueFactory = _ => ["s3"],
            }.AcceptOnlyFromAmong("s3", "nbd")
        );
        var router = verb.Option<int?>(
            "--router-id",
            "VRRP's number, 1 to 255, unique in the network; default the address's last byte."
        );
        return verb.Does(
            (run, _) =>
            {
                NodeFile node = NodeFile.TryRead(Nodes.NodeOptions.ClusterOf(run).Folder)
                    ?? throw new OperatorException("run this on each node that is to share the address.");
                var made = Storage.Nodes.SharedAddress.Describe(
                    node,
                    run.Get(address),
                    run.Get(kinds)!,
                    run.Get(router)
                );
                made.Advice.ToList().ForEach(ServiceCalls.Warn);
                run.Print(made, made.Text);
                return Task.CompletedTask;
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Forgets a gateway that is down or stopped. If it starts again, it is listed again.",
            "storage gateway rm nbd.host3:10809"
        );
        var name = verb.Argument<string>("NAME", "The gateway, as 'gateway ls' names it.");
        return verb.Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await run.Admin.GatewayRemoveAsync(
                    new GatewayRemoveRequest { Name = run.Get(name) },
                    cancellationToken: cancellation
                );
                run.Print(reply, ChangeText.Of(reply, $"gateway {run.Get(name)} is forgotten"));
            }
        );
    }
}
