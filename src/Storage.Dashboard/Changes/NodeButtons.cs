using Storage.Cluster;
using Storage.Coding;
using Storage.Nodes.Maintenance;
using Storage.Rpc.Admin;

namespace Storage.Dashboard;

/// <summary>The buttons that take a node out of service.</summary>
internal static class NodeButtons
{
    public static IReadOnlyList<Button> All { get; } =
    [
        ClusterButtons.Of(
            "node maintenance enter",
            Privilege.Cluster,
            "!{host} --lower-min-size? --let-clients-wait? --disconnect-guests?",
            EnterAsync
        ) with
        {
            Warning = "The node's daemons stop, and you can switch it off. Its data is not copied elsewhere meanwhile.",
            Stakes = FindStakesAsync,
        },
        ClusterButtons.Of("node maintenance exit", Privilege.Cluster, "{host} --now?", ExitAsync),
        ClusterButtons.Of("node rm --cancel", Privilege.Admin, "{host}", async (admin, run) =>
            (await admin.NodeDrainAsync(new() { Name = run.Subject, Cancel = true })).Message
        ),
        ClusterButtons.Of("node rm", Privilege.Admin, "!{host} --disconnect-guests?", async (admin, run) =>
        {
            RefuseOwnHost(run);
            await new NodeRemoval(run.Cluster, admin, run.Print, run.View.Ending).RunAsync(run.Subject, GuestsOf(run));
            return $"{run.Subject} has left the cluster; its disks are not erased";
        }) with
        {
            Warning = "The node's data is copied to the other nodes. Then its daemons stop and leave the cluster.",
            Stakes = FindStakesAsync,
        },
    ];

    private static bool IsOwnHost(ChangeRun run) =>
        HostDaemons.Of(run.View.Map, run.Subject).Names.Contains(run.View.Context.Name);

    // This monitor would stop itself halfway.
    private static void RefuseOwnHost(ChangeRun run)
    {
        if (IsOwnHost(run))
        {
            throw new OperatorException(
                $"this dashboard runs on {run.Subject}. Use that of another monitor, or the command."
            );
        }
    }

    // What a rehearsal does not know: the guests, and the form's options.
    private static async Task<IEnumerable<string>> FindStakesAsync(ChangeRun run)
    {
        List<string> lines = [await DescribeGuestsAsync(run)];
        if (run.Change.Has("lower-min-size"))
        {
            lines.Add(
                "The forecast does not count your choice: erasure-coded pools whose writes would wait for a spare "
                    + "shard go on without one."
            );
        }

        if (IsOwnHost(run))
        {
            lines.Add($"This dashboard runs on {run.Subject}, so it will refuse. Use that of another monitor.");
        }

        return lines;
    }

    private static async Task<string> DescribeGuestsAsync(ChangeRun run)
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(10));
        ClusterMap map = run.View.Map;
        try
        {
            var gateways = HostDaemons.Of(map, run.Subject).Gateways;
            return await run.Outages.NameGuestsWithoutOtherPathAsync(map, gateways, patience.Token) is { } guests
                ? $"These guests have no path but through {run.Subject}: {guests}."
                : $"No guest depends on the gateways of {run.Subject}.";
        }
        catch (OperationCanceledException)
        {
            return "The pools do not tell in time which guests depend on the node.";
        }
    }

    private static GuestCheck GuestsOf(ChangeRun run) => new(run.Outages, run.Change.Has("disconnect-guests"));

    private static async Task<string> EnterAsync(AdminClient admin, ChangeRun run)
    {
        RefuseOwnHost(run);
        var request = new MaintenanceEnterRequest
        {
            Name = run.Subject,
            LowerMinSize = run.Change.Has("lower-min-size"),
            LetClientsWait = run.Change.Has("let-clients-wait"),
        };
        var maintenance = new NodeMaintenance(run.Cluster, admin, run.Print, run.View.Ending);
        return $"{(await maintenance.EnterAsync(request, GuestsOf(run))).Message}. It can be switched off.";
    }

    // A monitor may not start the daemons of its own node.
    private static async Task<string> ExitAsync(AdminClient admin, ChangeRun run)
    {
        var request = new MaintenanceExitRequest { Name = run.Subject, Now = run.Change.Has("now") };
        var maintenance = new NodeMaintenance(run.Cluster, admin, run.Print, run.View.Ending);
        return (await (IsOwnHost(run) ? maintenance.EndAsync(request) : maintenance.ExitAsync(request))).Message;
    }
}
