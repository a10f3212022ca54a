using Storage.Gateway;
using Storage.Hosting;
using Storage.Machine;
using Storage.S3;

namespace Storage.Daemons.Gateways;

/// <summary>
/// The budgets of gateways for which the operator has named none. On a node they grow with the host, of which a large
/// one gives them about a twentieth together, so that guests keep most. A gateway takes the memory only under load.
/// </summary>
/// <param name="host">The host's memory; one that is not known gives the usual budgets.</param>
public sealed class GatewayMemory(HostMemory host)
{
    private const long MiB = 1 << 20;
    private const long GiB = 1 << 30;

    /// <summary>The bytes for <see cref="S3Options.MemoryBytes"/>.</summary>
    public long S3Bytes => ShareOf(32, usual: new S3Options().MemoryBytes, most: 4 * GiB, least: 16 * MiB);

    /// <summary>The bytes for <see cref="GatewayOptions.RequestMemoryBytes"/>.</summary>
    public long RequestBytes => ShareOf(64, RequestMemory.DefaultBytes, most: 4 * GiB, RequestMemory.LeastBytes);

    /// <summary>The bytes for <see cref="GatewayOptions.CacheBytes"/>.</summary>
    public long CacheBytes => ShareOf(128, GatewayOptions.DefaultCacheBytes, most: 2 * GiB, least: 16 * MiB);

    /// <summary>The budgets of a daemon. A local cluster shares a developer's machine, and does not grow.</summary>
    public static GatewayMemory Of(DaemonContext context) =>
        new(context.Home.Node is null ? new HostMemory(0, long.MaxValue) : HostMemory.Read());

    /// <summary>The connections for <see cref="S3Options.MostConnections"/> of a gateway with so many bytes. Their
    /// buffers may take another two fifths of those.</summary>
    public static int S3ConnectionsFor(long bytes) =>
        (int)Math.Clamp(bytes / MiB, new S3Options().MostConnections, 4096);

    // No budget takes more than a quarter of what the process may have: the runtime and the buffers need the rest.
    private long ShareOf(int divisor, long usual, long most, long least)
    {
        long limit = Math.Min(host.OwnLimitBytes, host.SharedBytes > 0 ? host.SharedBytes : long.MaxValue);
        long bytes = Math.Min(Math.Clamp(host.SharedBytes / divisor, usual, most), limit / 4);
        return Math.Max(least, bytes / MiB * MiB);
    }
}
