using Storage.Cluster;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Nodes.Processes;
using Storage.Nodes.Results;

namespace Storage.Nodes.Administration;

/// <summary>Finds where clients connect. The API is that of this machine's NBD gateway, or else of its S3
/// gateway.</summary>
public static class GatewayEndpoints
{
    /// <summary>Returns all addresses, with the keys and the password that a local cluster keeps.</summary>
    public static ClusterEndpoints AllOf(ClusterFile cluster)
    {
        S3Credentials? keys = S3Credentials.TryRead(cluster.Folder);
        string tls =
            NodeFile.TryRead(cluster.Folder) is not null || RehearsalHost.Of(cluster.Folder).Length > 0 ? "s" : "";
        string admin = DashboardAccess.SchemeOf(cluster);
        PortalAddresses portals = PortalsOf(cluster, isNode: tls.Length > 0);
        var endpoints = new ClusterEndpoints
        {
            Nbd = AddressOf("nbd") is { } nbd ? $"nbd{tls}://{nbd}" : null,
            S3 = AddressOf("s3") is { } s3 ? $"http{tls}://{s3}" : null,
            S3AccessKey = keys?.AccessKey,
            S3SecretKey = keys?.SecretKey,
            S3Region = cluster.S3Region,
            Api = ApiUrlOf(cluster),
            ApiSocket = ApiSocketOf(cluster),
            Admin = cluster.Monitors.Count > 0 ? $"{admin}://{cluster.Monitors[0].AdminAddress}" : null,
            Dashboard = DashboardAccess.UrlOf(cluster),
            DashboardUser = DashboardAccess.FirstUser,
            DashboardPassword = DashboardAccess.Kept(cluster),
            Iscsi = portals.Iscsi is { } iscsi ? $"iscsi://{iscsi}" : null,
            Nvme = portals.Nvme is { } nvme ? $"nvme+tcp://{nvme}" : null,
            NvmeDiscovery = portals.NvmeDiscovery is { } discovery ? $"nvme+tcp://{discovery}" : null,
        };
        if (cluster.HasIdentity)
        {
            endpoints.Certificates = cluster.Folder;
        }

        return endpoints;

        string? AddressOf(string role) => cluster.Daemons.FirstOrDefault(daemon => daemon.Role == role)?.Address;
    }

    /// <summary>The API's URL; null if the machine has no gateway, or that has never served the API.</summary>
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

        return address is null ? null : $"{DashboardAccess.SchemeOf(cluster)}://{address}";
    }

    /// <summary>The path of the API's Unix socket; null if there is none in the usual place.</summary>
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

    private static PortalAddresses PortalsOf(ClusterFile cluster, bool isNode) =>
        GatewayOf(cluster) is { Role: "nbd" } gateway
            ? PortalAddresses
                .Usual(AddressRules.Parse(gateway.Address), isNode)
                .With(PortalFile.Read(new DaemonProcess(cluster, gateway).Folder), mayLeaveLoopback: true)
            : PortalAddresses.None;

    private static DaemonEntry? GatewayOf(ClusterFile cluster) =>
        cluster.Daemons.FirstOrDefault(daemon => daemon.Role == "nbd")
        ?? cluster.Daemons.FirstOrDefault(daemon => daemon.Role == "s3");
}
