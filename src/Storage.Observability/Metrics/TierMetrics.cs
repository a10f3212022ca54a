using Storage.Reactor.Metrics;
using Storage.Rpc.Admin;

namespace Storage.Observability;

/// <summary>Metrics of the tiers of a pool. They carry the name of the pool that users know; a pool with one tier has
/// none.</summary>
internal static class TierMetrics
{
    public static void Write(MetricPage page, PoolInfo pool)
    {
        foreach ((int rank, PoolTierInfo tier) in pool.Tiers.Index())
        {
            (string, string)[] of = [("pool", pool.Name), ("tier", tier.Name)];
            page.Gauge("storage_pool_tier_info", "Its rank from 0 for the fastest, its devices and its redundancy")
                .Add(1, [.. of, ("rank", $"{rank}"), ("class", tier.DeviceClass), ("redundancy", tier.Redundancy)]);
            page.Gauge("storage_pool_tier_draining", "Whether it is being emptied").Add(tier.Draining, of);
            page.Counter("storage_pool_tier_requests_total", "Clients' requests that it has served")
                .Add(tier.Requests, of);
            page.Counter("storage_pool_tier_request_bytes_total", "Their data").Add(tier.RequestBytes, of);
            page.Gauge("storage_pool_tier_hit_ratio", "Its share of the pool's requests in the last minutes")
                .Add(tier.HitRate, of);
            page.Counter("storage_pool_tier_moved_bytes_total", "Data that has left it for a faster or a slower tier")
                .Add(tier.PromotedBytes, [.. of, ("direction", "up")])
                .Add(tier.DemotedBytes, [.. of, ("direction", "down")]);
            page.Counter("storage_pool_tier_moved_objects_total", "The objects of that data")
                .Add(tier.PromotedObjects, [.. of, ("direction", "up")])
                .Add(tier.DemotedObjects, [.. of, ("direction", "down")]);
            page.Gauge("storage_pool_tier_moving_bytes", "Data that is leaving it, or is chosen to leave next")
                .Add(tier.MovingBytes, of);

            // After an election a gap is truer than a tier that seems to have shrunk.
            if (pool.UnreportedPgs == 0)
            {
                page.Gauge("storage_pool_tier_objects", "Its objects").Add(tier.Objects, of);
                page.Gauge("storage_pool_tier_stored_bytes", "Clients' data, once").Add(tier.StoredBytes, of);
                page.Gauge("storage_pool_tier_used_bytes", "All copies or shards on the disks").Add(tier.UsedBytes, of);
                page.Gauge("storage_pool_tier_available_bytes", "What it can still take").Add(tier.AvailableBytes, of);
            }
        }
    }
}
