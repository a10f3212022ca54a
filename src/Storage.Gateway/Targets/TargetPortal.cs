using System.Net;
using Storage.Cluster;

namespace Storage.Gateway;

/// <summary>The place at which one block gateway serves the targets of one protocol: one path to each target.</summary>
/// <param name="Id">From 1 to <see cref="HighestId"/>. It is unique in the cluster, is the same for both protocols of
/// a gateway, and stays when the gateway restarts. It is the portal group tag and target port group of iSCSI, and the
/// port id of NVMe, where it also selects the gateway's range of controller ids.</param>
/// <param name="Gateway">The gateway's name, as <c>storage gateway ls</c> shows it.</param>
/// <param name="Address">The address that hosts are told to connect to. It is never a wildcard.</param>
/// <param name="Port">The TCP port that hosts are told to connect to. For NVMe it is the port for I/O.</param>
/// <param name="IsUp">False while the monitors report the gateway as down or stopped.</param>
public sealed record TargetPortal(ushort Id, string Gateway, IPAddress Address, int Port, bool IsUp)
{
    /// <summary>The highest id, and so the most gateways of a cluster that serve targets.</summary>
    public const ushort HighestId = GatewayPortals.HighestId;

    /// <summary>The gateway's <see cref="GatewayOptions.Name"/>, by which the headers of volumes name it.</summary>
    public string OpenerName { get; init; } = Gateway;

    /// <summary>The address and port. As text, an IPv6 address is in brackets.</summary>
    public IPEndPoint EndPoint => new(Address, Port);
}
