using System.Net;
using System.Text;
using Storage.Cluster;
using Storage.Reactor.Sockets;

namespace Storage.Gateway;

/// <summary>
/// What a relay says about the NFS client whose bytes it carries. The gateway believes it as far as the relay's own
/// identity may use the share, because that identity could as well read or write the share's volume.
/// <code>
/// the share's UUID (16 bytes, big-endian), flags u8, hops u8, the host in ASCII
/// flags: 1 read-only, 2 root is root, 4 of a front
/// </code>
/// </summary>
/// <param name="Share">The UUID of the share's volume.</param>
/// <param name="Host">The client's machine; 1 to 255 printable characters of ASCII.</param>
/// <param name="IsReadOnly">The client may change nothing.</param>
/// <param name="AllowsRoot">Its root is not treated as <c>nobody</c>.</param>
public sealed record RelayRequest(Guid Share, string Host, bool IsReadOnly, bool AllowsRoot)
{
    private const int FixedBytes = 18;

    /// <summary>The gateways that have relayed the client so far.</summary>
    public int Hops { get; init; }

    /// <summary>The client uses the port that all shares have in common, whose front keeps its sessions.</summary>
    public bool IsOfFront { get; init; }

    /// <summary>What a share's rules allow a client; null if the share is not served, or does not admit it.</summary>
    /// <param name="map">The newest map.</param>
    /// <param name="share">The share's UUID.</param>
    /// <param name="address">The client's address.</param>
    /// <param name="host">See <see cref="Host"/>.</param>
    public static RelayRequest? ByRules(ClusterMap map, Guid share, IPAddress address, string host) =>
        ShareRecord.Find(map, share)?.RuleFor(address) is { } rule
            ? new(share, host, rule.IsReadOnly, rule.AllowsRoot)
            : null;

    /// <summary>Reads what <see cref="Encode"/> wrote; null for anything else.</summary>
    public static RelayRequest? TryDecode(ReadOnlySpan<byte> bytes) =>
        bytes.Length is > FixedBytes and <= FixedBytes + byte.MaxValue
        && bytes[16] <= 7
        && !bytes[FixedBytes..].ContainsAnyExceptInRange((byte)' ', (byte)'~')
            ? new(
                new Guid(bytes[..16], bigEndian: true),
                Encoding.ASCII.GetString(bytes[FixedBytes..]),
                (bytes[16] & 1) != 0,
                (bytes[16] & 2) != 0
            )
            {
                Hops = bytes[17],
                IsOfFront = (bytes[16] & 4) != 0,
            }
            : null;

    /// <summary>Writes the request.</summary>
    public byte[] Encode() =>
        [
            .. Share.ToByteArray(bigEndian: true),
            (byte)((IsReadOnly ? 1 : 0) | (AllowsRoot ? 2 : 0) | (IsOfFront ? 4 : 0)),
            (byte)Hops,
            .. Encoding.ASCII.GetBytes(Host),
        ];
}

/// <summary>Takes the connections of relays. For any of a gateway's loops.</summary>
public interface IRelayedShares
{
    /// <summary>Judges a relay's request.</summary>
    /// <param name="loop">The loop on which this is called; null if the gateway has only one.</param>
    /// <param name="request">The request.</param>
    /// <param name="relay">The identity that the relay has proved.</param>
    /// <returns>Makes the connection's new handler, or null if the gateway has too many connections.</returns>
    /// <exception cref="NotAllowedException">The identity may not use the share, or the share is not
    /// served.</exception>
    ValueTask<Func<IStreamHandler?>> AdmitAsync(GatewayLoop? loop, RelayRequest request, Principal relay);
}
