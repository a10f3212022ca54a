using Storage.Monitor.Status;
using Storage.Reactor.Metrics;
using Storage.Rpc.Admin;
using HealthCode = Storage.Cluster.HealthCode;
using HealthCodes = Storage.Cluster.HealthCodes;

namespace Storage.Observability;

/// <summary>The cluster under the names that dashboards and alerts for Ceph ask for.</summary>
public static class CephMetrics
{
    /// <param name="page">Takes them.</param>
    /// <param name="cluster">The cluster.</param>
    /// <param name="daemons">For hosts and versions.</param>
    public static void Write(MetricPage page, ClusterPicture cluster, IEnumerable<ScrapeTarget> daemons)
    {
        StatusReply status = cluster.Status;
        ILookup<string, ScrapeTarget> known = daemons.ToLookup(daemon => daemon.Name);
        WriteHealth(page, cluster);
        page.Gauge("ceph_cluster_total_bytes", "Disks").Add(status.Usage.TotalBytes);
        page.Gauge("ceph_cluster_total_used_bytes", "All copies").Add(status.Usage.UsedBytes);
        page.Gauge("ceph_cluster_total_used_raw_bytes", "All copies").Add(status.Usage.UsedBytes);
        page.Gauge("ceph_num_objects_degraded", "Copies that are missing").Add(status.Recovery.DegradedObjects);
        page.Gauge("ceph_num_objects_misplaced", "Copies that have to move").Add(status.Recovery.MisplacedObjects);
        page.Gauge("ceph_num_objects_unfound", "Objects without a known copy").Add(status.Recovery.UnfoundObjects);
        foreach (string name in status.Quorum.Monitors)
        {
            ScrapeTarget? daemon = known["mon." + name].FirstOrDefault();
            (string, string) of = ("ceph_daemon", "mon." + name);
            page.Gauge("ceph_mon_quorum_status", "Whether the leader hears it")
                .Add(status.Quorum.InQuorum.Contains(name), of);
            page.Gauge("ceph_mon_metadata", "Where it is")
                .Add(1, of, ("hostname", daemon?.Host ?? ""), VersionOf(daemon));
        }

        foreach (ScrapeTarget gateway in known.SelectMany(some => some).Where(daemon => daemon.Role == "s3"))
        {
            page.Gauge("ceph_rgw_metadata", "Where it is")
                .Add(1, ("ceph_daemon", "rgw." + gateway.Address), ("hostname", gateway.Host), VersionOf(gateway));
        }

        foreach (OsdInfo osd in cluster.Osds)
        {
            Write(page, osd, known[$"osd.{osd.Id}"].FirstOrDefault());
        }

        foreach (PoolInfo pool in cluster.Pools)
        {
            Write(page, pool);
        }
    }

    private static (string, string) VersionOf(ScrapeTarget? daemon) => ("ceph_version", $"storage {daemon?.Build}");

    private static void WriteHealth(MetricPage page, ClusterPicture cluster)
    {
        page.Gauge("ceph_health_status", "0 ok, 1 warning, 2 error").Add((int)cluster.Status.Health - 1);
        page.Gauge("ceph_healthcheck_slow_ops", "Operations that wait for long")
            .Add(cluster.Osds.Sum(osd => osd.SlowOperations));
        MetricFamily checks = page.Gauge("ceph_health_detail", "Whether a check is raised");
        foreach (HealthCode code in HealthCodes.ByName)
        {
            HealthCheck? check = cluster.Check(code);
            string name =
                code == HealthCodes.PoolNearFull ? "POOL_NEAR_FULL"
                : code == HealthCodes.CertificateExpiring ? "CEPHADM_CERT_WARNING"
                : code == HealthCodes.CertificateExpired ? "CEPHADM_CERT_ERROR"
                : code.Name;
            checks.Add(
                check is not null,
                ("name", name),
                ("severity", check?.Severity == HealthStatus.Err ? "HEALTH_ERR" : "HEALTH_WARN")
            );
        }

        bool isHostDown = cluster
            .Osds.Where(osd => osd.In)
            .GroupBy(ClusterPicture.HostOf)
            .Any(host => !host.Any(osd => osd.Up));
        checks.Add(
            isHostDown && cluster.Check(HealthCodes.OsdDown) is not null,
            ("name", "OSD_HOST_DOWN"),
            ("severity", "HEALTH_WARN")
        );
    }

    private static void Write(MetricPage page, OsdInfo osd, ScrapeTarget? daemon)
    {
        (string, string) of = ("ceph_daemon", $"osd.{osd.Id}");
        IoTotals io = osd.Totals;
        page.Gauge("ceph_osd_metadata", "Where it is")
            .Add(1, of, ("hostname", ClusterPicture.HostOf(osd)), ("device_class", osd.DeviceClass), VersionOf(daemon));
        page.Gauge("ceph_daemon_health_metrics", "Operations that wait for long")
            .Add(osd.SlowOperations, of, ("type", HealthCodes.SlowOps.Name));
        Add(
            page.Gauge,
            "osd",
            of,
            ("up", osd.Up ? 1 : 0),
            ("in", osd.In ? 1 : 0),
            ("weight", osd.Reweight),
            ("numpg", osd.Pgs),
            ("stat_bytes", osd.TotalBytes),
            ("stat_bytes_used", osd.UsedBytes),
            ("apply_latency_ms", osd.CommitLatencyMs),
            ("commit_latency_ms", osd.CommitLatencyMs)
        );
        Add(
            page.Counter,
            "osd",
            of,
            ("op_r", io.Reads),
            ("op_w", io.Writes),
            ("op_r_out_bytes", io.ReadBytes),
            ("op_w_in_bytes", io.WriteBytes),
            ("op_r_latency_sum", io.ReadSeconds),
            ("op_r_latency_count", io.Reads),
            ("op_w_latency_sum", io.WriteSeconds),
            ("op_w_latency_count", io.Writes),
            ("recovery_ops", osd.RecoveryObjects)
        );
    }

    private static void Write(MetricPage page, PoolInfo pool)
    {
        (string, string) of = ("pool_id", $"{pool.Id}");
        (string type, string description) =
            pool.Type == PoolType.Erasure
                ? ("erasure", $"ec:{pool.DataChunks}+{pool.CodingChunks}")
                : ("replicated", $"replica:{pool.Size}");
        double rawPerByte = (double)pool.Size / ClusterPicture.MembersToRead(pool);
        page.Gauge("ceph_pool_metadata", "Its name")
            .Add(1, of, ("name", pool.Name), ("type", type), ("description", description));
        Add(
            page.Gauge,
            "pool",
            of,
            ("stored", pool.StoredBytes),
            ("stored_raw", pool.StoredBytes * rawPerByte),
            ("bytes_used", pool.UsedBytes),
            ("max_avail", pool.AvailableBytes),
            ("avail_raw", pool.AvailableBytes * rawPerByte),
            ("objects", pool.Objects),
            ("quota_bytes", pool.QuotaBytes),
            ("quota_objects", pool.QuotaObjects),
            ("percent_used", pool.StoredBytes / Math.Max(1.0, pool.StoredBytes + pool.AvailableBytes))
        );
        Add(
            page.Counter,
            "pool",
            of,
            ("rd", pool.Totals.Reads),
            ("wr", pool.Totals.Writes),
            ("rd_bytes", pool.Totals.ReadBytes),
            ("wr_bytes", pool.Totals.WriteBytes)
        );
        Add(
            page.Gauge,
            "pg",
            of,
            [("total", pool.PgNum), .. PgStates.Words.Select(word => (word, (double)ClusterPicture.Count(pool, word)))]
        );
    }

    private static void Add(
        Func<string, string, MetricFamily> family,
        string subject,
        (string, string) label,
        params (string Name, double Value)[] values
    )
    {
        foreach ((string name, double value) in values)
        {
            family($"ceph_{subject}_{name}", "As in Ceph").Add(value, label);
        }
    }
}
