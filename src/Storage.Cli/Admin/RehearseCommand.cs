using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;
using Storage.Simulation.Rehearsals;

namespace Storage.Cli.Admin;

/// <summary><c>rehearse</c>: what a change or a failure would do.</summary>
internal static class RehearseCommand
{
    private const int UsualRuns = 10;
    private const int MostRuns = 100_000;
    private const int MostRows = 20;

    public static Command Build()
    {
        var verb = new Verb(
            "rehearse",
            "Says what a change or a failure would do: what is lost or waits, how much moves, and how full OSDs get. "
                + "Nothing changes.",
            "storage rehearse \"osd out 3\"",
            "storage rehearse \"lose host node2\" --simulate",
            "storage rehearse \"osd add host=node5 count=4 size=8TiB\"",
            "storage rehearse \"crush import map.txt\"",
            "storage rehearse \"pool set vms redundancy 4+2\"",
            "storage rehearse upgrade"
        );
        var words = verb.Argument<string[]>(
            "CHANGE",
            "lose, stop or drain with an OSD, host, rack or site; upgrade; or the words of a command of osd, "
                + "crush, pool or balancer that moves data. A semicolon joins changes.",
            ArgumentArity.OneOrMore
        );
        var simulate = verb.Option<bool>(
            "--simulate",
            "Also run the real daemons' code on some affected PGs, under further random faults."
        );
        var runs = verb.Option<int?>(
            "--runs",
            $"Simulated runs, 1 to {MostRuns}; default {UsualRuns}, or 1 with --seed."
        );
        var seed = verb.Option<ulong?>("--seed", "The seed of the first simulated run; default 1.");
        return verb.Does(
            async (run, cancellation) =>
            {
                int count = run.Get(runs) ?? (run.Has(seed) ? 1 : UsualRuns);
                if (count is < 1 or > MostRuns || (!run.Get(simulate) && (run.Has(runs) || run.Has(seed))))
                {
                    throw new OperatorException($"--seed and --runs (1 to {MostRuns}) go with --simulate.");
                }

                RehearseRequest request = RequestOf(string.Join(' ', run.Get(words)));
                Forecast forecast = await run.CallAsync(
                    (services, caller) => services.Rehearsals.ForecastAsync(request, caller, cancellation),
                    cancellation
                );
                if (run.Get(simulate))
                {
                    forecast.Result.Simulation = await Task.Run(
                        () => RehearsalSimulator.Run(forecast, run.Get(seed) ?? 1, count, cancellation),
                        cancellation
                    );
                }

                run.Print(forecast.Result, console => Print(console, forecast.Result));
            }
        );
    }

    private static RehearseRequest RequestOf(string change)
    {
        var request = new RehearseRequest { Change = change };
        foreach (string step in change.Split(';'))
        {
            const StringSplitOptions Tidy = StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries;
            if (step.Split(' ', 3, Tidy) is ["crush", "import", var path])
            {
                request.CrushMap = CrushCommands.ReadText(path);
            }
        }

        return request;
    }

    private static void Print(IAnsiConsole console, Rehearsal result)
    {
        console.WriteLine($"Rehearsal of \"{result.Change}\" on the map of epoch {result.Epoch}. Nothing has changed.");
        PrintLines(console, result.Summary);
        PrintTable(
            console,
            ["POOL", ">SIZE", ">MOVES", ">LOST", ">UNAVAILABLE", ">READ-ONLY", ">DEGRADED"],
            result.Pools.Count,
            result.Pools.Select(pool =>
                new[] { pool.Name, pool.Redundancy, Bytes(pool.BytesMoved) }
                    .Concat(new[] { pool.Lost, pool.Unavailable, pool.ReadOnly, pool.Degraded }.Select(Harmed))
                    .ToArray()
            )
        );
        PrintTable(
            console,
            ["VOLUME", ">LOST", ">WAITS", "HEADER", "PARENT"],
            result.VolumeCount,
            result.Volumes.Select(one =>
                new[] { one.Name, Bytes(one.LostBytes), Bytes(one.WaitingBytes), one.Header, one.Parent }
            )
        );
        PrintTable(
            console,
            ["BUCKET", ">LOST (ABOUT)", ">WAITS (ABOUT)", "INDEX"],
            result.BucketCount,
            result.Buckets.Select(one => new[] { one.Name, Bytes(one.LostBytes), Bytes(one.WaitingBytes), one.Index })
        );
        PrintTable(
            console,
            ["FULLEST OSDS", ">NOW", ">AT THE END", ">USED THEN"],
            result.BytesMoved > 0 ? result.Osds.Count : 0,
            result.Osds.Select(one =>
                new[] { $"osd.{one.Osd}", Amount.Share(one.ShareNow), Amount.Share(one.Share), Bytes(one.UsedBytes) }
            )
        );
        PrintLines(console, result.Refusal.Length > 0 ? [$"The monitors would ask first: {result.Refusal}."] : []);
        PrintLines(console, result.Notes);
        if (result.Simulation is { } runs)
        {
            PrintLines(console, Describe(runs, result.Change));
        }

        static string Bytes(long bytes) => bytes == 0 ? "-" : Amount.Bytes(bytes);

        static string Harmed(HarmedData data) =>
            data.Pgs == 0 ? "-" : $"{Amount.Bytes(data.Bytes)} ({data.Pgs} {(data.Pgs == 1 ? "PG" : "PGs")})";
    }

    private static string[] Describe(SimulatedRuns runs, string change) =>
        [
            $"Under further faults, data was unavailable in {runs.RunsUnavailable} of {runs.Runs} simulated runs, and "
                + $"stayed so in {runs.RunsNotRecovered}.",
            FormattableString.Invariant(
                $"The worst run has the seed {runs.WorstSeed}. A client waited for {runs.WorstWaitSeconds:0.0} s in it:"
            ),
            .. runs.WorstStory.Select(line => "  " + line),
            $"To repeat it: storage rehearse \"{change}\" --simulate --seed {runs.WorstSeed}",
        ];

    private static void PrintLines(IAnsiConsole console, IReadOnlyCollection<string> lines)
    {
        if (lines.Count > 0)
        {
            console.WriteLine();
            console.WriteLine(string.Join('\n', lines));
        }
    }

    private static void PrintTable(IAnsiConsole console, string[] columns, long count, IEnumerable<string[]> rows)
    {
        if (count == 0)
        {
            return;
        }

        Table table = Terminal.Table(columns);
        foreach (string[] row in rows.Take(MostRows))
        {
            table.Row([.. row]);
        }

        console.WriteLine();
        console.Write(table);
        if (count > MostRows)
        {
            console.WriteLine($"and {count - MostRows} more; --json lists up to 1000");
        }
    }
}
