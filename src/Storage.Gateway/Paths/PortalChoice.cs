using System.Buffers.Binary;
using System.Security.Cryptography;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>The rule by which gateways and commands find a target's optimized portal.</summary>
public static class PortalChoice
{
    /// <summary>Chooses the announced gateway's portal if that is up, and else the live portal that ranks highest for
    /// this disk. A portal that comes or goes thus changes the paths of its own share of the disks only.</summary>
    /// <param name="portals">The portals of the target's protocol.</param>
    /// <param name="disk">The target's <see cref="Target.Uuid"/>.</param>
    /// <param name="announced">What <see cref="AnnouncedPath.GatewayOf"/> says of its volume.</param>
    /// <returns>Null if no portal is up.</returns>
    public static TargetPortal? Choose(IEnumerable<TargetPortal> portals, Guid disk, string? announced)
    {
        TargetPortal[] live = [.. portals.Where(portal => portal.IsUp)];
        return Array.Find(live, portal => portal.OpenerName == announced)
            ?? live.MaxBy(portal => RankOf(disk, portal.Id));
    }

    private static ulong RankOf(Guid disk, ushort portal)
    {
        Span<byte> key = stackalloc byte[18];
        disk.TryWriteBytes(key);
        BinaryPrimitives.WriteUInt16LittleEndian(key[16..], portal);
        return BinaryPrimitives.ReadUInt64LittleEndian(SHA256.HashData(key));
    }
}
