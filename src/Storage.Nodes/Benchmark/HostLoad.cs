using System.Net;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;

namespace Storage.Nodes.Benchmark;

/// <summary>The traffic of a network interface, in bytes a second.</summary>
/// <param name="Name">The interface.</param>
/// <param name="Received">What comes in.</param>
/// <param name="Sent">What goes out.</param>
/// <param name="Speed">What it can move in each direction; null if its driver does not tell.</param>
public sealed record LinkLoad(string Name, double Received, double Sent, double? Speed);

/// <summary>How busy a machine is. A figure is null if the machine does not tell it.</summary>
/// <param name="Cores">The number of its cores.</param>
/// <param name="BusyShare">The share of their time in which they work, from 0 to 1.</param>
/// <param name="MemoryBytes">Its memory.</param>
/// <param name="AvailableBytes">What programs could still get of that.</param>
/// <param name="Links">Its network interfaces.</param>
public sealed record HostLoad(
    double? Cores,
    double? BusyShare,
    double? MemoryBytes,
    double? AvailableBytes,
    IReadOnlyList<LinkLoad> Links
)
{
    /// <summary>Reads a daemon's page of its machine twice, a second apart.</summary>
    /// <param name="cluster">Has the identity.</param>
    /// <param name="address">The daemon's web server, as the daemon has told it to the monitors.</param>
    /// <param name="isHere">The daemon runs on this machine, so a loopback address leads to it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="IOException">The daemon cannot be reached, or has started again meanwhile.</exception>
    public static async Task<HostLoad> MeasureAsync(
        ClusterFile cluster,
        string address,
        bool isHere,
        CancellationToken cancellation
    )
    {
        if (!IPEndPoint.TryParse(address, out IPEndPoint? web) || (!isHere && IPAddress.IsLoopback(web.Address)))
        {
            throw new IOException($"its daemon listens at {address}, which other machines cannot reach.");
        }

        using var http = new DaemonHttp(cluster, TimeSpan.FromSeconds(5));
        MetricSample first = await ReadAsync(http, web, cancellation);
        await Task.Delay(TimeSpan.FromSeconds(1), cancellation);
        return Between(first, await ReadAsync(http, web, cancellation));
    }

    /// <exception cref="IOException">The pages are not of one process.</exception>
    internal static HostLoad Between(MetricSample first, MetricSample last)
    {
        if (last.Since(first, LoadMetrics.Clock) is not (> 0 and double seconds))
        {
            throw new IOException("its daemon has just started again.");
        }

        double? cores = last.Of(LoadMetrics.Cores);
        return new HostLoad(
            cores,
            cores > 0 && RateOf(LoadMetrics.Idle) / cores is { } idle ? Math.Max(0, 1 - idle) : null,
            last.Of(LoadMetrics.Memory),
            last.Of(LoadMetrics.AvailableMemory),
            [
                .. from name in last.LabelsOf(LoadMetrics.Sent)
                select new LinkLoad(
                    name,
                    RateOf(LoadMetrics.Received, name) ?? 0,
                    RateOf(LoadMetrics.Sent, name) ?? 0,
                    last.Of(LoadMetrics.LinkSpeed, name)
                ),
            ]
        );

        double? RateOf(string metric, string label = "") => last.Since(first, metric, label) / seconds;
    }

    private static async Task<MetricSample> ReadAsync(DaemonHttp http, IPEndPoint web, CancellationToken cancellation)
    {
        HttpRequestException? failure = null;
        foreach (string scheme in http.Schemes)
        {
            try
            {
                var page = new Uri($"{scheme}://{web}{LoadMetrics.HostPath}");
                return new MetricSample(await http.Client.GetStringAsync(page, cancellation));
            }
            catch (HttpRequestException e)
            {
                failure ??= e;
            }
        }

        throw new IOException($"{web} does not answer: {failure?.Message}", failure);
    }
}
