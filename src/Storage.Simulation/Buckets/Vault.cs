using System.Text;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Buckets;

/// <summary>A bucket whose versions are retained, and whose lifecycle rule ends everything, both for longer than a run
/// lasts. So whatever the clocks show, no version may go.</summary>
internal sealed class Vault
{
    public const string Bucket = "vault";

    private const string Path = $"/{Bucket}/key";

    private readonly List<string> _versions = [];

    /// <summary>A rule by which objects, older versions and uploads end after a day.</summary>
    public static byte[] Lifecycle { get; } =
        Encoding.UTF8.GetBytes(
            "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>1</Days></Expiration>"
                + "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>"
                + "<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation>"
                + "</AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>"
        );

    public static async Task MakeAsync(GatewayLink link)
    {
        byte[] retention = Encoding.UTF8.GetBytes(
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                + "<Mode>GOVERNANCE</Mode><Days>2</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
        );
        (await link.SendAsync("PUT", $"/{Bucket}/", header: "x-amz-bucket-object-lock-enabled:true")).ExpectOk();
        (await link.SendAsync("PUT", $"/{Bucket}/?object-lock", retention)).ExpectOk();
        (await link.SendAsync("PUT", $"/{Bucket}/?lifecycle", Lifecycle)).ExpectOk();
    }

    /// <summary>Writes a version, and tries to remove one that any gateway has written.</summary>
    public async Task StepAsync(GatewayLink link, Random draws, Coverage coverage)
    {
        if ((await link.SendAsync("PUT", Path, [1, 2, 3])).Expect() is { IsOk: true, Version: { } written })
        {
            _versions.Add(written);
        }

        if (_versions.Count > 0)
        {
            string version = _versions[draws.Next(_versions.Count)];
            if ((await link.SendAsync("DELETE", $"{Path}?versionId={version}")).Expect(403).IsOk)
            {
                throw new SimulationFailedException($"version {version} was removed before its retention ended");
            }

            coverage.Count("s3.version_retained");
        }
    }

    /// <summary>Checks that each version is there.</summary>
    public Task CheckAsync(GatewayLink link) =>
        Task.WhenAll(
            _versions.Select(async version => (await link.SendAsync("GET", $"{Path}?versionId={version}")).ExpectOk())
        );
}
