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

    /// <summary>The shares in which it has met damage, as <c>NAME: REASON; …</c>; empty for none. Monitors keep the
    /// first <see cref="GatewayRecord.LongestText"/> characters.</summary>
    public string DamagedShares { get; init; } = "";

    /// <summary>The shares that it cannot serve for another reason, in the same form.</summary>
    public string UnservedShares { get; init; } = "";

    /// <summary>How far it has followed the shares' records, as a <see cref="ShareListening"/>; empty before
    /// <see cref="FormatLevel.CommonSharePort"/>.</summary>
    public string SharePorts { get; init; } = "";

    /// <summary>The first clause of a share's reason in <see cref="UnservedShares"/>; null if it has none.</summary>
    public string? WhyUnserved(string share) =>
        Array
            .Find(UnservedShares.Split("; "), part => part.StartsWith($"{share}: ", StringComparison.Ordinal))
            ?[(share.Length + 2)..];

    /// <summary>The texts that follow <see cref="OpenerName"/> in reports and records. Empty ones at the end are left
    /// out.</summary>
    public IEnumerable<string> LaterTexts()
    {
        string[] texts = [Contended, DamagedShares, UnservedShares];
        return texts
            .Take(Array.FindLastIndex(texts, text => text.Length > 0) + 1)
            .Select(text => text[..Math.Min(text.Length, GatewayRecord.LongestText)]);
    }
}
