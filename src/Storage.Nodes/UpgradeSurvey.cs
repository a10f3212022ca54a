using System.Text.Json.Nodes;
using Storage.Cluster;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;

namespace Storage.Nodes;

/// <summary>Finds out which build each daemon runs, and which node is to be upgraded next.</summary>
public static class UpgradeSurvey
{
    /// <summary>Asks all monitors for their sessions.</summary>
    /// <returns>The status, and a line for each daemon whose build it cannot tell.</returns>
    public static async Task<(UpgradeStatus Status, IReadOnlyList<string> Absent)> TakeAsync(
        ClusterFile cluster,
        AdminClient admin,
        CancellationToken cancellation
    )
    {
        ConnectedDaemons all = await ConnectedDaemons.AskAsync(cluster, onlyTls: false, cancellation);
        SessionInfo[] daemons =
        [
            .. DaemonsOf(all)
                .OrderBy(daemon => daemon.Host, StringComparer.Ordinal)
                .ThenBy(daemon => daemon.Name, StringComparer.Ordinal),
        ];
        int level = (int?)
            JsonNode.Parse(
                (await admin.MapGetAsync(new MapGetRequest { Json = true }, cancellationToken: cancellation)).Json
            )!["format_level"]
            ?? FormatLevel.First;

        // Monitors first: old ones do not tell who is connected to them.
        string? next = daemons
            .Where(daemon => daemon.Build != ProgramBuild.Own)
            .OrderBy(daemon => !daemon.Name.StartsWith("mon.", StringComparison.Ordinal))
            .FirstOrDefault()
            ?.Host;
        var status = new UpgradeStatus
        {
            Build = ProgramBuild.Own,
            FormatLevel = level,
            NextNode = next,
            Daemons =
            {
                daemons.Select(daemon => new DaemonBuild
                {
                    Node = daemon.Host,
                    Name = daemon.Name,
                    Build = daemon.Build,
                }),
            },
        };
        StatusReply summary = await admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation);
        AddSteps(status, summary.Upgrade ?? new UpgradeSteps());
        return (
            status,
            [
                .. all.Silent,
                .. from osd in all.Osds
                where !osd.Up
                select $"osd.{osd.Id} is down; the upgrade does not wait for it, so update its node before it starts",
                .. from gateway in summary.Gateways?.Daemons ?? []
                where gateway.State == "down"
                select $"gateway {gateway.Name} is down; it ran {gateway.Build}, and the upgrade does not wait for it",
            ]
        );
    }

    /// <summary>Completes a status that has the builds with all steps that are left.</summary>
    public static void AddSteps(UpgradeStatus status, UpgradeSteps steps)
    {
        if (status.NextNode is { } next)
        {
            status.StepsLeft.Add($"install {status.Build} on {next}, and run 'storage upgrade next' there");
        }

        if (status.FormatLevel < FormatLevel.Newest)
        {
            status.StepsLeft.Add(
                $"'storage upgrade finish'; until then formats stay at level {status.FormatLevel}, and the old release "
                    + "can come back"
            );
        }

        foreach (IGrouping<string, string> node in ByNode(steps.WithNodeRights))
        {
            status.NextNode ??= node.Key;
            status.WithNodeRights.Add(node);
            status.StepsLeft.Add(
                $"run 'storage upgrade next' on {node.Key}, to take the node's rights from {string.Join(", ", node)}"
            );
        }

        foreach (IGrouping<string, string> node in ByNode(steps.Unconverted))
        {
            status.UnconvertedOsds.Add(node);
            status.StepsLeft.Add(
                $"run 'storage osd convert' on {node.Key} for {string.Join(", ", node)}, which would be lost with its "
                    + "system disk"
            );
        }

        static IEnumerable<IGrouping<string, string>> ByNode(IEnumerable<NodeDaemon> daemons) =>
            daemons.GroupBy(one => one.Node, one => one.Name).OrderBy(node => node.Key, StringComparer.Ordinal);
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
