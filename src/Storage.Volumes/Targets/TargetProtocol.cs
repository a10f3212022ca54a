namespace Storage.Volumes;

/// <summary>The protocol by which a target exports its volume. The numbers are stored.</summary>
public enum TargetProtocol : byte
{
    /// <summary>iSCSI (RFC 7143).</summary>
    Iscsi = 0,

    /// <summary>NVMe over TCP.</summary>
    Nvme = 1,
}
