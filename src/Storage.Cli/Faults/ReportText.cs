using System.Globalization;
using Spectre.Console;
using Storage.Faults;
using Storage.Faults.Running;

namespace Storage.Cli.Faults;

/// <summary>Prints what became of a run.</summary>
internal static class ReportText
{
    private const int ViolationsShown = 5;

    public static void Print(IAnsiConsole console, RunReport report)
    {
        console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"scenario {report.Scenario}, seed {report.Seed}: "
                    + $"{Durations.Exact(TimeSpan.FromMilliseconds(report.DurationMs))}"
            )
        );
        console.WriteLine(
            "  faults:                                                       lasted   longest wait: reads    writes"
        );
        foreach (FaultLine fault in report.Faults)
        {
            console.WriteLine(
                $"    {Text(fault.AtMs), 7}  {fault.What, -48} {(fault.ForMs > 0 ? Text(fault.ForMs) : "-"), 9}  "
                    + $"{Text(fault.LongestReadMs), 20} {Text(fault.LongestWriteMs), 9}"
            );
        }

        foreach (string skipped in report.Skipped)
        {
            console.WriteLine($"    not injected: {skipped}");
        }

        console.WriteLine("  clients:");
        foreach (ClientLine client in report.Clients)
        {
            console.WriteLine(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"    {client.Gateway}: {client.Operations} operations ({client.Reads} reads, {client.Writes} "
                        + $"writes, {client.Others} others), {client.Errors} errors, {client.Unknown} without an answer"
                )
            );
        }

        foreach ((string error, int count) in report.Errors)
        {
            console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"      {count} x {error}"));
        }

        console.WriteLine(
            $"  longest wait: reads {StallText(report.LongestRead)}; writes {StallText(report.LongestWrite)}"
        );
        string recovered = report.RecoveryMs is { } recovery
            ? $"healthy {Text(recovery)} after the last heal"
            : "did not become healthy";
        string killed = report.KilledAllAtEnd ? "; then every daemon was killed and started again" : "";
        console.WriteLine($"  recovery: {recovered}{killed}");
        console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"  checked: {report.Operations} operations on {report.Registers} blocks and keys, all of them "
                    + $"read back"
            )
        );
        foreach (string line in report.Headlines)
        {
            console.WriteLine($"  health said: {line}");
        }

        foreach (string line in report.Health)
        {
            console.WriteLine($"  health: {line}");
        }

        foreach (ViolationLine violation in report.Violations.Take(ViolationsShown))
        {
            PrintViolation(console, violation);
        }

        if (report.Violations.Count > ViolationsShown)
        {
            console.WriteLine(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"  … and {report.Violations.Count - ViolationsShown} more; 'storage fault check' lists all"
                )
            );
        }

        foreach (string line in report.Unreadable)
        {
            console.WriteLine($"  unreadable: {line}");
        }

        foreach (string line in report.Unexpected)
        {
            console.WriteLine($"  unexpected: {line}");
        }

        console.Write(new Text($"  verdict: {report.Verdict}", new Style(report.Ok ? Color.Green : Color.Red)));
        console.WriteLine();
        console.WriteLine($"  history: {report.History}");
    }

    public static void PrintViolation(IAnsiConsole console, ViolationLine violation)
    {
        console.WriteLine(
            $"  VIOLATION at {violation.Register}: "
                + $"{violation.Explanation.Replace("\n", "\n    ", StringComparison.Ordinal)}"
        );
        foreach (string line in violation.Timeline)
        {
            console.WriteLine("    " + line);
        }
    }

    private static string Text(long milliseconds) => Durations.Exact(TimeSpan.FromMilliseconds(milliseconds));

    private static string StallText(StallLine? stall) =>
        stall is null ? "none" : $"{Text(stall.Ms)} (at {Text(stall.AtMs)}, {stall.Client})";
}
