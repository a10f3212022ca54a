using System.Buffers.Binary;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>
/// A volume's lasting identifier: a UUID of version 8 (RFC 9562). It is made of the place where the volume was created,
/// so it needs no storage, and it tells where to look. The time of creation keeps volumes of different clusters apart.
/// <code>
/// bytes 0 to 5     the upper 48 bits of the volume's first id
/// bytes 6 to 9     version, variant, and the lower 26 bits of the time of creation in milliseconds
/// bytes 10 to 11   the lower 16 bits of that id
/// bytes 12 to 15   the first pool's id
/// </code>
/// </summary>
public static class VolumeUuid
{
    private const uint VersionAndVariant = 0x8000_8000;

    /// <summary>Makes the identifier; <see cref="Guid.Empty"/> if a damaged directory has given no id.</summary>
    internal static Guid Of(VolumePlace origin, long createdUnixMilliseconds)
    {
        if (!VolumeObjects.TryParseId(origin.Id, out ulong id))
        {
            return Guid.Empty;
        }

        uint time = (uint)createdUnixMilliseconds;
        Span<byte> bytes = stackalloc byte[16];
        BinaryPrimitives.WriteUInt64BigEndian(bytes, id);
        BinaryPrimitives.WriteUInt32BigEndian(
            bytes[6..],
            VersionAndVariant | ((time << 2) & 0x0FFF_0000) | (time & 0x3FFF)
        );
        BinaryPrimitives.WriteUInt16BigEndian(bytes[10..], (ushort)id);
        BinaryPrimitives.WriteUInt32BigEndian(bytes[12..], (uint)origin.PoolId);
        return new Guid(bytes, bigEndian: true);
    }

    /// <summary>Where the volume was created; null if the UUID is of another kind.</summary>
    public static VolumePlace? OriginOf(Guid uuid) =>
        VolumeObjects.OriginOf(uuid) is var (pool, id) ? new VolumePlace(pool, VolumeObjects.IdOf(id)) : null;
}
