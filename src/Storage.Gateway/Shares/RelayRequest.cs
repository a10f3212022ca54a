using System.Buffers.Binary;
using System.Net;
using System.Text;
using Storage.Cluster;
using Storage.Reactor.Sockets;

namespace Storage.Gateway;

/// <summary>
/// What a relay says about the NFS client whose bytes it carries. The gateway believes it as far as the relay's own
/// identity may use the share, because that identity could as well read or write the share's volume.
/// <code>
/// the share's UUID (16 bytes, big-endian), flags u8, hops u8, [anonymous user u32, its group u32], the host in ASCII
/// flags: 1 read-only, 2 root is root, 4 of a front, 8 of an operator, 16 the two ids follow, 32 all users are
/// anonymous, 64 groups are looked up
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

    /// <summary>It is no client of NFS, but somebody who asks who those are, or evicts one.</summary>
    public bool IsOfOperator { get; init; }

    /// <summary>Who the client's users are in the share.</summary>
    public ShareUsers Users { get; init; } = ShareUsers.Usual;

    /// <summary>What a share's rules allow a client; null if the share is not served, or does not admit it.</summary>
    /// <param name="map">The newest map.</param>
    /// <param name="share">The share's UUID.</param>
    /// <param name="address">The client's address.</param>
    /// <param name="host">See <see cref="Host"/>.</param>
    public static RelayRequest? ByRules(ClusterMap map, Guid share, IPAddress address, string host) =>
        ShareRecord.Find(map, share)?.RuleFor(address) is { } rule
            ? new(share, host, rule.IsReadOnly, rule.AllowsRoot) { Users = rule.Users }
            : null;

    /// <summary>Reads what <see cref="Encode"/> wrote; null for anything else.</summary>
    public static RelayRequest? TryDecode(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length <= FixedBytes || bytes[16] >= 128)
        {
            return null;
        }

        byte flags = bytes[16];
        int hostAt = FixedBytes + (Has(16) ? 2 * sizeof(uint) : 0);
        if (
            bytes.Length - hostAt is <= 0 or > byte.MaxValue
            || bytes[hostAt..].ContainsAnyExceptInRange((byte)' ', (byte)'~')
        )
        {
            return null;
        }

        return new(new Guid(bytes[..16], bigEndian: true), Encoding.ASCII.GetString(bytes[hostAt..]), Has(1), Has(2))
        {
            Hops = bytes[17],
            IsOfFront = Has(4),
            IsOfOperator = Has(8),
            Users = new(
                Has(32),
                Has(16) ? BinaryPrimitives.ReadUInt32BigEndian(bytes[FixedBytes..]) : ShareUsers.Nobody,
                Has(16) ? BinaryPrimitives.ReadUInt32BigEndian(bytes[(FixedBytes + 4)..]) : ShareUsers.Nobody,
                Has(64)
            ),
        };

        bool Has(int flag) => (flags & flag) != 0;
    }

    /// <summary>Writes the request. A gateway refuses one with a flag that it does not know.</summary>
    public byte[] Encode()
    {
        bool hasIds = Users != ShareUsers.Usual;
        bool[] flags =
        [
            IsReadOnly,
            AllowsRoot,
            IsOfFront,
            IsOfOperator,
            hasIds,
            Users.SquashesAll,
            Users.LooksUpGroups,
        ];
        byte[] ids = new byte[2 * sizeof(uint)];
        BinaryPrimitives.WriteUInt64BigEndian(ids, ((ulong)Users.AnonymousUser << 32) | Users.AnonymousGroup);
        return
        [
            .. Share.ToByteArray(bigEndian: true),
            (byte)flags.Select((isSet, bit) => isSet ? 1 << bit : 0).Sum(),
            (byte)Hops,
            .. hasIds ? ids : [],
            .. Encoding.ASCII.GetBytes(Host),
        ];
    }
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
