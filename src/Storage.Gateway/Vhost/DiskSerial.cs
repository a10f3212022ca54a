using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>The serial number that a guest's disk has by NBD and by vhost-user, unless one was set.</summary>
public static class DiskSerial
{
    /// <summary>Makes a serial number of 20 hexadecimal digits, which fill virtio-blk's field. It stays the same when
    /// the volume is renamed or moved.</summary>
    /// <param name="uuid">The volume's UUID.</param>
    /// <param name="snapshotId">The snapshot's id; 0 for the volume itself.</param>
    public static string Of(string uuid, ulong snapshotId) => VolumeSerials.Derive(uuid, snapshotId);
}
