using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Coding;
using Storage.Faults;
using Storage.Faults.Results;
using Storage.Faults.Running;
using Storage.Faults.Scenarios;
using Storage.Simulation.Histories.Recorded;

namespace Storage.Cli.Faults;

/// <summary><c>fault run</c> and <c>fault check</c>.</summary>
internal static class FaultRunCommand
{
    public static Verb Run()
    {
        var verb = new Verb(
            "run",
            "Runs clients against the cluster while a scenario's faults happen, heals everything, and says whether "
                + "anything was lost. Exit code 0 if nothing was.",
            "storage fault run kill-osd",
            "storage fault run chaos --seed 7 --duration 60s --json"
        );
        var name = verb.Argument<string>("SCENARIO", "A name from 'fault ls', or a scenario file.");
        var seed = verb.Option<int?>("--seed", "Repeats the random choices of a run; default from the clock.");
        var duration = verb.Option<string?>(
            "--duration",
            "How long faults are injected, in place of what the scenario says.",
            "TIME"
        );
        var strict = verb.Option<bool>(
            "--strict",
            "Fail also if a client waited longer, or health said something else, than the scenario expects."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                Scenario scenario = ScenarioCatalog.Find(run.Get(name));
                if (run.Get(duration) is { } text)
                {
                    scenario = scenario with
                    {
                        Length = Durations.Parse(text, most: FaultRequest.LongestDuration, warn: ServiceCalls.Warn),
                    };
                }

                int drawn = run.Get(seed) ?? (int)(TimeProvider.System.GetUtcNow().ToUnixTimeSeconds() % 1_000_000);
                Action<string> progress = run.Json ? static _ => { } : Console.Error.WriteLine;
                progress(
                    $"scenario {scenario.Name}, seed {drawn.ToString(CultureInfo.InvariantCulture)}: "
                        + $"{scenario.Description}"
                );

                RunReport report = await new FaultRun(run.Cluster, run.Admin, scenario, drawn, progress)
                    .RunAsync(cancellation)
                    .ConfigureAwait(false);
                if (run.Json)
                {
                    Console.Out.WriteLine(JsonSerializer.Serialize(report, RunReportJson.Default.RunReport));
                }
                else
                {
                    ReportText.Print(run.Out, report);
                }

                return report.Ok && (!run.Get(strict) || report.Unexpected.Count == 0) ? 0 : Verb.Failure;
            }
        );
    }

    public static Verb Check()
    {
        var verb = new Verb(
            "check",
            "Checks a recorded history again. Exit code 0 if it is sound.",
            "storage fault check cluster/data/faults/kill-osd-7-20260101T120000.jsonl"
        );
        var file = verb.Argument<string>("HISTORY", "A file that 'fault run' wrote.");
        return verb.Does(
            (run, _) =>
            {
                using var reader = new StreamReader(UserText.OpenFileOrInput(run.Get(file), bufferBytes: 1 << 16));
                RecordedHistory history;
                try
                {
                    history = RecordedHistory.Load(reader);
                }
                catch (FormatException e)
                {
                    throw new OperatorException($"{run.Get(file)}: {e.Message}.", e);
                }

                RecordedVerdict verdict = RecordedCheck.Run(history.Operations);
                ViolationLine[] violations =
                [
                    .. verdict.Violations.Select(violation => Reporting.ViolationOf(violation, history.Faults)),
                ];
                var result = new HistoryVerdict
                {
                    Ok = verdict.IsClean,
                    Operations = verdict.Operations,
                    Registers = verdict.Registers,
                    Violations = { violations.Select(violation => violation.Register) },
                    Undecided = { verdict.Undecided },
                };
                run.Print(result, console =>
                {
                    foreach (ViolationLine violation in violations)
                    {
                        ReportText.PrintViolation(console, violation);
                    }

                    console.WriteLine(
                        string.Create(
                            CultureInfo.InvariantCulture,
                            $"scenario {history.Header.Scenario}, seed {history.Header.Seed}: {verdict.Operations} "
                                + $"operations on {verdict.Registers} blocks and keys, {violations.Length} "
                                + $"violations, {verdict.Undecided.Count} undecided"
                        )
                    );
                });
                return Task.FromResult(verdict.IsClean ? 0 : Verb.Failure);
            }
        );
    }
}
