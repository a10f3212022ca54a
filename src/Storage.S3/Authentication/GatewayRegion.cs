using Storage.Client;
using Storage.Cluster;

namespace Storage.S3.Authentication;

/// <summary>Which regions requests may name: any, unless the setting <c>s3_region</c> fixes one. ARNs keep
/// <see cref="S3Options.Region"/>, so the setting never changes what a stored policy means.</summary>
/// <param name="client">Has the map with the setting.</param>
/// <param name="usual">The region that clients are told while none is fixed.</param>
internal sealed class GatewayRegion(IObjectClient client, string usual)
{
    // Signing keys are remembered with their regions, also those of wrong signatures.
    private const int LongestName = RegionNames.Longest;

    /// <summary>The region in which clients are told that the buckets are.</summary>
    internal string Name => KnownSettings.Region.In(client.Map, usual);

    /// <summary>Whether a signature or a new bucket may name a region.</summary>
    internal bool Takes(string region) =>
        region.Length <= LongestName && KnownSettings.Region.In(client.Map, region) == region;
}
