using Storage.Monitor.Status;
using Storage.Reactor.Metrics;
using Storage.Rpc.Admin;
using DataStates = Storage.Cluster.DataStates;
using HealthCode = Storage.Cluster.HealthCode;
using HealthCodes = Storage.Cluster.HealthCodes;

namespace Storage.Observability;

/// <summary>Metrics of the cluster as a whole.</summary>
public static class ClusterMetrics
{
    /// <summary>Adds the figures of the whole cluster to a page of metrics.</summary>
    public static void Write(MetricPage page, ClusterPicture cluster)
    {
        StatusReply status = cluster.Status;
        page.Gauge("storage_map_epoch", "The map that all of the cluster's figures are of").Add(status.Epoch);
        page.Gauge("storage_health_status", "0 ok, 1 warning, 2 error").Add((int)status.Health - 1);
        foreach (HealthCode code in HealthCodes.ByName)
        {
            page.Gauge("storage_health_check", "0 not raised or muted, 1 warning, 2 error")
                .Add((int)(cluster.Check(code)?.Severity ?? HealthStatus.Ok) - 1, ("code", code.Name));
        }

        foreach (HostInMaintenance host in status.Maintenance)
        {
            page.Gauge("storage_host_maintenance_timestamp_seconds", "Since when a host is in maintenance")
                .Add(host.SinceUnixMs / 1000.0, ("osd_host", host.Name));
        }

        foreach (HostInDrain host in status.Drains)
        {
            page.Gauge("storage_host_drain_timestamp_seconds", "Since when a host is drained for its removal")
                .Add(host.SinceUnixMs / 1000.0, ("osd_host", host.Name));
        }

        page.Gauge("storage_volumes_protection_lapsed", "Volumes that have lost a schedule or mirror, unless muted")
            .Add((long)(cluster.Check(HealthCodes.ProtectionLapsed)?.Count ?? 0));
        page.Gauge("storage_daemons_crashing", "Daemons with three or more crashes within a day, unless muted")
            .Add((long)(cluster.Check(HealthCodes.DaemonCrashing)?.Count ?? 0));
        foreach (string name in status.Quorum.Monitors)
        {
            page.Gauge("storage_mon_in_quorum", "Whether the leader hears it")
                .Add(status.Quorum.InQuorum.Contains(name), ("mon", "mon." + name));
        }

        // Gateways of older releases on one machine have one name.
        foreach (GatewayInfo gateway in status.Gateways?.Daemons.DistinctBy(gateway => gateway.Name) ?? [])
        {
            Write(page, gateway);
        }

        page.Gauge("storage_shares", "Shares that block gateways are told to serve").Add(status.Shares);
        page.Gauge("storage_cluster_size_bytes", "Disks of the OSDs that are up").Add(status.Usage.TotalBytes);
        page.Gauge("storage_cluster_used_bytes", "All copies and shards").Add(status.Usage.UsedBytes);
        page.Gauge("storage_cluster_available_bytes", "Room for copies until disks are full")
            .Add(status.Usage.AvailableBytes);
        page.Gauge("storage_trash_pools", "Removed pools that can be restored").Add(status.Usage.TrashPools);
        page.Gauge("storage_trash_used_bytes", "All copies and shards of those pools").Add(status.Usage.TrashBytes);
        page.Gauge("storage_objects_degraded", "Copies and shards that are missing")
            .Add(status.Recovery.DegradedObjects);
        page.Gauge("storage_objects_misplaced", "Copies and shards that have to move")
            .Add(status.Recovery.MisplacedObjects);
        page.Gauge("storage_objects_unfound", "Objects without a known copy, or with too few shards")
            .Add(status.Recovery.UnfoundObjects);
        page.Gauge("storage_objects_lost", "Objects with bytes that were given up and not written since")
            .Add(status.Recovery.LostObjects);
        page.Gauge("storage_pgs_unverified", "PGs whose copies are not known to be equal")
            .Add(status.Pgs - status.Proof.VerifiedPgs);
        if (status.Proof.VerifiedPgs > 0)
        {
            page.Gauge("storage_verified_since_timestamp_seconds", "All copies of the other PGs were compared since")
                .Add(status.Proof.SinceUnixMs / 1000);
        }

        foreach (OsdInfo osd in cluster.Osds)
        {
            Write(page, osd);
        }

        foreach (PoolInfo pool in cluster.Pools)
        {
            Write(page, pool);
            TierMetrics.Write(page, pool);
        }
    }

    private static void Write(MetricPage page, GatewayInfo gateway)
    {
        (string, string) of = ("gateway", gateway.Name),
            kind = ("kind", gateway.Kind);
        page.Gauge("storage_gateway_info", "Where it is")
            .Add(1, of, kind, ("gateway_host", gateway.Host), ("build", gateway.Build));
        page.Gauge("storage_gateway_up", "Whether it reports to the monitors").Add(gateway.State == "up", of, kind);
        page.Gauge("storage_gateway_stopped", "Whether it was stopped on purpose")
            .Add(gateway.State == "stopped", of, kind);
    }

    private static void Write(MetricPage page, OsdInfo osd)
    {
        (string, string) of = ("osd", $"osd.{osd.Id}");
        page.Gauge("storage_osd_info", "Where it is")
            .Add(1, of, ("osd_host", ClusterPicture.HostOf(osd)), ("class", osd.DeviceClass), ("device", osd.Device));
        page.Gauge("storage_osd_up", "Whether it serves").Add(osd.Up, of);
        page.Gauge("storage_osd_in", "Whether data is placed on it").Add(osd.In, of);
        page.Gauge("storage_osd_stopped", "Whether it was stopped in order").Add(osd.Stopped, of);
        page.Gauge("storage_osd_pgs", "PGs of which it is a member").Add(osd.Pgs, of);
        page.Gauge("storage_osd_primary_pgs", "PGs that it leads").Add(osd.PrimaryPgs, of);
        page.Gauge("storage_osd_sick", "Whether health names its disk or link as sick")
            .Add(osd.Sickness is not null, of);
        foreach (OsdDeviceInfo device in osd.Devices)
        {
            page.Gauge("storage_osd_device_latency_seconds", "Mean of the device's requests in the last seconds")
                .Add(device.LatencyMs / 1000, of, ("used_for", device.Role));
            page.Gauge("storage_osd_device_stall_seconds", "How long it has waited for the device's oldest request")
                .Add(device.StallMs / 1000, of, ("used_for", device.Role));
        }

        if (osd.Memory is { } memory)
        {
            page.Gauge("storage_osd_memory_target_bytes", "The memory target in force").Add(memory.TargetBytes, of);
        }

        if (osd.Database is { } database)
        {
            page.Gauge("storage_osd_database_size_bytes", "Its database's file system").Add(database.TotalBytes, of);
            page.Gauge("storage_osd_database_used_bytes", "Its database").Add(database.UsedBytes, of);
            page.Gauge("storage_osd_database_available_bytes", "What its database may still grow by")
                .Add(database.AvailableBytes, of);
        }

        // An OSD on files has a series too, so that the alert's metric exists in every cluster.
        foreach (DiskHealthInfo disk in osd.Disks.DefaultIfEmpty(new DiskHealthInfo { State = "unknown" }))
        {
            Write(
                page,
                disk,
                [of, ("osd_host", ClusterPicture.HostOf(osd)), ("device", disk.Device), ("serial", disk.Serial)]
            );
        }
    }

    private static void Write(MetricPage page, DiskHealthInfo disk, (string, string)[] of)
    {
        page.Gauge("storage_osd_disk_failing", "Whether SMART says so").Add(disk.State == "failing", of);
        page.Gauge("storage_osd_disk_smart_known", "Whether its SMART data is read").Add(disk.State != "unknown", of);
        if (disk.HasTemperatureCelsius)
        {
            page.Gauge("storage_osd_disk_temperature_celsius", "By SMART").Add(disk.TemperatureCelsius, of);
        }

        if (disk.HasWearPercent)
        {
            page.Gauge("storage_osd_disk_wear_ratio", "Of its rated writes").Add(disk.WearPercent / 100.0, of);
        }
    }

    private static void Write(MetricPage page, PoolInfo pool)
    {
        (string, string) of = ("pool", pool.Name),
            read = ("op", "read"),
            write = ("op", "write");
        IoTotals io = pool.Totals;
        page.Counter("storage_pool_operations_total", "Clients' operations")
            .Add(io.Reads, of, read)
            .Add(io.Writes, of, write);
        page.Counter("storage_pool_bytes_total", "Their data")
            .Add(io.ReadBytes, of, read)
            .Add(io.WriteBytes, of, write);
        page.Counter("storage_pool_operation_seconds_total", "Their time")
            .Add(io.ReadSeconds, of, read)
            .Add(io.WriteSeconds, of, write);
        string redundancy = pool.Type == PoolType.Erasure ? pool.Redundancy : $"{pool.Size}";
        page.Gauge("storage_pool_info", "Its copies, or its data and parity shards")
            .Add(1, of, ("redundancy", redundancy));
        page.Gauge("storage_pool_health", DataStates.Legend).Add((int)DataStates.Parse(pool.Health), of);
        page.Gauge("storage_pool_pgs", "Its PGs").Add(pool.PgNum, of);
        foreach (string word in PgStates.Words)
        {
            page.Gauge("storage_pool_pgs_in_state", "A PG has several")
                .Add(ClusterPicture.Count(pool, word), of, ("state", word));
        }

        // After an election a gap is truer than a pool that seems to have shrunk.
        if (pool.UnreportedPgs == 0)
        {
            page.Gauge("storage_pool_objects", "Its objects").Add(pool.Objects, of);
            page.Gauge("storage_pool_stored_bytes", "Clients' data, once").Add(pool.StoredBytes, of);
            page.Gauge("storage_pool_used_bytes", "All copies or shards on the disks").Add(pool.UsedBytes, of);
            page.Gauge("storage_pool_available_bytes", "What clients can still write").Add(pool.AvailableBytes, of);
        }
    }
}
