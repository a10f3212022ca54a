using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Results;
using Progress = Storage.Cli.Commands.Progress;

namespace Storage.Cli.Admin;

/// <summary>Shows a benchmark's progress on standard error, and its results.</summary>
internal sealed class BenchView : IDisposable
{
    private string _step = "";

    public static void Print(BenchReport report, IAnsiConsole console)
    {
        if (report.Pool.Length > 0)
        {
            console.WriteLine(
                $"Volumes: {report.Jobs} of {Amount.Bytes(report.SizeBytes)} in pool {report.Pool} "
                    + $"({Redundancy(report.Redundancy)}), loaded by this process without a gateway"
            );
        }

        if (report.Gateways.Count > 0)
        {
            console.WriteLine(
                $"Bucket: in pool {report.BucketPool} ({Redundancy(report.BucketRedundancy)}), through "
                    + string.Join(", ", report.Gateways)
            );
        }

        Table table = Terminal.Table("LOAD", ">DEPTH", ">IOPS", ">MiB/s", ">MEAN ms", ">P99 ms", ">MEMORY", "~LIMIT");
        foreach (BenchLoadResult load in report.Loads)
        {
            bool reads = load.Operation is not ("write" or "randwrite" or "put");
            table.Row(
                $"{Amount.Bytes(load.BlockBytes)} {NameOf(load.Operation)}",
                load.Depth,
                Number(load.Iops),
                Number(load.BytesPerSecond / (1 << 20)),
                load.Requests > 0 ? Number(load.MeanMs) : "?",
                load.Requests > 0 ? Number(load.P99Ms) : "?",
                load.HasFromMemory ? Amount.Share(Math.Round(load.FromMemory, 2))
                    : reads ? "?"
                    : "",
                load.Verdict
            );
        }

        console.WriteLine();
        console.Write(table);
        console.WriteLine();
        console.WriteLine("All reads returned what was written. MEMORY is their share that reached no OSD's disk.");
        foreach (string note in report.Notes)
        {
            console.WriteLine(note);
        }
    }

    public static string TextOf(BenchCleaning cleaned) =>
        string.Join(
            '\n',
            cleaned
                .Removed.Select(run => $"removed what {run} had left")
                .Concat(cleaned.Running.Select(run => $"{run} is running, and keeps its data"))
                .Concat(cleaned.Problems)
                .DefaultIfEmpty("no benchmark has left anything")
        );

    /// <summary>A terminal shows the step on its last line. A log gets a line for each step.</summary>
    public void Show(string step, double? done)
    {
        if (!Console.IsErrorRedirected)
        {
            Progress.ClearLine();
            Console.Error.Write(done is { } share ? $"{step}: {Amount.Share(Math.Round(share, 2))} " : $"{step} … ");
        }
        else if (step != _step)
        {
            Console.Error.WriteLine($"{step} …");
        }

        _step = step;
    }

    public static void Warn(string text)
    {
        Progress.ClearLine();
        ServiceCalls.Warn(text);
    }

    public void Dispose() => Progress.ClearLine();

    private static string Redundancy(string text) =>
        text.Contains(',', StringComparison.Ordinal)
            ? "tiers of " + string.Join(" above ", text.Split(',').Select(Redundancy))
        : text == "1" ? "1 copy"
        : text.Contains('+', StringComparison.Ordinal) ? $"code {text}"
        : $"{text} copies";

    private static string NameOf(string operation) =>
        operation switch
        {
            "randwrite" => "random write",
            "randread" => "random read",
            "randrw" => "70 % reads",
            "put" or "get" => operation.ToUpperInvariant(),
            _ => operation,
        };

    private static string Number(double value) =>
        value.ToString(
            value >= 100 ? "#,0"
                : value >= 10 ? "0.0"
                : "0.00",
            CultureInfo.InvariantCulture
        );
}
