using System.Buffers.Binary;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace Storage.Volumes;

/// <summary>
/// Who a registration belongs to. In SCSI that is an I_T nexus: one initiator port at one portal, so each path of a
/// host registers on its own. In NVMe it is the host, on all its paths.
/// </summary>
/// <param name="Host">For iSCSI the initiator port's name, <c>IQN,i,0xISID</c>, as a TransportID carries it. For NVMe
/// <c>NQN,UUID</c> with the host identifier. At most <see cref="LongestHost"/> bytes of UTF-8.</param>
/// <param name="Port">The portal's id; <see cref="AllPorts"/> for NVMe and for a registration with ALL_TG_PT.</param>
public readonly record struct Nexus(string Host, ushort Port)
{
    /// <summary>The <see cref="Port"/> that stands for every portal.</summary>
    public const ushort AllPorts = 0;

    /// <summary>An NQN has up to 223 bytes, and the UUID with its separator has 37.</summary>
    public const int LongestHost = 260;

    /// <summary>The NVMe host identifier; <see cref="Guid.Empty"/> for an iSCSI nexus. Its bytes are in the order of
    /// the wire when they are written big-endian.</summary>
    public Guid HostId =>
        Guid.TryParseExact(Host.AsSpan(Host.LastIndexOf(',') + 1), "D", out Guid id) ? id : Guid.Empty;

    /// <summary>The nexus of an iSCSI session.</summary>
    /// <param name="initiatorName">The initiator's IQN, in any case.</param>
    /// <param name="isid">The session's ISID, 48 bits.</param>
    /// <param name="portal">The portal's id, 1 and up.</param>
    public static Nexus OfIscsi(string initiatorName, ulong isid, ushort portal) =>
        new(string.Create(CultureInfo.InvariantCulture, $"{initiatorName.ToLowerInvariant()},i,0x{isid:x12}"), portal);

    /// <summary>The nexus of an NVMe host. It includes the NQN, because a host proves only that, and can send any
    /// identifier.</summary>
    /// <param name="hostName">The host's NQN.</param>
    /// <param name="hostId">The 16 bytes of its host identifier.</param>
    public static Nexus OfNvme(string hostName, ReadOnlySpan<byte> hostId) =>
        new($"{hostName},{new Guid(hostId, bigEndian: true):D}", AllPorts);

    /// <summary>Whether the two have a path in common: the same host, and the same portal or all portals.</summary>
    public bool Overlaps(Nexus other) =>
        (Port == other.Port || Port == AllPorts || other.Port == AllPorts) && Host == other.Host;

    /// <summary>The host, and the portal if it is a single one.</summary>
    public override string ToString() => Port == AllPorts ? Host : $"{Host} at portal {Port}";

    /// <summary>A short stand-in for <see cref="Host"/>, by which stored notices name their recipient.</summary>
    internal ulong HashHost() => BinaryPrimitives.ReadUInt64LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes(Host)));
}
