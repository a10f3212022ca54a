using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// Tells the cluster's own work from what users do with their data. Gateways and monitors poll their records all the
/// time, so these operations count neither as heat nor as clients' requests. The object's name decides wherever it can,
/// because clients of older releases do not mark such operations.
/// </summary>
internal static class Housekeeping
{
    /// <summary>Whether an operation moves an object between tiers, or is for the cluster's own records.</summary>
    public static bool Includes(ClientOperation operation, ClusterMap map)
    {
        string name = operation.Object.Name;
        if (operation.IsMover || name.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal))
        {
            return operation.IsMover;
        }

        if (VolumeObjects.Contains(name) || name == VolumeObjects.UsageLedger)
        {
            return true;
        }

        // A long download is marked as background too, so the mark counts only for objects without buckets' data.
        return map.FindPool(operation.Pool) is { } pool
            && map.OwnerOf(pool) is var owner
            && (
                owner.Application == PoolInfo.MirrorApplication
                || (
                    (operation.Flags & OperationFlags.Background) != 0
                    && ProtectedPools.IsOfS3(owner)
                    && !name.StartsWith(TierWishes.BucketDataPrefix, StringComparison.Ordinal)
                )
            );
    }
}
