using System.Globalization;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// A target as it is stored: version u8, the volume's id in its pool, token u64, protocol u8, block size i32, flags u8
/// (1: read-only), count i32, and for each host seven strings in the order of <see cref="TargetHost"/>, where an empty
/// one stands for none. The last one is <c>NAME</c>, or <c>NAME#EPOCH</c> for an identity that has an epoch.
/// </summary>
/// <param name="Protocol">How hosts reach it.</param>
/// <param name="BlockSize">Bytes of a logical block: 512 or 4096.</param>
/// <param name="IsReadOnly">No host may write.</param>
/// <param name="Hosts">Who may use it. A record without hosts belongs to a target that is being removed.</param>
public sealed record TargetRecord(
    TargetProtocol Protocol,
    int BlockSize,
    bool IsReadOnly,
    IReadOnlyList<TargetHost> Hosts
)
{
    /// <summary>The most hosts of a target.</summary>
    public const int MostHosts = 128;

    private const byte FormatVersion = 1;
    private const int HostFields = 7;

    /// <summary>The id of the volume in the pool that has this record.</summary>
    internal string VolumeId { get; init; } = "";

    /// <summary>The token of its mark in that volume's header (<see cref="TargetMarks"/>).</summary>
    internal ulong Token { get; init; }

    /// <summary>The record's bytes.</summary>
    internal byte[] Encode()
    {
        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteString(VolumeId);
        writer.WriteUInt64(Token);
        writer.WriteByte((byte)Protocol);
        writer.WriteInt32(BlockSize);
        writer.WriteByte(IsReadOnly ? (byte)1 : (byte)0);
        writer.WriteInt32(Hosts.Count);
        foreach (TargetHost host in Hosts)
        {
            writer.WriteString(host.Name);
            writer.WriteString(host.ChapUser ?? "");
            writer.WriteString(host.Secret ?? "");
            writer.WriteString(host.TargetUser ?? "");
            writer.WriteString(host.TargetSecret ?? "");
            writer.WriteString(host.TlsKey ?? "");
            writer.WriteString(
                host.AdderCreated == Epoch.None
                    ? host.AddedBy ?? ""
                    : FormattableString.Invariant($"{host.AddedBy}#{host.AdderCreated.Value}")
            );
        }

        return writer.ToArray();
    }

    /// <summary>Reads a record.</summary>
    /// <exception cref="MalformedDataException">It is damaged, or of a later version.</exception>
    internal static TargetRecord Decode(TargetId id, ReadOnlySpan<byte> packed)
    {
        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, $"record of target {id}");
        string volumeId = reader.ReadString();
        ulong token = reader.ReadUInt64();
        var protocol = (TargetProtocol)reader.ReadByte();
        int blockSize = reader.ReadInt32();
        bool isReadOnly = reader.ReadByte() != 0;
        var hosts = new TargetHost[reader.ReadCount(HostFields * sizeof(int))];
        for (int i = 0; i < hosts.Length; i++)
        {
            hosts[i] = new TargetHost(
                reader.ReadString(),
                ReadOptional(ref reader),
                ReadOptional(ref reader),
                ReadOptional(ref reader),
                ReadOptional(ref reader),
                ReadOptional(ref reader)
            );
            hosts[i] = WithAdder(hosts[i], ReadOptional(ref reader));
        }

        reader.ExpectEnd();
        return Enum.IsDefined(protocol) && blockSize is 512 or 4096 && token != 0
            ? new TargetRecord(protocol, blockSize, isReadOnly, hosts) { VolumeId = volumeId, Token = token }
            : throw new MalformedDataException($"target {id} has protocol {protocol} and blocks of {blockSize} bytes");
    }

    private static TargetHost WithAdder(TargetHost host, string? adder) =>
        adder?.Split('#') is [string name, string digits]
        && uint.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out uint epoch)
        && epoch > 0
            ? host with
            {
                AddedBy = name,
                AdderCreated = new Epoch(epoch),
            }
            : host with
            {
                AddedBy = adder,
            };

    private static string? ReadOptional(ref WireReader reader) =>
        reader.ReadString() is { Length: > 0 } text ? text : null;
}
