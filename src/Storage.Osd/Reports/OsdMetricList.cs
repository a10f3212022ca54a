using Storage.Reactor.Metrics;

namespace Storage.Osd;

/// <summary>What an OSD tells a scraper.</summary>
internal static class OsdMetricList
{
    public static void Write(
        MetricPage page,
        OsdState state,
        HostedGroups groups,
        int splits,
        OperationsUnderWay operations
    )
    {
        OsdCounters counted = state.Counters;
        page.Counter("storage_osd_operations_total", "Clients' operations")
            .Add(counted.Reads, ("op", "read"))
            .Add(counted.Writes, ("op", "write"));
        page.Counter("storage_osd_bytes_total", "Clients' data")
            .Add(counted.ReadBytes, ("op", "read"))
            .Add(counted.WriteBytes, ("op", "write"));
        page.Histogram("storage_osd_operation_seconds", "From arrival to answer")
            .Add(counted.ReadLatency, ("op", "read"))
            .Add(counted.WriteLatency, ("op", "write"))
            .Add(counted.MetadataLatency, ("op", "metadata"));
        page.Histogram("storage_osd_queue_seconds", "Waits for a PG or an object").Add(counted.QueueLatency);
        page.Histogram("storage_osd_commit_seconds", "Until this disk has a transaction").Add(counted.CommitLatency);
        page.Gauge("storage_osd_queue_operations", "Operations under way").Add(operations.Count);
        page.Counter("storage_osd_metadata_fetches_total", "Reads of metadata that other threads did for the loop")
            .Add(state.Store.Fetcher.Fetches);
        page.Counter("storage_osd_fetching_operations_total", "Clients' operations that have waited for such a read")
            .Add(counted.FetchingOperations);
        page.Counter("storage_osd_metadata_blocking_reads_total", "Blocks of metadata whose read stopped the loop")
            .Add(state.Store.Fetcher.BlockingReads);
        page.Gauge("storage_osd_hosted_pgs", "PGs on this disk").Add(groups.Count);
        page.Gauge("storage_osd_resharing_pgs", "PGs that have yet to be searched for blocks that are stored twice")
            .Add(groups.Resharing);
        page.Gauge("storage_osd_splitting_pgs", "PGs whose split has left work for the background").Add(splits);
        page.Counter("storage_osd_recovery_bytes_total", "Data copied for recovery and backfill")
            .Add(counted.RecoveryBytes);
        page.Counter("storage_osd_recovery_objects_total", "Objects whose copying was begun")
            .Add(counted.RecoveryObjects);
        page.Counter("storage_osd_read_errors_total", "Objects found damaged on this disk").Add(counted.ReadErrors);
        page.Counter("storage_osd_repairs_total", "Damaged objects that were repaired").Add(counted.RepairedErrors);
        page.Counter("storage_osd_write_losses_total", "Times that this disk was found to have lost confirmed writes")
            .Add(state.Losses.Count);
        page.Counter("storage_osd_scrubs_total", "Scrubs led to their end").Add(counted.Scrubs);
        page.Counter("storage_osd_scrub_bytes_total", "Data read to compare copies").Add(counted.ScrubbedBytes);
        page.Counter("storage_osd_trimmed_clones_total", "Objects of removed snapshots that were freed")
            .Add(counted.TrimmedClones);
        page.Counter("storage_osd_reshared_bytes_total", "Data of snapshots that was stored twice and is shared again")
            .Add(counted.ResharedBytes);
        page.Counter("storage_osd_direct_reads_total", "Reads that clients sent here and not to the primary")
            .Add(counted.DirectReads, ("result", "served"))
            .Add(counted.RefusedDirectReads, ("result", "refused"));
        page.Counter("storage_osd_delayed_large_writes_total", "Large writes that waited for the sake of small ones")
            .Add(counted.DelayedLargeWrites);
        page.Counter("storage_osd_shard_reads_total", "Reads of shards that it asked for").Add(counted.ShardReads);
        page.Counter("storage_osd_slow_shard_reads_total", "Reads of shards whose answer was late")
            .Add(counted.SlowShardReads);
        page.Counter("storage_osd_decoded_bytes_total", "Data computed from other shards").Add(counted.DecodedBytes);
        page.Counter("storage_osd_parity_rows_total", "Rows of 4 KiB in each shard whose parity was computed")
            .Add(counted.DeltaRows, ("method", "delta"))
            .Add(counted.EncodedRows, ("method", "encode"));
        page.Counter("storage_osd_undone_writes_total", "Unacknowledged writes to shards that were rolled back")
            .Add(counted.UndoneWrites);
        ReadCacheMetrics.Write(page, state.Store);
    }
}
