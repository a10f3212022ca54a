using Storage.Nodes.Results;
using Storage.Rpc.Admin;

namespace Storage.Dashboard;

/// <summary>How a node is.</summary>
/// <param name="Tone">A class of the style sheet.</param>
/// <param name="Word">Its state in a few words.</param>
/// <param name="Alerts">Those that are about it.</param>
/// <param name="Drain">Its removal; null if none has begun.</param>
internal sealed record NodeState(string Tone, string Word, Alert[] Alerts, HostInDrain? Drain)
{
    public static NodeState Of(ListedNode node, ClusterState cluster)
    {
        Alert[] alerts = [.. cluster.Alerts.Where(alert => alert.IsAbout(node.Name, node.Daemons))];
        HostInDrain? drain = cluster.Picture?.Status.Drains.FirstOrDefault(one => one.Name == node.Name);
        (string tone, string word) =
            node.MaintenanceSinceUnixMs is not null ? ("warn", "in maintenance")
            : node.Down.Count == node.Daemons.Count ? ("bad", "down")
            : node.Down.Count > 0 ? ("bad", "partly down")
            : drain is not null ? ("warn", "draining")
            : !cluster.IsCurrent ? ("", "not known")
            : alerts.Length > 0 ? (alerts.Any(alert => alert.Tone == "bad") ? "bad" : "warn", "up, with trouble")
            : ("good", "up");
        return new(tone, word, alerts, drain);
    }
}
