namespace Storage.Local;

/// <summary>The options of <c>cluster up</c>. For a null the folder's setting applies, or in a new folder the
/// default.</summary>
public sealed record LocalRequest(
    string Folder,
    int? PortBase,
    int? Monitors,
    int? Osds,
    long? OsdBytes,
    bool FaultInjection = true,
    bool SingleProcess = false,
    Cluster.StripeLayout? Redundancy = null,
    IReadOnlyList<string>? OsdClasses = null,
    int? BlockGateways = null,
    IReadOnlyList<string>? Announced = null
);
