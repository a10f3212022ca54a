namespace Storage.Volumes;

/// <summary>The ways in which clients use a volume. The bits are stored, and no eighth one fits beside them.</summary>
[Flags]
public enum ClientKinds : byte
{
    /// <summary>Nobody has told, as gateways of release 1.5 and older do not.</summary>
    Unknown = 0,

    /// <summary>A guest or a program that speaks NBD.</summary>
    Nbd = 1,

    /// <summary>A guest with a vhost-user disk.</summary>
    Vhost = 2,

    /// <summary>A host of an iSCSI target.</summary>
    Iscsi = 4,

    /// <summary>A host of an NVMe/TCP target, which may be a machine that has mapped the volume.</summary>
    Nvme = 8,

    /// <summary>A machine that has mapped the volume by ublk, NBD or FUSE.</summary>
    Mapping = 16,

    /// <summary>The NFS server of a share.</summary>
    Share = 32,

    /// <summary>A program that uses the library.</summary>
    Library = 64,
}
