using Storage.Coding;
using Storage.Hosting;
using Storage.Nodes.Results;
using Storage.Reactor;

namespace Storage.Nodes.Benchmark;

/// <summary>Runs loads one after the other, and measures each together with the cluster.</summary>
/// <param name="probe">Reads the cluster's metrics.</param>
/// <param name="duration">The length of each load's measured part.</param>
internal sealed class LoadMeter(ClusterProbe probe, TimeSpan duration)
{
    private const int MostNamed = 4;

    // Before it, queues fill and the runtime compiles the code of the load.
    private static readonly TimeSpan s_ramp = TimeSpan.FromSeconds(1);

    private readonly SortedSet<string> _silent = new(StringComparer.Ordinal);
    private readonly SortedSet<string> _unrated = new(StringComparer.Ordinal);

    /// <summary>Sentences on the figures that some load has lacked.</summary>
    public IEnumerable<string> Notes
    {
        get
        {
            if (_silent.Count > 0)
            {
                yield return $"There are no figures of {Join(_silent)}, so a limit there is not seen. A daemon gives "
                    + "none if it runs an older release, or if this machine does not reach its port for metrics.";
            }

            if (_unrated.Count > 0)
            {
                yield return $"The speed of {Join(_unrated)} is not known, so a limit there is not seen.";
            }
        }
    }

    /// <summary>Runs and measures one load. However it ends, none of its requests is under way afterwards.</summary>
    /// <param name="load">The load.</param>
    /// <param name="loops">The benchmark's own clients.</param>
    /// <param name="run">Runs the load until the tally says that it is over.</param>
    /// <param name="cancellation">Ends the load.</param>
    public async Task<BenchLoadResult> MeasureAsync(
        BenchLoad load,
        IReadOnlyList<ClientSession> loops,
        Func<LoadTally, Task> run,
        CancellationToken cancellation
    )
    {
        var tally = new LoadTally(load.Jobs);
        LoadFigures figures;
        Task? running = null;
        try
        {
            if (!load.IsFinite)
            {
                running = run(tally);
                await WaitAsync(s_ramp);
            }

            IReadOnlyDictionary<MetricSource, MetricSample> before = await probe.ReadAsync(loops, cancellation);
            tally.BeginMeasuring();
            running ??= run(tally);
            await WaitAsync(duration);
            tally.EndMeasuring();
            figures = new LoadFigures(probe.Sources, before, await probe.ReadAsync(loops, cancellation));
        }
        finally
        {
            tally.Stop();
            await (running ?? Task.CompletedTask);
        }

        _silent.UnionWith(figures.Silent);
        _unrated.UnionWith(figures.UnratedLinks);
        return ResultOf(load, tally, figures);

        async Task WaitAsync(TimeSpan time)
        {
            await Task.WhenAny(running!, Task.Delay(time, cancellation));
            cancellation.ThrowIfCancellationRequested();
        }
    }

    private static BenchLoadResult ResultOf(BenchLoad load, LoadTally tally, LoadFigures figures)
    {
        (LatencyHistogram latencies, long readBytes) = tally.Sum();
        double seconds = tally.Elapsed.TotalSeconds;
        var result = new BenchLoadResult
        {
            Target = load.IsOfBucket ? "bucket" : "volume",
            Operation = load.Operation,
            BlockBytes = load.Bytes,
            Depth = load.Jobs * load.Depth,
            Seconds = seconds,
            Requests = latencies.Count,
            Iops = latencies.Count / seconds,
            BytesPerSecond = latencies.Count / seconds * load.Bytes,
            MeanMs = latencies.Mean.TotalMilliseconds,
            MedianMs = latencies.Percentile(0.5).TotalMilliseconds,
            P99Ms = latencies.Percentile(0.99).TotalMilliseconds,
            Busiest = { LimitJudge.BusiestOf(figures.Parts) },
        };
        bool isComplete = figures is { Silent: [], UnratedLinks: [] };
        (result.Limit, result.Verdict) = LimitJudge.Judge(figures.Parts, result.Depth, isComplete);

        // Small objects lie in the OSDs' databases, whose reads pass no meter.
        bool isInDatabase = load is { IsOfBucket: true, Bytes: BenchLoad.SmallObjectBytes };
        if (readBytes > 0 && !isInDatabase && figures.DiskReadRate is { } fromDisks)
        {
            result.FromMemory = Math.Max(0, 1 - (fromDisks * seconds / readBytes));
        }

        return result;
    }

    private static string Join(SortedSet<string> names) =>
        string.Join(", ", names.Take(MostNamed))
        + (names.Count > MostNamed ? $" and {Amount.Count(names.Count - MostNamed)} more" : "");
}
