using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Status;

namespace Storage.Monitor.Pools;

/// <summary>Bounds how far a pool passes its quota. Guests may overwrite their blocks at the quota, and each new
/// snapshot lets that take space once more.</summary>
internal static class QuotaExcess
{
    private const int AllowedParts = 10;
    private const long LeastAllowedBytes = 1L << 30;

    /// <summary>Says why a pool takes no further snapshot; null if it takes one.</summary>
    public static string? FindObjection(ClusterMap map, ClusterStatistics statistics, PoolInfo pool)
    {
        if (pool is not { IsFull: true, QuotaBytes: > 0 })
        {
            return null;
        }

        // Only the figures are read, so it does not matter whether a report is stale.
        long stored = PoolUsage
            .ByOwner(map, statistics.Views(map, TimeSpan.Zero, TimeSpan.MaxValue))
            .GetValueOrDefault(pool.Id)
            .Bytes;
        return stored - pool.QuotaBytes > Math.Max(pool.QuotaBytes / AllowedParts, LeastAllowedBytes)
            ? $"pool '{pool.Name}' holds {Amount.Bytes(stored)}, far more than its quota of "
                + $"{Amount.Bytes(pool.QuotaBytes)}: remove snapshots or volumes, or raise the quota with "
                + $"'storage pool set {pool.Name} quota_bytes SIZE'"
            : null;
    }
}
