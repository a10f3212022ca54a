namespace Storage.MappedVolumes;

/// <summary>The kernel driver that makes a block device of a volume, in the order of preference.</summary>
public enum MapTransport
{
    /// <summary>Linux's ublk, served by a process of this machine.</summary>
    Ublk,

    /// <summary>NVMe over TCP, served by the cluster's gateways.</summary>
    Nvme,

    /// <summary>Linux's NBD client, served by a process of this machine.</summary>
    Nbd,

    /// <summary>A loop device on a FUSE file, served by a process of this machine.</summary>
    Fuse,
}

/// <summary>What <see cref="VolumeMapper.MapAsync"/> is to map, and how.</summary>
/// <param name="ClusterFolder">The folder with the cluster's description and this machine's identity. It has to stay
/// readable for as long as the volume is mapped.</param>
/// <param name="Volume">A volume's name or <c>id:UUID</c>, with <c>@SNAPSHOT</c> for a snapshot.</param>
public sealed record MapRequest(string ClusterFolder, string Volume)
{
    /// <summary>The transport; null takes the first that works.</summary>
    public MapTransport? Via { get; init; }

    /// <summary>The transports that may be used, in the order in which they are tried; null for all.</summary>
    public IReadOnlyList<MapTransport>? Transports { get; init; }

    /// <summary>A transport whose devices cannot grow while they are in use is tried after those that can, but
    /// before FUSE.</summary>
    public bool PrefersGrowth { get; init; }

    /// <summary>The device refuses writes. A snapshot's device always does.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>Bytes of a logical block: 512 or 4096. Null means 512, or whatever an existing map has.</summary>
    public int? BlockSize { get; init; }

    /// <summary>An encrypted volume's passphrase. It is kept under <c>/run</c> until the volume is unmapped.</summary>
    public byte[]? Passphrase { get; init; }

    /// <summary>A file with the passphrase, which is read if <see cref="Passphrase"/> is null. A persistent map of an
    /// encrypted volume needs one.</summary>
    public string? KeyFile { get; init; }

    /// <summary><see cref="VolumeMapper.RestoreAsync"/> maps the volume again after a boot.</summary>
    public bool IsPersistent { get; init; }

    /// <summary>Names by which this machine matches attachments, beside its host name and its identity. The first
    /// one names the machine in the volume's lock.</summary>
    public IReadOnlyList<string> NodeNames { get; init; } = [];
}
