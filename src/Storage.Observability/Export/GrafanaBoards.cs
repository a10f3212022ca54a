using System.Text.Json.Nodes;

namespace Storage.Observability;

/// <summary>Dashboards for Grafana 10 and later. In a query, <c>{#</c> opens a selector of the chosen cluster and
/// <c>[#]</c> is the range of a rate.</summary>
public static class GrafanaBoards
{
    private const int Columns = 24;
    private const string Osd = "{#,daemon=~\"$osd\"}";

    /// <summary>Each with the name of its file.</summary>
    public static IEnumerable<(string Name, JsonObject Board)> All =>
        [
            Board(
                "cluster",
                "cluster",
                null,
                Stat("Health: 0 ok, 1 warning, 2 error", "none", "max(storage_health_status{#})"),
                Stat("OSDs down", "none", "sum(1 - storage_osd_up{#})"),
                Stat("Monitors down", "none", "sum(1 - storage_mon_in_quorum{#})"),
                Stat("PGs not verified", "none", "max(storage_pgs_unverified{#})"),
                Rate("Operations", "iops", "op", "storage_osd_operations_total{#}"),
                Rate("Throughput", "binBps", "op", "storage_osd_bytes_total{#}"),
                Slowest("Latency", "op", "storage_osd_operation_seconds_bucket{#}"),
                Rate("Recovery", "binBps", "host", "storage_osd_recovery_bytes_total{#}"),
                Sum("Stored", "bytes", "pool", "storage_pool_stored_bytes{#}"),
                Sum("Available", "bytes", "pool", "storage_pool_available_bytes{#}"),
                Sum("Used on the disks", "bytes", "pool", "storage_pool_used_bytes{#}"),
                Rate("Decoded from other shards", "binBps", "host", "storage_osd_decoded_bytes_total{#}"),
                Sum("PGs", "none", "state", "storage_pool_pgs_in_state{#} > 0"),
                Rate("Processor", "percentunit", "role", "storage_daemon_cpu_seconds_total{#}")
            ),
            Board(
                "osd",
                "OSDs",
                Variable("osd", "label_values(storage_osd_up{cluster=\"$cluster\"}, osd)", several: true),
                Rate("Operations", "iops", "daemon", "storage_osd_operations_total" + Osd),
                Rate("Throughput", "binBps", "daemon", "storage_osd_bytes_total" + Osd),
                Slowest("Disk commits", "daemon", "storage_osd_commit_seconds_bucket" + Osd),
                Sum("Operations under way", "none", "daemon", "storage_osd_queue_operations" + Osd),
                Sum("Fill", "percentunit", "daemon", $"storage_disk_used_bytes{Osd} / storage_disk_size_bytes{Osd}"),
                Sum("Room for the database", "bytes", "osd", "storage_osd_database_available_bytes{#,osd=~\"$osd\"}"),
                Sum("Waiting for defragmentation", "bytes", "daemon", "storage_disk_fragmented_bytes" + Osd),
                Sum("Journal", "bytes", "daemon", "storage_disk_journal_bytes" + Osd),
                Rate("Cache", "ops", "result", "storage_disk_cache_lookups_total" + Osd),
                Rate("Scrub", "binBps", "daemon", "storage_osd_scrub_bytes_total" + Osd),
                Sum("Damaged objects found", "none", "daemon", "storage_osd_read_errors_total" + Osd),
                Rate("Reads of shards", "iops", "daemon", "storage_osd_shard_reads_total" + Osd),
                Rate("Late reads of shards", "iops", "daemon", "storage_osd_slow_shard_reads_total" + Osd),
                Rate("Reads that skip the primary", "iops", "result", "storage_osd_direct_reads_total" + Osd),
                Rate("Rows of parity", "ops", "method", "storage_osd_parity_rows_total" + Osd),
                Sum("Writes rolled back", "none", "daemon", "storage_osd_undone_writes_total" + Osd),
                Sum("Memory", "bytes", "daemon", "storage_daemon_memory_bytes" + Osd)
            ),
            Board(
                "tiers",
                "tiers",
                null,
                Sum("Stored", "bytes", "pool, tier", "storage_pool_tier_stored_bytes{#}"),
                Sum("Available", "bytes", "pool, tier", "storage_pool_tier_available_bytes{#}"),
                Sum("Hit rate", "percentunit", "pool, tier", "storage_pool_tier_hit_ratio{#}"),
                Rate("Requests", "iops", "pool, tier", "storage_pool_tier_requests_total{#}"),
                Rate("Moved", "binBps", "pool, direction", "storage_pool_tier_moved_bytes_total{#}"),
                Sum("Waiting to move out", "bytes", "pool, tier", "storage_pool_tier_moving_bytes{#}"),
                Sum("Volumes", "bytes", "pool, namespace, volume, tier", "storage_volume_tier_bytes{#}"),
                Rate("Read caches of OSDs", "ops", "result", "storage_osd_read_cache_lookups_total{#}")
            ),
            Board(
                "volumes",
                "volumes and buckets",
                null,
                Rate("Volumes: requests", "iops", "pool, namespace, volume", "storage_volume_operations_total{#}"),
                Rate("Volumes: throughput", "binBps", "pool, namespace, volume", "storage_volume_bytes_total{#}"),
                Slowest("NBD latency", "op", "storage_nbd_request_seconds_bucket{#}"),
                Slowest("vhost latency", "op", "storage_vhost_request_seconds_bucket{#}"),
                Sum("Volumes: space", "bytes", "pool, namespace, volume", "storage_volume_used_bytes{#}"),
                Rate("Buckets: requests", "reqps", "bucket", "storage_bucket_requests_total{#}"),
                Rate("Users: throughput", "binBps", "user", "storage_bucket_bytes_total{#}"),
                Slowest("S3 latency", "op", "storage_s3_request_seconds_bucket{#}"),
                Sum("Buckets: space", "bytes", "bucket", "storage_bucket_used_bytes{#}"),
                Rate("Volumes: errors", "ops", "pool, namespace, volume", "storage_volume_errors_total{#}"),
                Rate("S3 answers", "reqps", "code", "storage_s3_responses_total{#}"),
                Slowest("iSCSI latency", "op", "storage_iscsi_request_seconds_bucket{#}"),
                Slowest("NVMe/TCP latency", "op", "storage_nvme_request_seconds_bucket{#}")
            ),
        ];

    private static JsonObject Source => new() { ["type"] = "prometheus", ["uid"] = "${source}" };

    private static (string, JsonObject) Board(
        string name,
        string title,
        JsonObject? variable,
        params JsonObject[] panels
    )
    {
        int x = 0,
            y = 0,
            id = 0;
        foreach (JsonObject panel in panels)
        {
            (int width, int height) = (string?)panel["type"] == "stat" ? (6, 4) : (12, 8);
            panel["id"] = ++id;
            panel["gridPos"] = new JsonObject
            {
                ["x"] = x,
                ["y"] = y,
                ["w"] = width,
                ["h"] = height,
            };
            (x, y) = x + width < Columns ? (x + width, y) : (0, y + height);
        }

        JsonObject?[] variables =
        [
            new()
            {
                ["name"] = "source",
                ["type"] = "datasource",
                ["query"] = "prometheus",
            },
            Variable("cluster", "label_values(storage_health_status, cluster)", several: false),
            variable,
        ];
        return (
            name + ".json",
            new JsonObject
            {
                ["uid"] = "storage-" + name,
                ["title"] = "Storage: " + title,
                ["tags"] = new JsonArray("storage"),
                ["schemaVersion"] = 38,
                ["refresh"] = "10s",
                ["time"] = new JsonObject { ["from"] = "now-1h", ["to"] = "now" },
                ["templating"] = new JsonObject { ["list"] = new JsonArray([.. variables.OfType<JsonObject>()]) },
                ["panels"] = new JsonArray(panels),
            }
        );
    }

    private static JsonObject Variable(string name, string query, bool several) =>
        new()
        {
            ["name"] = name,
            ["type"] = "query",
            ["datasource"] = Source,
            ["query"] = query,
            ["refresh"] = 2,
            ["multi"] = several,
            ["includeAll"] = several,
        };

    private static JsonObject Sum(string title, string unit, string by, string series) =>
        Panel("timeseries", title, unit, by, $"topk(20, sum by ({by}) ({series}))");

    private static JsonObject Rate(string title, string unit, string by, string series) =>
        Sum(title, unit, by, $"rate({series}[#])");

    private static JsonObject Slowest(string title, string by, string series) =>
        Panel(
            "timeseries",
            title + ", 99th percentile",
            "s",
            by,
            $"histogram_quantile(0.99, sum by (le, {by}) (rate({series}[#])))"
        );

    // Green at 0, and only of the present: an old value would be a false "healthy".
    private static JsonObject Stat(string title, string unit, string query)
    {
        JsonObject panel = Panel("stat", title, unit, "cluster", query);
        panel["targets"]![0]!["instant"] = true;
        panel["fieldConfig"]!["defaults"]!["thresholds"] = new JsonObject
        {
            ["mode"] = "absolute",
            ["steps"] = new JsonArray(Step("text", null), Step("green", 0), Step("orange", 1), Step("red", 2)),
        };
        return panel;

        static JsonObject Step(string colour, int? from) => new() { ["color"] = colour, ["value"] = from };
    }

    private static JsonObject Panel(string type, string title, string unit, string by, string query) =>
        new()
        {
            ["type"] = type,
            ["title"] = title,
            ["datasource"] = Source,
            ["fieldConfig"] = new JsonObject
            {
                ["defaults"] = new JsonObject { ["unit"] = unit },
                ["overrides"] = new JsonArray(),
            },
            ["targets"] = new JsonArray(
                new JsonObject
                {
                    ["refId"] = "A",
                    ["expr"] = query.Replace("{#", "{cluster=\"$cluster\"").Replace("[#]", "[$__rate_interval]"),
                    ["legendFormat"] = string.Join(' ', by.Split(", ").Select(label => "{{" + label + "}}")),
                }
            ),
        };
}
