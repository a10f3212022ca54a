using System.Buffers.Binary;
using System.Security.Cryptography;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>A volume or snapshot that is exported as LUN 0 of an iSCSI target, or as namespace 1 of an NVMe subsystem.
/// </summary>
/// <param name="Name">The target's IQN, or the subsystem's NQN.</param>
/// <param name="Protocol">How hosts reach it.</param>
/// <param name="Uuid">The disk's identifier, from which all others derive. It is the volume's lasting UUID; a snapshot
/// has one of its own.</param>
/// <param name="Volume">The name that the volume or snapshot had when the target was read. Who opens that name has to
/// compare the volume's UUID with <see cref="VolumeUuid"/>, because names can pass to other volumes.</param>
/// <param name="BlockSize">Bytes of a logical block: 512 or 4096.</param>
/// <param name="IsReadOnly">No host may write.</param>
/// <param name="Hosts">The hosts that may use it.</param>
public sealed record Target(
    string Name,
    TargetProtocol Protocol,
    Guid Uuid,
    VolumeName Volume,
    int BlockSize,
    bool IsReadOnly,
    IReadOnlyList<TargetHost> Hosts
)
{
    /// <summary>The volume's <see cref="VolumeInfo.Uuid"/>. A snapshot's <see cref="Uuid"/> is another.</summary>
    public Guid VolumeUuid { get; init; } = Uuid;

    /// <summary>The serial number that was set for the volume; null for none.</summary>
    public string? ChosenSerial { get; init; }

    /// <summary>The serial number: up to 20 ASCII characters, the size of NVMe's field.</summary>
    public string Serial => ChosenSerial ?? UniqueSerial;

    /// <summary>20 hexadecimal digits that no other disk has.</summary>
    public string UniqueSerial => Convert.ToHexStringLower(Digest(), 0, 10);

    /// <summary>SCSI's designator of 16 bytes, in the format NAA 6.</summary>
    public byte[] Naa
    {
        get
        {
            // The company id 02-00-00 has the bit for "locally administered", so the IEEE gives it to nobody.
            byte[] naa = Digest()[..16];
            BinaryPrimitives.WriteUInt32BigEndian(naa, 0x6020_0000u | (naa[3] & 0x0Fu));
            return naa;
        }
    }

    /// <summary>NVMe's globally unique identifier of the namespace: the 16 bytes of <see cref="Uuid"/>.</summary>
    public byte[] Nguid => Uuid.ToByteArray(bigEndian: true);

    /// <summary>NVMe's EUI-64 of the namespace: 8 bytes, marked as locally administered.</summary>
    public byte[] Eui64
    {
        get
        {
            byte[] eui = Digest()[16..24];
            eui[0] = (byte)((eui[0] & 0xFC) | 0x02);
            return eui;
        }
    }

    /// <summary>Makes the target of a record, with the hosts that are served by the rights in a map.</summary>
    public static Target Of(StoredTarget stored, Cluster.ClusterMap map) =>
        new(
            stored.Name,
            stored.Record.Protocol,
            stored.Id.DiskUuid,
            stored.Volume.Name,
            stored.Record.BlockSize,
            stored.Record.IsReadOnly,
            [.. stored.Record.Hosts.Where(host => stored.Serves(host, map))]
        )
        {
            VolumeUuid = stored.Id.Volume,
            ChosenSerial = VolumeSerials.ChosenFor(stored.Volume),
        };

    /// <summary>Finds an allowed host. iSCSI names are compared without regard to case, and NQNs exactly.</summary>
    /// <param name="name">The name as the host sent it.</param>
    /// <returns>Null if the host is not allowed.</returns>
    public TargetHost? FindHost(string name)
    {
        string folded = HostNames.Fold(Protocol, name);
        return Hosts.FirstOrDefault(host => host.Name == folded);
    }

    /// <summary>The name alone.</summary>
    public override string ToString() => Name;

    // Shorter identifiers come from a hash, because the UUIDs of one pool have many bits in common.
    private byte[] Digest() => SHA256.HashData(Nguid);
}
