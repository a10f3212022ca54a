using System.Text;

namespace Storage.Security.Nvme;

/// <summary>The name under which an NVMe/TCP host offers a retained key to TLS: <c>NVMe1R01 HOST SUBSYSTEM</c>. In
/// version 1 a digest of the key follows, which <see cref="NvmeTlsKey.Derive(PskIdentity, LabelEncoding)"/>
/// adds.</summary>
/// <param name="Version">0 or 1.</param>
/// <param name="Hash">The hash function of the cipher suite: SHA-256 or SHA-384.</param>
/// <param name="HostNqn">The host; at most 223 bytes.</param>
/// <param name="SubsystemNqn">The subsystem; at most 223 bytes.</param>
public sealed record PskIdentity(int Version, NvmeHash Hash, string HostNqn, string SubsystemNqn)
{
    private const int LongestNqn = 223;

    /// <summary>Reads an identity that a host has sent.</summary>
    /// <param name="text">Any text.</param>
    /// <returns>The identity without its digest; null if the text names no retained key of NVMe/TCP.</returns>
    public static PskIdentity? TryParse(string text) =>
        text.Split(' ', 5) is [var kind, var host, var subsystem, .. var digest]
        && kind is ['N', 'V', 'M', 'e', ('0' or '1') and var version, 'R', '0', ('1' or '2') and var hash]
        && digest.Length == version - '0'
        && Encoding.UTF8.GetByteCount(host) <= LongestNqn
        && Encoding.UTF8.GetByteCount(subsystem) <= LongestNqn
            ? new PskIdentity(version - '0', (NvmeHash)(hash - '0'), host, subsystem)
            : null;

    /// <summary>The identity's text, without the digest of version 1.</summary>
    /// <returns>The text.</returns>
    public override string ToString() => $"NVMe{Version}R{(int)Hash:00} {HostNqn} {SubsystemNqn}";
}
