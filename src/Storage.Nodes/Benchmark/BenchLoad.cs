using Storage.Services;

namespace Storage.Nodes.Benchmark;

/// <summary>One load of a benchmark.</summary>
/// <param name="Operation">As in <see cref="Results.BenchLoadResult.Operation"/>.</param>
/// <param name="Bytes">Of each request.</param>
/// <param name="ReadPercent">The share of reads, 0 to 100.</param>
/// <param name="Jobs">The jobs that take part.</param>
/// <param name="Depth">The requests that each of them has under way.</param>
internal sealed record BenchLoad(string Operation, int Bytes, int ReadPercent, int Jobs, int Depth)
{
    /// <summary>Bytes of a bucket's small objects.</summary>
    public const int SmallObjectBytes = 4096;

    /// <summary>Whether it goes to the bucket; else it goes to the volumes.</summary>
    public bool IsOfBucket => Operation is "put" or "get";

    /// <summary>Whether it ends early when it has written its size. Replaced objects would keep their space for half
    /// an hour, so large ones are written only once.</summary>
    public bool IsFinite => Operation == "put" && Bytes > SmallObjectBytes;

    /// <summary>The loads of the volumes. Each read follows the writes whose data it checks.</summary>
    public static BenchLoad[] OfVolumes(BenchSettings settings, int jobs)
    {
        (int small, int depth) = ((int)settings.BlockSize, settings.Depth);
        BenchLoad[] loads =
        [
            new("write", BenchSettings.LargeBytes, 0, jobs, LargeDepth(settings)),
            new("read", BenchSettings.LargeBytes, 100, jobs, LargeDepth(settings)),
            new("randwrite", small, 0, 1, 1),
            new("randwrite", small, 0, jobs, depth),
            new("randread", small, 100, 1, 1),
            new("randread", small, 100, jobs, depth),
            new("randrw", small, 70, jobs, depth),
        ];
        return [.. loads.Distinct()];
    }

    /// <summary>The loads of the bucket.</summary>
    public static BenchLoad[] OfBucket(BenchSettings settings, int jobs) =>
        [
            new("put", SmallObjectBytes, 0, jobs, settings.Depth),
            new("get", SmallObjectBytes, 100, jobs, settings.Depth),
            new("put", BenchSettings.LargeObjectBytes, 0, jobs, LargeDepth(settings)),
            new("get", BenchSettings.LargeObjectBytes, 100, jobs, LargeDepth(settings)),
        ];

    private static int LargeDepth(BenchSettings settings) => Math.Max(1, settings.Depth / 4);
}
