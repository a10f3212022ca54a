using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;

namespace Storage.Hosting.Folders;

/// <summary>Creates the data folder of an NBD or S3 gateway, which holds only its configuration.</summary>
public static class GatewayFolder
{
    /// <summary>Creates the folder of a new <c>nbd</c> or <c>s3</c> gateway. An <see cref="OperatorException"/> refuses
    /// a folder that holds a daemon, and an address beyond loopback without an identity or <paramref
    /// name="insecureNetwork"/>.</summary>
    public static void Format(
        string folder,
        string role,
        ClusterFile cluster,
        string listen,
        bool insecureNetwork = false,
        string? domain = null,
        PortalFile? portals = null
    )
    {
        string address = AddressRules.ParseListen(listen, insecureNetwork || cluster.HasIdentity).ToString();
        _ = PortalAddresses.None.With(portals ?? new(), insecureNetwork || cluster.HasIdentity);
        if (DaemonFile.Exists(folder))
        {
            throw new OperatorException($"{folder} holds a daemon already.");
        }

        Directory.CreateDirectory(folder);
        if (portals is not null && portals != new PortalFile())
        {
            portals.Write(folder);
        }

        new DaemonFile
        {
            Role = role,
            Fsid = cluster.Fsid,
            Listen = address,
            Monitors = [.. cluster.Monitors.Select(monitor => monitor.Address)],
            Region = role == "s3" ? cluster.S3Region : null,
            Domain = domain,
        }.Write(folder);
    }
}
