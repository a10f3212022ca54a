using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Which tiers an object may or must lie in, whatever its heat. A tier that drains is never chosen.</summary>
internal static class TierChoice
{
    private const string VolumePrefix = "volume_";

    /// <summary>Whether an object has the data of a volume or of a bucket.</summary>
    public static bool IsData(GroupState group, string name) =>
        name.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal)
        || (name.StartsWith(TierWishes.BucketDataPrefix, StringComparison.Ordinal) && IsOfS3(group));

    /// <summary>Whether an object's name shows it to be a header, a map, a directory or an index. Those are small, and
    /// many requests wait for each, so they belong into the fastest tier. So does any other object with an
    /// omap.</summary>
    public static bool IsMetadata(GroupState group, string name) =>
        !IsData(group, name) && (name.StartsWith(VolumePrefix, StringComparison.Ordinal) || IsOfS3(group));

    /// <summary>Where an object belongs by its name; <see cref="TierWish.Auto"/> if its heat decides.</summary>
    public static TierWish WishOf(GroupState group, string name) =>
        IsMetadata(group, name) ? TierWish.Fast : group.Map.TierWishes.Find(group.Pool.OwnerId, name);

    /// <summary>The pool of the fastest tier; 0 if there is none.</summary>
    public static long Fastest(PoolTiering tiering)
    {
        int index = 0;
        while (index < tiering.Tiers.Count && tiering.Tiers[index].IsDraining)
        {
            index++;
        }

        return index < tiering.Tiers.Count ? tiering.Tiers[index].Pool : 0;
    }

    /// <summary>The pool of the slowest tier; 0 if there is none.</summary>
    public static long Slowest(PoolTiering tiering)
    {
        int index = tiering.Tiers.Count - 1;
        while (index >= 0 && tiering.Tiers[index].IsDraining)
        {
            index--;
        }

        return index >= 0 ? tiering.Tiers[index].Pool : 0;
    }

    /// <summary>Whether a tier is open, and has a faster one above it.</summary>
    public static bool HasFaster(PoolInfo tier) =>
        tier.Tiering is { } tiering && tiering.IsOpen(tier.Id) && Fastest(tiering) != tier.Id;

    /// <summary>Whether a tier is open, and has a slower one below it.</summary>
    public static bool HasSlower(PoolInfo tier) =>
        tier.Tiering is { } tiering && tiering.IsOpen(tier.Id) && Slowest(tiering) != tier.Id;

    /// <summary>The pools of the tiers above one, fastest first.</summary>
    public static long[] Above(PoolInfo tier) => Open(tier.Tiering!.Tiers.TakeWhile(other => other.Pool != tier.Id));

    /// <summary>The pools of the tiers below one, fastest first.</summary>
    public static long[] Below(PoolInfo tier) => Open(tier.Tiering!.Tiers.Skip(tier.Tiering.IndexOf(tier.Id) + 1));

    /// <summary>The pools of the other tiers: the slower ones, then the faster ones, each with the nearest
    /// first.</summary>
    public static long[] Others(PoolInfo tier) => [.. Below(tier), .. Enumerable.Reverse(Above(tier))];

    /// <summary>The pools to which an object has to move, in the order in which to try them; none if it may
    /// stay.</summary>
    /// <param name="tier">Where it lies.</param>
    /// <param name="wish">See <see cref="WishOf"/>.</param>
    public static long[] TargetsOf(PoolInfo tier, TierWish wish) =>
        (tier.Tiering!.IsOpen(tier.Id), wish) switch
        {
            (true, TierWish.Auto) => [],
            (true, TierWish.Fast) => Above(tier),
            (true, _) => [.. Below(tier).TakeLast(1)],
            (false, TierWish.Auto) => Others(tier),
            (false, TierWish.Fast) => Open(tier.Tiering.Tiers),
            (false, _) => Open(tier.Tiering.Tiers.Reverse()),
        };

    private static bool IsOfS3(GroupState group) => ProtectedPools.IsOfS3(group.Map.OwnerOf(group.Pool));

    private static long[] Open(IEnumerable<PoolTier> tiers) =>
        [.. tiers.Where(tier => !tier.IsDraining).Select(tier => tier.Pool)];
}
