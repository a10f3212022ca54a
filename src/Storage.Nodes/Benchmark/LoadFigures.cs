using System.Globalization;
using Storage.Coding;
using Storage.Hosting;
using Storage.Nodes.Results;

namespace Storage.Nodes.Benchmark;

/// <summary>Computes how busy each part of the cluster was between two readings of its metrics.</summary>
internal sealed class LoadFigures
{
    /// <summary>The CPU time of the benchmark's own process.</summary>
    public const string ProcessCpu = "storage_daemon_cpu_seconds_total";

    // Below this rate, a link of unknown speed is not worth a note: it is half of the slowest that servers have.
    private const double NotableBytesPerSecond = 60e6;

    private readonly Dictionary<string, double> _ownCores = [];

    /// <param name="sources">All whose figures are wanted.</param>
    /// <param name="before">The pages from the beginning of the load's measured part.</param>
    /// <param name="after">Those from its end.</param>
    public LoadFigures(
        IEnumerable<MetricSource> sources,
        IReadOnlyDictionary<MetricSource, MetricSample> before,
        IReadOnlyDictionary<MetricSource, MetricSample> after
    )
    {
        foreach (MetricSource source in after.Keys.Where(one => one.Role == "bench").Concat(sources))
        {
            if (
                before.GetValueOrDefault(source) is not { } first
                || after.GetValueOrDefault(source) is not { } last
                || last.Since(first, LoadMetrics.Clock) is not (> 0 and double seconds)
            )
            {
                Silent.Add(source.Role == "host" ? $"host {source.Name}" : source.Name);
                DiskReadRate = source.Role == "osd" ? null : DiskReadRate;
                continue;
            }

            var span = new Interval(source, first, last, seconds);
            if (source.Role == "bench")
            {
                _ownCores[source.Name] = span.RateOf(ProcessCpu) ?? 0;
            }

            AddLoops(span);
            AddDisks(span);
            AddCores(span);
            AddLinks(span);
        }
    }

    /// <summary>All parts that were measured.</summary>
    public List<BenchPart> Parts { get; } = [];

    /// <summary>The daemons and hosts whose figures are missing.</summary>
    public List<string> Silent { get; } = [];

    /// <summary>The links that carried much, and whose speed is not known.</summary>
    public List<string> UnratedLinks { get; } = [];

    /// <summary>Bytes a second that all OSDs have read from their devices; null if some OSD has not told.</summary>
    public double? DiskReadRate { get; private set; } = 0;

    private static string Percent(double share) => string.Create(CultureInfo.InvariantCulture, $"{share * 100:0} %");

    private BenchPart Add(Interval span, string kind, string name, double busy, Func<string, string> text)
    {
        busy = Math.Clamp(busy, 0, 1);
        Parts.Add(
            new BenchPart
            {
                Kind = kind,
                Owner = span.Source.Name,
                Name = name,
                Busy = busy,
                Text = text(Percent(busy)),
            }
        );
        return Parts[^1];
    }

    private void AddLoops(Interval span)
    {
        (string kind, string what) = span.Source.Role switch
        {
            "osd" => (PartKinds.OsdLoop, $"the loop of {span.Source.Name}"),
            "s3" => (PartKinds.GatewayLoop, $"a loop of {span.Source.Name}"),
            _ => (PartKinds.BenchLoop, "the benchmark's own loop"),
        };
        foreach ((string loop, double busy) in span.RatesOf(LoadMetrics.LoopBusy))
        {
            Add(span, kind, loop, busy, share => $"{what}, {share} of a core");
        }
    }

    private void AddDisks(Interval span)
    {
        foreach ((string role, double busy) in span.RatesOf(LoadMetrics.DiskBusy))
        {
            DiskReadRate += span.RateOf(LoadMetrics.DiskReadBytes, role);
            string disk = $"the {role} disk of {span.Source.Name}";
            BenchPart part = Add(span, PartKinds.Disk, role, busy, share => $"{disk}, {share} busy");
            if (span.RateOf(LoadMetrics.DiskRequests, role) is > 0 and double requests)
            {
                part.RequestMs = (span.RateOf(LoadMetrics.DiskRequestTime, role) ?? 0) / requests * 1000;
                part.Text += string.Create(CultureInfo.InvariantCulture, $" at {part.RequestMs:0.0#} ms a request");
            }
        }
    }

    private void AddCores(Interval span)
    {
        if (span.Last.Of(LoadMetrics.Cores) is > 0 and double cores && span.RateOf(LoadMetrics.Idle) is { } idle)
        {
            string host = span.Source.Name;
            string own = _ownCores.TryGetValue(host, out double used) ? $" (benchmark: {Percent(used / cores)})" : "";
            string what = cores == 1 ? "core" : $"{Amount.Count(cores)} cores";
            Add(span, PartKinds.Cores, "", 1 - (idle / cores), share => $"the {what} of {host}, {share} busy{own}");
        }
    }

    private void AddLinks(Interval span)
    {
        foreach ((string name, double sent) in span.RatesOf(LoadMetrics.Sent))
        {
            double received = span.RateOf(LoadMetrics.Received, name) ?? 0;
            (double rate, string direction) = sent >= received ? (sent, "sending") : (received, "receiving");
            string link = $"the link {name} of {span.Source.Name}";
            if (span.Last.Of(LoadMetrics.LinkSpeed, name) is > 0 and double speed)
            {
                string rated = string.Create(CultureInfo.InvariantCulture, $"{speed * 8 / 1e9:0.###} Gbit/s");
                Add(span, PartKinds.Link, name, rate / speed, share => $"{link}, {direction} {share} of {rated}");
            }
            else if (rate >= NotableBytesPerSecond)
            {
                UnratedLinks.Add(link);
            }
        }
    }

    private sealed record Interval(MetricSource Source, MetricSample First, MetricSample Last, double Seconds)
    {
        public double? RateOf(string metric, string label = "") => Last.Since(First, metric, label) / Seconds;

        public IEnumerable<(string Label, double Rate)> RatesOf(string metric) =>
            from label in Last.LabelsOf(metric)
            let rate = RateOf(metric, label)
            where rate is not null
            select (label, rate.Value);
    }
}

/// <summary>The values of <see cref="BenchPart.Kind"/>.</summary>
internal static class PartKinds
{
    public const string OsdLoop = "osd_loop";
    public const string GatewayLoop = "gateway_loop";
    public const string BenchLoop = "bench_loop";
    public const string Disk = "disk";
    public const string Link = "link";
    public const string Cores = "cores";
}
