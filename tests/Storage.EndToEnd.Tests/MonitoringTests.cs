using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Amazon.S3;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed partial class MonitoringTests(ClusterFixture cluster)
{
    private static readonly HttpClient s_http = new();

    [FactWith("promtool")]
    public async Task RulesAndBoardsAskForWhatDaemonsServeAndADeadOsdRaisesOneAlert()
    {
        await cluster.WholeAsync();
        string folder = cluster.TempFile("monitoring"),
            volume = await UseAsync();
        (await cluster.StorageAsync("monitoring", "export", folder)).Expect();
        (await Tool.RunAsync("promtool", "check", "config", folder + "/prometheus.yml")).Expect();
        Dictionary<string, string> before = [],
            after = [];
        await cluster.WaitAsync("a census", async () =>
            (before = await ScrapeAsync()).Any(one =>
                one.Key.Contains(volume) && one.Key.Contains("kind=\"live\"") && one.Value == "12288"
            )
        );
        string asked = string.Concat(
            Directory.GetFiles(folder, "*", SearchOption.AllDirectories).Select(File.ReadAllText)
        );
        Assert.Empty(
            MetricName()
                .Matches(asked)
                .Select(name => name.Value)
                .Where(name => !name.Contains("_tier_") && !name.Contains("_read_cache_")) // this cluster has neither
                .Except(before.Keys.Select(series => series.Split('{')[0]))
        );

        (await cluster.StorageAsync("fault", "kill", "osd.1", "--for", "60s")).Expect();
        await cluster.WaitAsync("osd.1 down", async () =>
            (after = await ScrapeAsync()).Any(one => one.Key.Contains("code=\"OSD_DOWN\"") && one.Value == "1")
        );
        (await cluster.StorageAsync("fault", "heal")).Expect();

        // Waits of the tests before this one are remembered for a while.
        var input = before
            .Where(one => !one.Key.Contains("longest_wait"))
            .Select(one => new
            {
                series = one.Key,
                values = $"{one.Value}+0x24 "
                    + (after.TryGetValue(one.Key, out string? value) ? value + "+0x24" : "stale"),
            });
        object[] expected = [Firing("115s"), Firing("4m", "{alertname=\"StorageOsdDown\",osd=\"osd.1\"}")];
        await File.WriteAllTextAsync(
            folder + "/test.yml",
            JsonSerializer.Serialize(
                new
                {
                    rule_files = (string[])["alerts.yml"],
                    evaluation_interval = "5s",
                    tests = new[]
                    {
                        new
                        {
                            interval = "5s",
                            input_series = input,
                            promql_expr_test = expected,
                        },
                    },
                }
            )
        );
        (await Tool.RunAsync("promtool", "test", "rules", folder + "/test.yml")).Expect();

        static object Firing(string time, params string[] alerts) =>
            new
            {
                expr = "count by (alertname, osd) (ALERTS{alertstate=\"firing\"})",
                eval_time = time,
                exp_samples = alerts.Select(labels => new { labels, value = 1 }),
            };
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task UsageOutlivesTheGateways()
    {
        await cluster.WholeAsync();
        string name = await UseAsync();
        await cluster.WaitAsync("the ledgers", async () =>
            await RowAsync("volume") == "0,3,0,0,12288,0" && await RowAsync("bucket") == "0,1,0,0,5,0"
        );
        await cluster.KillAsync("nbd.0", "s3.0");
        await cluster.StartAsync("nbd.0", "s3.0");
        using (NbdClient guest = await NbdClient.ConnectAsync(cluster.NbdPort, name))
        {
            await guest.ReadAsync(0, 4096);
        }

        (await cluster.StorageAsync("daemon", "restart", "nbd.0")).Expect();
        Assert.Equal(("1,3,0,0,12288,4096", "0,1,0,0,5,0"), (await RowAsync("volume"), await RowAsync("bucket")));

        async Task<string> RowAsync(string by) =>
            (await cluster.StorageAsync("usage", "--by", by, "--csv"))
                .Expect()
                .Output.Split('\n')
                .Single(line => line.Contains(name))
                .Split(',', 6)[5];
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task ProveSaysWhatIsNotKnownAndFindsDamageBehindTheCache()
    {
        await using OwnCluster own = await OwnCluster.UpAsync(cluster, "proved", 40, "--mons", "1");
        await own.OkAsync("volume", "create", "vm", "--size", "4MiB");
        await own.OkAsync("daemon", "kill", "osd.1");
        using NbdClient guest = await NbdClient.ConnectAsync(own.NbdPort, "vm");
        await guest.WriteAsync(0, [.. Enumerable.Repeat((byte)7, 65536)]);
        Assert.Contains("not verified", (await own.StorageAsync("prove", "volume", "vm")).Expect(1).Output);
        await own.OkAsync("daemon", "start", "osd.1");
        await own.WaitAsync("a receipt", async () =>
            (await own.StorageAsync("status")).Output.Contains("copies:  verified")
        );

        await own.OkAsync("daemon", "restart", "osd.1"); // its journal is written back
        await own.OkAsync("prove", "volume", "vm", "--now");
        await own.OkAsync("fault", "bit-flip", "osd.1", "--count", "12");
        long asked = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        using JsonDocument proof = await own.JsonAsync("prove", "volume", "vm", "--now"),
            counted = await own.JsonAsync("osd", "perf", "osd.1");
        Assert.True(proof.RootElement.GetProperty("since_unix_ms").GetInt64() >= asked);
        Assert.NotEqual(0, proof.RootElement.GetProperty("damage")[0].GetProperty("repaired_objects").GetInt64());
        Assert.NotEqual(
            0,
            counted
                .RootElement.GetProperty("osds")[0]
                .GetProperty("metrics")
                .GetProperty("counters")
                .GetProperty("repaired_errors")
                .GetInt64()
        );
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task ASlowWriteNamesItsDiskAndIsTracedToIt()
    {
        await cluster.WholeAsync();
        using var collector = new HttpListener { Prefixes = { $"http://127.0.0.1:{cluster.PortBase + 39}/" } };
        collector.Start();
        Task collected = CollectAsync(collector);
        await cluster.StopAsync("nbd.0", "s3.0");
        var traced = new Dictionary<string, string>
        {
            ["OTEL_EXPORTER_OTLP_ENDPOINT"] = collector.Prefixes.First(),
            ["OTEL_EXPORTER_OTLP_PROTOCOL"] = "http/protobuf",
            ["OTEL_BSP_SCHEDULE_DELAY"] = "200",
            ["STORAGE_TRACE_EVERY"] = "1",
        };
        (
            await Tool.RunAsync(
                traced,
                cluster.Root + "/cluster/storage",
                "--data",
                cluster.Data,
                "daemon",
                "start",
                "nbd.0",
                "s3.0"
            )
        ).Expect();
        var writer = new VerifiedWriter(cluster.NbdPort, await UseAsync(), 16);
        (await cluster.StorageAsync("fault", "slow-disk", "osd.2", "--delay", "200ms")).Expect();
        await cluster.WaitAsync("a slow write", async () =>
            SlowCommit().IsMatch((await cluster.StorageAsync("ops", "slow")).Expect().Output)
        );
        (await cluster.StorageAsync("fault", "heal")).Expect();
        await writer.EndAndVerifyAsync();

        await collected;
        collector.Stop();
        await cluster.StopAsync("nbd.0", "s3.0");
        await cluster.StartAsync("nbd.0", "s3.0");
    }

    [GeneratedRegex(@"\bstorage_\w+")]
    private static partial Regex MetricName();

    [GeneratedRegex(@"commit +waits for osd.2 to make it durable +\S+/osd.2/block")]
    private static partial Regex SlowCommit();

    // Each gateway sends batches of its own, which end anywhere. Names stand in them as they are.
    private static async Task CollectAsync(HttpListener collector)
    {
        string nbd = "",
            s3 = "";
        while (!Reaches(nbd, "NBD Write") || !Reaches(s3, "S3 PutObject"))
        {
            HttpListenerContext export = await collector.GetContextAsync().WaitAsync(TimeSpan.FromSeconds(60));
            string spans = await new StreamReader(export.Request.InputStream, Encoding.Latin1).ReadToEndAsync();
            export.Response.Close();
            (spans.Contains("nbd") ? ref nbd : ref s3) += spans;
        }

        static bool Reaches(string spans, string request) =>
            Array.TrueForAll([request, "disk commit", "osd.0", "osd.1", "osd.2"], spans.Contains);
    }

    // A volume with three blocks, and a bucket of its name with five bytes.
    private async Task<string> UseAsync()
    {
        string name = await cluster.VolumeAsync("1MiB");
        (await cluster.StorageAsync("s3", "bucket", "create", name, "--owner", "demo")).Expect();
        using var s3 = new AmazonS3Client(
            cluster.AccessKey,
            cluster.SecretKey,
            new AmazonS3Config
            {
                ServiceURL = cluster.S3,
                ForcePathStyle = true,
                AuthenticationRegion = "us-east-1",
            }
        );
        await s3.PutObjectAsync(
            new()
            {
                BucketName = name,
                Key = "key",
                ContentBody = "hello",
            }
        );
        using NbdClient guest = await NbdClient.ConnectAsync(cluster.NbdPort, name);
        for (int block = 0; block < 3; block++)
        {
            await guest.WriteAsync(block * 4096, [.. Enumerable.Repeat((byte)1, 4096)]);
        }

        return name;
    }

    // All series with their values, labelled as Prometheus would.
    private async Task<Dictionary<string, string>> ScrapeAsync()
    {
        var all = new Dictionary<string, string>();
        foreach (
            JsonNode? target in JsonNode
                .Parse(await s_http.GetStringAsync($"http://127.0.0.1:{cluster.PortBase + 15}/metrics/targets"))!
                .AsArray()
        )
        {
            string labels =
                    string.Concat(target!["labels"]!.AsObject().Select(label => $"{label.Key}=\"{label.Value}\","))
                    + "job=\"storage\"",
                page;
            try
            {
                page = "up 1\n" + await s_http.GetStringAsync($"http://{target["targets"]![0]}/metrics?cluster=leader");
            }
            catch (HttpRequestException)
            {
                page = "up 0";
            }

            foreach (string line in page.Split('\n').Where(line => line is [not '#', ..]))
            {
                string series = line[..line.LastIndexOf(' ')];
                all.Add(
                    series.EndsWith('}') ? $"{series[..^1]},{labels}}}" : $"{series}{{{labels}}}",
                    line[(series.Length + 1)..]
                );
            }
        }

        return all;
    }
}
