using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>Settings of a <see cref="GatewayCore"/>.</summary>
/// <param name="Name">The name under which the gateway opens and locks volumes: unique in the cluster, the same at each
/// start, and at most 256 bytes.</param>
public sealed record GatewayOptions(string Name)
{
    /// <summary>What <see cref="CacheBytes"/> is unless it is set.</summary>
    public const long DefaultCacheBytes = VolumeGateway.DefaultCacheBytes;

    /// <summary>Where other machines reach the gateway, as HOST:PORT. A refused connection there proves that it has
    /// ended. Empty, the default, if there is no such address.</summary>
    public string Address { get; init; } = "";

    /// <summary>The gateway's own identity if that is a client's, which may not read every pool; else null.</summary>
    public Principal? ClientIdentity { get; init; }

    /// <summary>Finds the passphrases of encrypted volumes. Without it, such a volume opens only with a passphrase
    /// that its client brings.</summary>
    public IVolumeKeys? Keys { get; init; }

    /// <summary>What a client is told to do when there is no passphrase for its volume.</summary>
    public string AdviceWithoutKeys { get; init; } = "this gateway has no keys: start it with --keys or --key-command";

    /// <summary>Derives keys from passphrases.</summary>
    public CpuWorker Cpu { get; init; } = CpuWorker.ThreadPool;

    /// <summary>Whether volumes whose headers ask for it get a write-back cache and read-ahead. Default true.</summary>
    public bool UsesCaches { get; init; } = true;

    /// <summary>Whether requests are counted by volume, for metrics and bills. Default true.</summary>
    public bool UsesMeters { get; init; } = true;

    /// <summary>The bytes of <see cref="GatewayCore.Memory"/>, at least <see cref="RequestMemory.LeastBytes"/>.
    /// </summary>
    public long RequestMemoryBytes { get; init; } = RequestMemory.DefaultBytes;

    /// <summary>The bytes that the caches of all volumes share.</summary>
    public long CacheBytes { get; init; } = DefaultCacheBytes;

    /// <summary>Takes what deserves a warning in the log; called on the loop.</summary>
    public Action<string> Warn { get; init; } = static _ => { };
}
