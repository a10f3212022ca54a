namespace Storage.Cluster;

/// <summary>The usual ports of a local cluster or of a node, as distances from its first port.</summary>
public static class PortLayout
{
    /// <summary>The first port unless another is given. Up to five monitors exchange messages from there on.</summary>
    public const int DefaultPortBase = 10800;

    /// <summary>iSCSI, where a gateway does not take the standard port.</summary>
    public const int IscsiOffset = 5;

    /// <summary>NVMe/TCP, where a gateway does not take the standard port.</summary>
    public const int NvmeOffset = 6;

    /// <summary>NVMe's discovery controller, where a gateway does not take the standard port.</summary>
    public const int NvmeDiscoveryOffset = 7;

    /// <summary>The S3 gateway.</summary>
    public const int S3Offset = 8;

    /// <summary>The NBD gateway.</summary>
    public const int NbdOffset = 9;

    /// <summary>The admin API of the first monitor.</summary>
    public const int AdminOffset = 10;

    /// <summary>The web server of the first monitor.</summary>
    public const int WebOffset = 15;

    /// <summary>The first OSD.</summary>
    public const int OsdOffset = 20;

    /// <summary>How far above its own port a node's gateway answers keepalived, on the loopback address.</summary>
    public const int CheckAboveGateway = 96;

    /// <summary>Returns the address of a monitor's web server, or null if its ports are not the usual ones.</summary>
    /// <param name="monitor">The address at which the monitor exchanges messages.</param>
    /// <param name="admin">The address of its admin API.</param>
    public static NodeAddress? WebAddressOf(NodeAddress monitor, NodeAddress admin) =>
        admin.Port == monitor.Port + AdminOffset ? admin with { Port = monitor.Port + WebOffset } : null;
}
