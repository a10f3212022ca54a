using System.Globalization;
using Storage.Simulation.Histories.Recorded;

namespace Storage.Faults.Running;

/// <summary>Makes a report's parts out of a history.</summary>
public static class Reporting
{
    private const int TimelineLines = 40;

    internal static IReadOnlyList<FaultLine> FaultLines(
        IEnumerable<RecordedFault> faults,
        IReadOnlyList<Stall> stalls
    ) =>
        [
            .. faults
                .OrderBy(fault => fault.StartedUs)
                .Select(fault =>
                {
                    Stall[] during = [.. Stalls.During(stalls, fault)];
                    return new FaultLine(
                        fault.What,
                        fault.StartedUs / 1000,
                        (fault.EndedUs - fault.StartedUs) / 1000,
                        Milliseconds(Stalls.Longest(during, writes: false)),
                        Milliseconds(Stalls.Longest(during, writes: true))
                    );
                }),
        ];

    internal static IReadOnlyList<ClientLine> ClientLines(IReadOnlyList<RecordedOperation> operations) =>
        [
            .. operations
                .Where(operation => operation.Client != "final")
                .GroupBy(
                    operation => operation.Client[..operation.Client.IndexOf('.', StringComparison.Ordinal)],
                    StringComparer.Ordinal
                )
                .OrderBy(gateway => gateway.Key, StringComparer.Ordinal)
                .Select(gateway => new ClientLine(
                    gateway.Key,
                    gateway.Count(),
                    gateway.Count(operation => operation.Kind is RecordedKind.Read),
                    gateway.Count(operation => operation.Kind is RecordedKind.Write),
                    gateway.Count(operation => operation.Kind is not (RecordedKind.Read or RecordedKind.Write)),
                    gateway.Count(operation => operation.Result == RecordedResult.Failed),
                    gateway.Count(operation => operation.Result == RecordedResult.Unknown)
                )),
        ];

    internal static IReadOnlyDictionary<string, int> Errors(IEnumerable<RecordedOperation> operations) =>
        operations
            .Where(operation => operation is { Result: RecordedResult.Failed, Client: not "final" })
            .GroupBy(
                operation =>
                    $"{operation.Client[..operation.Client.IndexOf('.', StringComparison.Ordinal)]}: {operation.Error}",
                StringComparer.Ordinal
            )
            .OrderByDescending(group => group.Count())
            .Take(8)
            .ToDictionary(group => group.Key, group => group.Count(), StringComparer.Ordinal);

    internal static StallLine? StallLineOf(Stall? stall) =>
        stall is null ? null : new StallLine(Milliseconds(stall), stall.StartedUs / 1000, stall.Client);

    /// <summary>What happened to a register, operations and faults in one order; the last part of it, where the
    /// contradiction mostly is.</summary>
    public static ViolationLine ViolationOf(RecordedViolation violation, IEnumerable<RecordedFault> faults)
    {
        IEnumerable<(long At, string Text)> lines = violation
            .Timeline.Select(operation => (operation.BeganUs, Line(operation)))
            .Concat(
                faults.SelectMany(fault =>
                    new[]
                    {
                        (fault.StartedUs, $"{Seconds(fault.StartedUs), 9}              fault: {fault.What}"),
                        (fault.EndedUs, $"{Seconds(fault.EndedUs), 9}              healed: {fault.What}"),
                    }
                )
            );
        return new ViolationLine(
            violation.Register,
            violation.Explanation,
            [.. lines.OrderBy(line => line.At).Select(line => line.Text).TakeLast(TimelineLines)]
        );
    }

    private static long Milliseconds(Stall? stall) => stall is null ? 0 : (long)stall.Length.TotalMilliseconds;

    private static string Seconds(long microseconds) =>
        (microseconds / 1e6).ToString("0.000", CultureInfo.InvariantCulture);

    private static string Line(RecordedOperation operation)
    {
        ulong value = operation.Registers[0].Value;
        string text = value switch
        {
            RecordedValue.Missing => "nothing",
            RecordedValue.Present => "present",
            RecordedValue.Damaged => "DAMAGED",
            _ => value.ToString(CultureInfo.InvariantCulture),
        };
        return string.Create(
            CultureInfo.InvariantCulture,
            $"{Seconds(operation.BeganUs), 9} .. {Seconds(operation.EndedUs), 9} {operation.Client, -8} "
                + $"#{operation.Id} {operation.Kind.ToString().ToLowerInvariant()} {text} -> "
                + $"{operation.Result.ToString().ToLowerInvariant()}"
                + $"{(operation.Error is null ? "" : $" ({operation.Error})")}"
        );
    }
}
