using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Status;

/// <summary>Finds the steps of an upgrade that are left when all daemons run the new build.</summary>
internal static class UpgradeProgress
{
    public static UpgradeSteps Of(ClusterMap map, ClusterStatistics statistics, QuorumView quorum)
    {
        var steps = new UpgradeSteps { Unfinished = map.Level < FormatLevel.Newest };
        if (steps.Unfinished)
        {
            return steps;
        }

        ILookup<string, Entity> nodes = map
            .Security.Entities.Values.Where(entity => entity.Rights.IsNode && entity.Addresses.Count > 0)
            .ToLookup(entity => entity.Addresses[0]);
        steps.Unconverted.Add(
            from osd in map.Osds
            where statistics.Of(osd.Id) is { IsUnconverted: true }
            select Describe($"{osd.Id}", nodes[osd.Address.Host].FirstOrDefault()?.Name ?? osd.Address.Host)
        );

        // A daemon that is down gets its identity when it starts.
        if (quorum.IsOnInstalledNode && map.Security.IsEnforced)
        {
            steps.WithNodeRights.Add(
                from osd in map.Osds
                where osd.IsUp && !IsDaemon(DaemonNames.OfOsd((ulong)osd.Id.Value))
                from node in nodes[osd.Address.Host].Take(1)
                select Describe($"{osd.Id}", node.Name)
            );
            steps.WithNodeRights.Add(
                from gateway in GatewayRecord.AllOf(map)
                where
                    gateway.State == GatewayState.Up
                    && map.Security.Entities.GetValueOrDefault(gateway.Owner) is { Rights.IsNode: true }
                    && !IsDaemon(DaemonNames.OfGateway(gateway.Kind, gateway.Owner))
                select Describe(gateway.Name, gateway.Owner)
            );
        }

        return steps;

        bool IsDaemon(string name) => map.Security.Entities.GetValueOrDefault(name) is { Rights.IsDaemon: true };
    }

    // An upgrade that is not finished raises no check: operators may stay there, to be able to go back.
    public static void Judge(List<HealthFinding> findings, UpgradeSteps steps)
    {
        HealthReport.Add(
            findings,
            HealthCodes.DaemonNodeRights,
            $"{HealthReport.Plural(steps.WithNodeRights.Count, "daemon")} with all rights of a node",
            [.. steps.WithNodeRights.Select(one => $"{one.Name} on {one.Node} has no identity of its own")],
            "run 'storage upgrade next' on each of these nodes, one after the other"
        );
        HealthReport.Add(
            findings,
            HealthCodes.OsdNotConverted,
            $"{HealthReport.Plural(steps.Unconverted.Count, "osd")} would be lost with a node's system disk",
            [.. steps.Unconverted.Select(one => $"{one.Name} on {one.Node} has its database on the system disk")],
            "run 'storage osd convert N' on its node, for one OSD after the other"
        );
    }

    private static NodeDaemon Describe(string name, string node) =>
        new()
        {
            Name = name,
            Node = node.StartsWith(Entity.NodePrefix, StringComparison.Ordinal)
                ? node[Entity.NodePrefix.Length..]
                : node,
        };
}
