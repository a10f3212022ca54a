using System.CommandLine;
using System.Globalization;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary><c>volume qos --min-iops</c>: what a volume gets whatever its neighbours do.</summary>
internal static class VolumeGuaranteeOptions
{
    private static readonly TimeSpan s_measurement = TimeSpan.FromSeconds(5);

    public static Option<string?> Least { get; } =
        new("--min-iops")
        {
            Description = "Operations of up to 16 KiB a second for which the pool's other volumes give way, or 'none'.",
            HelpName = "RATE",
        };

    public static Option<bool> Measure { get; } =
        new("--measure") { Description = "Measure anew what the volume's pool can promise; loads it for 5 seconds." };

    /// <summary>What the command line wants promised; null if it says nothing of that.</summary>
    /// <exception cref="OperatorException">It is no number.</exception>
    public static long? Wanted(Invocation run) =>
        run.Get(Least) is not { } text ? null
        : text == "none" ? 0
        : long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number
        : throw new OperatorException($"'{text}' is no number of operations; write for example 500, or 'none'.");

    /// <summary>Does what the options say.</summary>
    public static async Task ApplyAsync(
        Invocation run,
        VolumeStore volumes,
        VolumeInfo volume,
        CancellationToken cancellation
    )
    {
        var guarantees = new Guarantees(volumes, volume.PoolId);
        long? wanted = Wanted(run);
        if (
            run.Get(Measure)
            || (wanted > 0 && await guarantees.GetCapacityAsync(cancellation).ConfigureAwait(false) == 0)
        )
        {
            await Console.Error.WriteLineAsync($"measuring pool {volume.Name.Pool} …").ConfigureAwait(false);
            double whole = await VolumeCommands
                .RunOnLoopAsync(run, cancellation, store =>
                    PoolProbe.MeasureAsync(store, volume.PoolId, s_measurement, ClientSession.NewRandom(), cancellation)
                )
                .ConfigureAwait(false);
            ClusterMap map = volumes.Client.Map!;
            long capacity = (long)(whole * UpmapBalancer.ShareWithoutLargestDomain(map, map.FindPool(volume.PoolId)!));
            await Console
                .Error.WriteLineAsync($"{whole:0} writes a second; {capacity} without its largest failure domain")
                .ConfigureAwait(false);
            await guarantees.SetCapacityAsync(capacity, cancellation).ConfigureAwait(false);
        }

        if (wanted is { } operations)
        {
            await guarantees.PromiseAsync(volume.Name, operations, cancellation).ConfigureAwait(false);
        }
    }
}
