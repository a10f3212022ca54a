using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Faults;
using Storage.Faults.Results;
using Storage.Faults.Scenarios;

namespace Storage.Cli.Faults;

/// <summary><c>fault ls</c> and <c>fault status</c>: what there is, and what is in force.</summary>
internal static class FaultListing
{
    public static Verb List() =>
        new Verb(
            "ls",
            "The scenarios that 'fault run' knows.",
            "storage fault ls",
            "storage fault ls --json | jq -r .[].name"
        ).Does(
            (run, _) =>
            {
                ListedScenario[] scenarios =
                [
                    .. ScenarioCatalog
                        .All()
                        .Select(scenario => new ListedScenario
                        {
                            Name = scenario.Name,
                            Description = scenario.Description,
                            DurationMs = (long)scenario.Length.TotalMilliseconds,
                            File = scenario.File,
                        }),
                ];
                Table table = Terminal.Table("SCENARIO", ">FAULTS FOR", "WHAT HAPPENS");
                foreach (ListedScenario scenario in scenarios)
                {
                    table.Row(scenario.Name, TimeOf(scenario.DurationMs), scenario.Description);
                }

                run.Print(scenarios, console => console.Write(table));
                return Task.CompletedTask;
            }
        );

    public static Verb Status() =>
        new Verb(
            "status",
            "The faults in force, with the time left.",
            "storage fault status",
            "storage fault status --json"
        ).Does(
            async (run, cancellation) =>
            {
                FaultStatus status = await new FaultControl(run.Cluster).ListAsync(cancellation);
                run.Print(status, console => Show(console, status));
            }
        );

    private static void Show(IAnsiConsole console, FaultStatus status)
    {
        if (status.Faults.Count == 0 && status.WithinDaemons.Count == 0)
        {
            console.WriteLine("no faults");
            return;
        }

        Table table = Terminal.Table("FAULT", ">HEALS IN", "WHAT");
        foreach (ListedFault fault in status.Faults)
        {
            table.Row(fault.Id, TimeOf(fault.RemainingMs), fault.What);
        }

        foreach (DaemonFault part in status.WithinDaemons)
        {
            if (!status.Faults.Any(fault => part.Name.StartsWith(fault.Id, StringComparison.Ordinal)))
            {
                table.Row(part.Name, TimeOf(part.RemainingMs), $"{part.Daemon}: {part.What}");
            }
        }

        console.Write(table);
    }

    private static string TimeOf(long milliseconds) => Durations.Exact(TimeSpan.FromMilliseconds(milliseconds));
}
