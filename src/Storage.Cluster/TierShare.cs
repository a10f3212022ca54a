namespace Storage.Cluster;

/// <summary>
/// Bounds a tier that lies on the same disks as a slower one which takes less space, as copies above a code do. By the
/// marks of <see cref="TierFill"/> alone it would grow until the disks are nearly full. The pool would then save
/// nothing, and leave no room for other pools or for healing.
/// </summary>
public static class TierShare
{
    // So little is not worth a slower write, so a small pool stays in its fast tier.
    private const double AlwaysAllowedOfDisks = 0.01;

    /// <summary>Whether one tier bounds another, if they have OSDs in common.</summary>
    /// <param name="map">The map.</param>
    /// <param name="tier">The one that might be bounded.</param>
    /// <param name="other">Any pool of the map.</param>
    public static bool IsBoundedBy(ClusterMap map, PoolInfo tier, PoolInfo other) =>
        map.Level >= FormatLevel.TierShares && IsAboveCheaper(tier, other);

    /// <summary>Whether two open tiers are of one pool, and the second is slower and takes less space.</summary>
    public static bool IsAboveCheaper(PoolInfo tier, PoolInfo other) =>
        tier.Tiering is { } tiering
        && tiering.IsOpen(tier.Id)
        && tiering.IsOpen(other.Id)
        && tiering.IndexOf(other.Id) > tiering.IndexOf(tier.Id)
        && DiskPerByte(other) < DiskPerByte(tier);

    /// <summary>The bytes of data, as clients have written them, that a bounded tier keeps.</summary>
    /// <param name="tier">The tier.</param>
    /// <param name="ratio">The value of <see cref="KnownSettings.TierShareRatio"/>.</param>
    /// <param name="dataBytes">The data of the tier and of those that bound it.</param>
    /// <param name="diskBytes">The size of its disks.</param>
    /// <returns>Infinite if the ratio is 1.</returns>
    public static double MostBytes(PoolInfo tier, double ratio, double dataBytes, double diskBytes) =>
        ratio >= 1
            ? double.PositiveInfinity
            : Math.Max(dataBytes * ratio, diskBytes * AlwaysAllowedOfDisks / DiskPerByte(tier));

    /// <summary>The bytes of disk that a byte of a large object takes in a pool or tier.</summary>
    public static double DiskPerByte(PoolInfo store) => (double)store.Size / (store.Layout?.DataShards ?? 1);
}
