using Storage.Cluster;

namespace Storage.Dashboard.Tenants;

/// <summary>Reads from the cluster map where a monitor may look for an S3 gateway.</summary>
internal static class GatewayCandidates
{
    /// <summary>The addresses of the running gateways. A tenant can announce a gateway at any address, so only those
    /// of operators count.</summary>
    public static IEnumerable<NodeAddress> Of(ClusterMap map)
    {
        foreach (GatewayRecord gateway in GatewayRecord.AllOf(map))
        {
            Entity? owner = Find(gateway.Owner);
            if (
                gateway is { Kind: "s3", State: GatewayState.Up }
                && (gateway.Owner.Length == 0 || owner is { Rights.IsOperator: true })
                && NodeAddress.TryParse(gateway.Address, out NodeAddress address)
            )
            {
                Entity? node = Find(owner?.Node ?? "") ?? owner;
                string machine = node?.Addresses is [var first, ..] ? first : gateway.Host;
                yield return address.Host is "0.0.0.0" or "::" ? address with { Host = machine } : address;
            }
        }

        Entity? Find(string name) => map.Security.Entities.TryGetValue(name, out Entity? found) ? found : null;
    }
}
