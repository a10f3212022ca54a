using Storage.Cluster;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Nodes.Processes;

namespace Storage.Nodes.Administration;

/// <summary>Finds the API of this machine's gateway: the NBD gateway's, or else the S3 gateway's.</summary>
internal static class GatewayEndpoints
{
    /// <summary>Its URL; null if the machine has no gateway, or that has never served the API.</summary>
    public static string? ApiUrlOf(ClusterFile cluster)
    {
        if (GatewayOf(cluster) is not { } gateway)
        {
            return null;
        }

        string? address = WebPort.LastOfApi(new DaemonProcess(cluster, gateway).Folder)?.ToString();
        if (address is null && RehearsalHost.Of(cluster.Folder).Length > 0)
        {
            address = WebPort.ApiOf(AddressRules.Parse(gateway.Address)).ToString();
        }

        return address is null ? null : $"{(cluster.HasIdentity ? "https" : "http")}://{address}";
    }

    /// <summary>The path of its Unix socket; null if there is none in the usual place.</summary>
    public static string? ApiSocketOf(ClusterFile cluster) =>
        GatewayOf(cluster) is { } gateway
        && ApiAddresses.SocketOf(
            gateway.Role,
            new DaemonProcess(cluster, gateway).Folder,
            NodeFile.TryRead(cluster.Folder) is null ? null : cluster.Folder
        )
            is var path
        && File.Exists(path)
            ? path
            : null;

    private static DaemonEntry? GatewayOf(ClusterFile cluster) =>
        cluster.Daemons.FirstOrDefault(daemon => daemon.Role == "nbd")
        ?? cluster.Daemons.FirstOrDefault(daemon => daemon.Role == "s3");
}
