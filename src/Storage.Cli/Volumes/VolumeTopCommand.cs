using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;
using VolumeName = Storage.Block.VolumeName;

namespace Storage.Cli.Volumes;

/// <summary><c>volume top</c>: what clients do with volumes at the moment.</summary>
internal static class VolumeTopCommand
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(0.5);

    public static Verb Build()
    {
        var verb = new Verb(
            "top",
            "The busiest volumes, live; one look where the output is no terminal. Gateways report volumes that were "
                + "used during the last second.",
            "storage volume top",
            "storage volume top fast --json"
        );
        var pool = verb.Argument<string>("POOL", "The pool.", byDefault: _ => VolumeName.DefaultPool);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ListVolumeTrafficRequest { Pool = run.Get(pool) };
                if (run.Json || Console.IsOutputRedirected)
                {
                    VolumeTrafficList now = await run.CallAsync(
                        (services, caller) => services.VolumeUsage.ListTrafficAsync(request, caller, cancellation),
                        cancellation
                    );
                    run.Print(now.Volumes, console => console.Write(Table(now.Volumes)));
                    return;
                }

                await run.CallAsync(
                    (services, caller) => WatchAsync(run, services, caller, request, cancellation),
                    cancellation
                );
            }
        );
    }

    public static Table Table(IEnumerable<VolumeTraffic> activity)
    {
        Table table = Terminal.Table(
            "VOLUME",
            ">READS/S",
            ">WRITES/S",
            ">READ/S",
            ">WRITTEN/S",
            ">READ TAKES",
            ">WRITE TAKES",
            ">HELD BACK",
            "GATEWAY"
        );
        foreach (VolumeTraffic entry in activity)
        {
            table.Row(
                entry.Volume,
                Amount.Count(entry.ReadsPerSecond),
                Amount.Count(entry.WritesPerSecond),
                Amount.Bytes(Math.Round(entry.ReadBytesPerSecond)),
                Amount.Bytes(Math.Round(entry.WriteBytesPerSecond)),
                Mean(entry.ReadLatencyMs, entry.ReadsPerSecond),
                Mean(entry.WriteLatencyMs, entry.WritesPerSecond),
                Mean(entry.HeldBackMs, entry.ReadsPerSecond + entry.WritesPerSecond),
                entry.Gateway
            );
        }

        return table;
    }

    // The terminal is drawn on other threads, so that one which is slow does not hold up the client's loop.
    private static async Task<VolumeTrafficList> WatchAsync(
        Invocation run,
        ClusterServices services,
        Caller caller,
        ListVolumeTrafficRequest request,
        CancellationToken cancellation
    )
    {
        VolumeTrafficList latest = await services.VolumeUsage.ListTrafficAsync(request, caller, cancellation);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task drawing = Task.Run(() => Terminal.RedrawAsync(run, s_interval, DrawAsync, stop.Token), stop.Token);
        try
        {
            while (await Task.WhenAny(drawing, Task.Delay(s_interval, stop.Token)) != drawing)
            {
                latest = await services.VolumeUsage.ListTrafficAsync(request, caller, cancellation);
                cancellation.ThrowIfCancellationRequested();
            }

            await drawing;
            return latest;
        }
        finally
        {
            await stop.CancelAsync();
        }

        Task DrawAsync(IAnsiConsole page)
        {
            page.Write(Table(latest.Volumes));
            return Task.CompletedTask;
        }
    }

    private static string Mean(double milliseconds, double requests) =>
        requests == 0 ? "-" : string.Create(CultureInfo.InvariantCulture, $"{milliseconds:0.00} ms");
}
