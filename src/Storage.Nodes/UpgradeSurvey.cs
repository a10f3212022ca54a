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
    /// <returns>The status, and a line for each monitor that has not answered.</returns>
    public static async Task<(UpgradeStatus Status, IReadOnlyList<string> Silent)> TakeAsync(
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
        return (status, all.Silent);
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
