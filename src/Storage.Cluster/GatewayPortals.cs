namespace Storage.Cluster;

/// <summary>Where a block gateway serves iSCSI and NVMe/TCP. Each address is IP:PORT as hosts are told it, and is empty
/// while the gateway does not listen there.</summary>
/// <param name="Iscsi">The address for iSCSI.</param>
/// <param name="Nvme">The address for NVMe/TCP.</param>
/// <param name="NvmeDiscovery">The address of NVMe's discovery controller.</param>
/// <param name="Problem">Why the gateway cannot listen at one of its addresses; empty if it can.</param>
public sealed record GatewayPortals(string Iscsi = "", string Nvme = "", string NvmeDiscovery = "", string Problem = "")
{
    /// <summary>The highest portal id. Ids begin at 1.</summary>
    public const int HighestId = 255;

    /// <summary>The name under which the gateway stands in the headers of the volumes that it has open.</summary>
    public string OpenerName { get; init; } = "";

    /// <summary>Some volumes whose locks keep going round between it and other gateways; empty for none.</summary>
    public string Contended { get; init; } = "";
}
