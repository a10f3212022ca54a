using System.Text.Json.Nodes;
using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Observability;

/// <summary>A daemon that serves <c>/metrics</c>, and when it was last connected to a monitor.</summary>
public sealed record ScrapeTarget(string Name, string Host, string Build, string Address, DateTimeOffset Seen)
{
    /// <summary>The kind of daemon: the part of its name before the dot, such as <c>osd</c>.</summary>
    public string Role => Name.Split('.')[0];
}

/// <summary>Whom Prometheus is to scrape. A daemon that has died stays, or nobody would miss it: monitors and OSDs
/// while the map has them, gateways for a day. Safe for concurrent use.</summary>
public sealed class ScrapeTargets
{
    private static readonly TimeSpan s_remembered = TimeSpan.FromDays(1);

    /// <summary>The known daemons, in the order of their names.</summary>
    public IReadOnlyList<ScrapeTarget> All { get; set; } = [];

    /// <summary>Notes the daemons that are connected now. An absent monitor or OSD stays for as long as the map has it,
    /// and an absent gateway for a while, so that Prometheus can see that they are down.</summary>
    public void Learn(IEnumerable<SessionInfo> connected, ClusterMap map, DateTimeOffset now)
    {
        ScrapeTarget[] seen =
        [
            .. connected
                .Where(session => session.Metrics.Length > 0)
                .Select(session => new ScrapeTarget(session.Name, session.Host, session.Build, session.Metrics, now)),
        ];
        HashSet<string> members =
        [
            .. map.Osds.Select(osd => osd.Id.ToString()),
            .. map.Monitors.Select(monitor => "mon." + monitor.Name),
        ];
        HashSet<string> present = [.. seen.Select(NameOf)];
        All =
        [
            .. seen.Concat(All.Where(known => !present.Contains(NameOf(known))))
                .Where(target => IsMember(target) ? members.Contains(target.Name) : now - target.Seen < s_remembered)
                .DistinctBy(target => target.Address)
                .OrderBy(NameOf, StringComparer.Ordinal),
        ];

        static bool IsMember(ScrapeTarget target) => target.Role is "mon" or "osd";
        static string NameOf(ScrapeTarget target) => IsMember(target) ? target.Name : $"{target.Name} {target.Host}";
    }

    /// <summary>As Prometheus's discovery over HTTP wants them.</summary>
    public JsonArray ToJson(Guid cluster) =>
        new([
            .. All.Select(target => new JsonObject
            {
                ["targets"] = new JsonArray(target.Address),
                ["labels"] = new JsonObject
                {
                    ["cluster"] = cluster,
                    ["daemon"] = target.Name,
                    ["role"] = target.Role,
                    ["host"] = target.Host,
                },
            }),
        ]);
}
