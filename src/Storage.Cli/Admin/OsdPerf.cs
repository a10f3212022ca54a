using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>osd perf</c>: what OSDs have measured since they started.</summary>
internal static class OsdPerf
{
    private const string ReadCache = "read_cache_"; // what the names of its counters begin with
    private static readonly string[] s_readCacheSums = ["hits", "misses", "read_bytes", "written_bytes", "errors"];

    public static Verb Build()
    {
        var verb = new Verb(
            "perf",
            "How long clients' operations and disk commits take on each OSD, and its read cache; more with --json.",
            "storage osd perf",
            "storage osd perf osd.3 --json"
        );
        var osds = verb.Argument<string[]>(
            "OSD",
            "OSDs, as 3 or osd.3; all that are up if none is named.",
            ArgumentArity.ZeroOrMore,
            byDefault: _ => []
        );
        var watch = verb.Option<bool>(
            "--watch",
            "Live, of the last two seconds, in place of all since the OSDs' start.",
            alias: "-w"
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                if (run.Json && run.Get(watch))
                {
                    throw new OperatorException("--watch draws a table; scripts call --json twice and subtract.");
                }

                var request = new OsdIdsRequest();
                request.Osds.AddRange(run.Get(osds).Select(OsdName.Parse));
                OsdMetricsReply reply = await run
                    .Admin.OsdMetricsAsync(request, cancellationToken: cancellation)
                    .ConfigureAwait(false);
                if (run.Get(watch))
                {
                    await Terminal.RedrawAsync(
                        run,
                        TimeSpan.FromSeconds(2),
                        async page =>
                        {
                            OsdMetricsReply before = reply;
                            reply = await run.Admin.OsdMetricsAsync(request, cancellationToken: cancellation);
                            Print(Since(before, reply.Clone()), page);
                        },
                        cancellation
                    );
                }

                run.Print(reply, console => Print(reply, console));
            }
        );
    }

    private static void Print(OsdMetricsReply reply, IAnsiConsole console)
    {
        Table table = Terminal.Table(
            "OSD",
            "LATENCY OF",
            ">COUNT",
            ">MEAN",
            ">50% WITHIN",
            ">99% WITHIN",
            ">ALL WITHIN"
        );
        foreach (OsdMetrics osd in reply.Osds.OrderBy(osd => osd.Osd))
        {
            foreach (LatencyMetric latency in osd.Metrics.Latencies)
            {
                table.Row(
                    $"osd.{osd.Osd}",
                    latency.Name,
                    latency.Count,
                    latency.Count == 0 ? "" : Time(latency.SumUs / (double)latency.Count),
                    Within(latency, 0.5),
                    Within(latency, 0.99),
                    Within(latency, 1)
                );
            }
        }

        console.Write(table);
        PrintReadCaches(reply, console);
        PrintDevices(reply, console);
        foreach (string failure in reply.Failures)
        {
            console.WriteLine(failure);
        }
    }

    // The first table counts only what has ended, so it cannot show a disk that hangs.
    private static void PrintDevices(OsdMetricsReply reply, IAnsiConsole console)
    {
        const double StallMs = 1000;
        if (reply.Devices.Count == 0)
        {
            return;
        }

        Table table = Terminal.Table("OSD", "DEVICE OF", ">RECENT MEAN", ">NO ANSWER FOR", "NAME");
        foreach (OsdDeviceInfo device in reply.Devices)
        {
            table.Row(
                $"osd.{device.Osd}",
                device.Role,
                device.LatencyMs == 0 ? "" : Time(device.LatencyMs * 1000),
                device.StallMs < StallMs ? "" : Terminal.Colored($"{device.StallMs / 1000:0} s", false),
                device.Device
            );
        }

        console.WriteLine();
        console.Write(table);
    }

    private static void PrintReadCaches(OsdMetricsReply reply, IAnsiConsole console)
    {
        OsdMetrics[] cached = [.. reply.Osds.Where(osd => osd.Metrics.Counters.ContainsKey(ReadCache + "hits"))];
        if (cached.Length == 0)
        {
            return;
        }

        Table table = Terminal.Table("OSD", ">READ CACHE", ">OF", ">HITS", ">MISSES", ">SERVED", ">WRITTEN", ">ERRORS");
        foreach (OsdMetrics osd in cached.OrderBy(osd => osd.Osd))
        {
            long Figure(string name) => osd.Metrics.Counters.GetValueOrDefault(ReadCache + name);
            table.Row(
                $"osd.{osd.Osd}",
                Amount.Bytes(Figure("held_bytes")),
                Amount.Bytes(Figure("capacity_bytes")),
                Figure("hits"),
                Figure("misses"),
                Amount.Bytes(Figure("read_bytes")),
                Amount.Bytes(Figure("written_bytes")),
                Figure("errors")
            );
        }

        console.WriteLine();
        console.Write(table);
    }

    /// <summary>The end of the bucket in which a share of all is reached.</summary>
    private static string Within(LatencyMetric latency, double share)
    {
        long rest = (long)Math.Ceiling(latency.Count * share);
        foreach (LatencyBucket bucket in latency.Buckets)
        {
            rest -= bucket.Count;
            if (rest <= 0 && bucket.Count > 0)
            {
                return Time(bucket.UpToUs);
            }
        }

        return "";
    }

    private static string Time(double microseconds) =>
        microseconds < 1000
            ? string.Create(CultureInfo.InvariantCulture, $"{microseconds:0} us")
            : string.Create(CultureInfo.InvariantCulture, $"{microseconds / 1000:0.0} ms");

    private static OsdMetricsReply Since(OsdMetricsReply before, OsdMetricsReply now)
    {
        Dictionary<(int, string), LatencyMetric> known = All(before).ToDictionary();
        foreach (((int, string) key, LatencyMetric latency) in All(now))
        {
            if (known.GetValueOrDefault(key) is { } old && old.Count <= latency.Count)
            {
                latency.Count -= old.Count;
                latency.SumUs -= old.SumUs;
                foreach (LatencyBucket bucket in latency.Buckets)
                {
                    bucket.Count -= old.Buckets.FirstOrDefault(same => same.UpToUs == bucket.UpToUs)?.Count ?? 0;
                }
            }
        }

        foreach (OsdMetrics osd in now.Osds)
        {
            DaemonMetrics? old = before.Osds.FirstOrDefault(same => same.Osd == osd.Osd)?.Metrics;
            foreach (string name in s_readCacheSums.Select(sum => ReadCache + sum))
            {
                long earlier = old?.Counters.GetValueOrDefault(name) ?? 0;
                if (osd.Metrics.Counters.TryGetValue(name, out long sum) && earlier <= sum)
                {
                    osd.Metrics.Counters[name] = sum - earlier;
                }
            }
        }

        return now;

        static IEnumerable<((int, string), LatencyMetric)> All(OsdMetricsReply reply) =>
            reply.Osds.SelectMany(osd => osd.Metrics.Latencies, (osd, latency) => ((osd.Osd, latency.Name), latency));
    }
}
