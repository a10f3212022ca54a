using System.CommandLine;
using Storage.Cli.Admin;
using Storage.Cli.Commands;
using Storage.Nodes.Maintenance;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;
using Storage.Services;
using static Storage.Cli.Nodes.NodeOptions;

namespace Storage.Cli.Nodes;

/// <summary>The commands that take a node, or the whole cluster, out of service.</summary>
internal static class MaintenanceCommands
{
    private static readonly Argument<string> s_host = new("HOST") { Description = "The node, as 'node ls' names it." };
    private static readonly Option<bool> s_guests = new(GuestCheck.Waiver)
    {
        Description = "Also if guests lose their last path: they reconnect to a shared address, or wait.",
    };

    public static Command Maintenance() =>
        StorageCommand.Group("maintenance", "Takes a node out of service for a while.", Enter(), Exit());

    public static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Moves a node's data to the others, stops its daemons, and takes it out of the cluster. It may be dead.",
            "storage node rm host3",
            "storage node rm host3 --cancel"
        );
        verb.Add(s_host);
        verb.Add(s_guests);
        var cancel = verb.Option<bool>(
            "--cancel",
            "Keep a node whose removal has begun: its OSDs get their weights and their data back."
        );
        return verb.Does(
            (run, cancellation) => run.Get(cancel) ? CancelAsync(run, cancellation) : RemoveAsync(run, cancellation)
        );
    }

    public static Verb Shutdown() =>
        new Verb(
            "shutdown",
            "Stops all daemons of all nodes in order. The next boot starts them again.",
            "storage cluster shutdown"
        )
        {
            s_guests,
        }.Does(
            async (run, cancellation) =>
            {
                string[] unreached = await ClusterShutdown.RunAsync(
                    run.Cluster,
                    run.Admin,
                    GuestsOf(run),
                    async () =>
                        await run.Outages.AnnounceAsync(
                            "all daemons of all nodes would stop, so no volume, share or bucket is served until they "
                                + "start again",
                            run.Get(s_guests)
                                ? await run.Outages.Check.OfShutdownAsync(cancellation)
                                : await run.Outages.Check.OfRestartAsync(_ => true, cancellation),
                            cancellation
                        ),
                    Report,
                    cancellation
                );
                run.Print(
                    new StoppedCluster { Unreached = { unreached } },
                    "the cluster has stopped, and its machines can be switched off. A boot, or 'storage node start' "
                        + "on each node, brings it back"
                        + (
                            unreached.Length > 0
                                ? $". These could not be reached, and may still run: {string.Join(", ", unreached)}"
                                : ""
                        )
                );
            }
        );

    public static Verb Readdress()
    {
        var verb = new Verb(
            "readdress",
            "Gives a stopped cluster new addresses. Run the same line on every node, and in every client's folder.",
            "storage cluster readdress host1=10.2.0.11 host2=10.2.0.12 host3=10.2.0.13"
        );
        var addresses = verb.Argument<string[]>(
            "NODE=ADDRESS",
            "The new IP address of each node that has moved.",
            ArgumentArity.OneOrMore
        );
        verb.Add(Bind);
        return verb.Does(
            async (run, cancellation) =>
            {
                bool isComplete = await new Readdressing(run.Cluster, Report, cancellation).RunAsync(
                    Readdressing.Parse(run.Get(addresses)),
                    run.Get(Bind)
                );
                run.Print(
                    new ReaddressedMachine { Complete = isComplete },
                    isComplete
                        ? "this machine has the new addresses"
                        : "this node has the new addresses, and waits for the others: run the same line there"
                );
            }
        );
    }

    private static GuestCheck GuestsOf(Invocation run) => new(run.Outages.Check, run.Get(s_guests));

    private static async Task RemoveAsync(Invocation run, CancellationToken cancellation)
    {
        string host = run.Get(s_host);
        await MovePreview.ShowAsync(run, $"drain host {host}", cancellation);

        // One question covers all steps, so their requests do not pass the prompt.
        using AdminClient admin = run.Cluster.ConnectAdmin();
        var removal = new NodeRemoval(run.Cluster, admin, Report, cancellation);
        string plan = await removal.PlanAsync(host, GuestsOf(run));
        List<string> dependents = await run.CallAsync(
            (services, caller) =>
                services.Dependents.ListLeftByIdentityAsync(Cluster.Entity.NodePrefix + host, caller, cancellation),
            cancellation
        );
        dependents.ForEach(ServiceCalls.Warn);
        await run.Outages.AnnounceAsync(
            plan,
            await run.Outages.OfHostAsync(host, onlyGateways: true, cancellation),
            cancellation
        );
        await removal.RunAsync(host, GuestsOf(run));
        run.Print(
            new RemovedNode { Node = host },
            $"{host} has left the cluster. Its disks are not erased. To use the machine again, run 'storage "
                + $"node stop' there, and empty {NodeFile.DefaultFolder}"
        );
    }

    private static async Task CancelAsync(Invocation run, CancellationToken cancellation)
    {
        var request = new NodeDrainRequest { Name = run.Get(s_host), Cancel = true };
        ChangeReply reply = await run.Admin.NodeDrainAsync(request, cancellationToken: cancellation);
        run.Print(reply, reply.Message);
    }

    private static Verb Enter()
    {
        var verb = new Verb(
            "enter",
            "Checks that clients can do without a node, holds back healing for it, and stops its daemons.",
            "storage node maintenance enter host3"
        );
        verb.Add(s_host);
        var lower = verb.Option<bool>(
            "--lower-min-size",
            "Let erasure-coded pools take writes without a spare shard until the maintenance ends."
        );
        var wait = verb.Option<bool>(
            "--let-clients-wait",
            "Also if reads or writes wait until the node is back, or the monitors lose their quorum."
        );
        verb.Add(s_guests);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new MaintenanceEnterRequest
                {
                    Name = run.Get(s_host),
                    LowerMinSize = run.Get(lower),
                    LetClientsWait = run.Get(wait),
                };

                await run.Outages.BeforeRestartAsync(request.Name, cancellation);

                // Without these options, whatever would stop clients is refused.
                if (request.LetClientsWait || run.Get(s_guests))
                {
                    Outage outage = await run.Outages.OfHostAsync(request.Name, !request.LetClientsWait, cancellation);
                    await run.Outages.AnnounceAsync(outage, cancellation);
                }

                ChangeReply reply = await new NodeMaintenance(run.Cluster, run.Admin, Report, cancellation).EnterAsync(
                    request,
                    GuestsOf(run)
                );
                run.Print(reply, $"{reply.Message}. Its daemons have stopped, and it can be switched off");
            }
        );
    }

    private static Verb Exit()
    {
        var verb = new Verb(
            "exit",
            "Waits until a node has caught up, and ends its maintenance. On that node it starts the daemons first.",
            "storage node maintenance exit host3"
        );
        verb.Add(s_host);
        var now = verb.Option<bool>(
            "--now",
            "Do not wait for the node. Its OSDs that are down are then marked out as usual."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await new NodeMaintenance(run.Cluster, run.Admin, Report, cancellation).ExitAsync(
                    new MaintenanceExitRequest { Name = run.Get(s_host), Now = run.Get(now) }
                );
                run.Print(reply, reply.Message);
            }
        );
    }
}
