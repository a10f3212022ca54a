using System.Security.Cryptography;
using System.Text;
using static System.FormattableString;

namespace Storage.Gateway;

/// <summary>The serial number of a guest's disk, which is the same by NBD and by vhost-user.</summary>
public static class DiskSerial
{
    /// <summary>Makes a serial number of 20 hexadecimal digits, which fill virtio-blk's field. It stays the same when
    /// the volume is renamed or moved.</summary>
    /// <param name="uuid">The volume's UUID.</param>
    /// <param name="snapshotId">The snapshot's id; 0 for the volume itself.</param>
    public static string Of(string uuid, ulong snapshotId) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(Invariant($"{uuid}/{snapshotId}"))), 0, 10);
}
