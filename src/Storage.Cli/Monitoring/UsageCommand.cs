using System.Collections.Concurrent;
using System.CommandLine;
using System.Globalization;
using Google.Protobuf.Reflection;
using Spectre.Console;
using Storage.Cli.Buckets;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Observability;

namespace Storage.Cli.Monitoring;

/// <summary><c>usage</c>: a month's hourly records, added up for a bill.</summary>
internal static class UsageCommand
{
    public static Verb Build()
    {
        var verb = new Verb(
            "usage",
            "Space, requests and traffic of a month, with the running hour so far.",
            "storage usage",
            "storage usage --by tenant --month 2027-01 --csv"
        );
        var by = verb.Option<string>(
            "--by",
            "What a row is. A tenant, or owner, is a user of S3, a pool's namespace, or a pool.",
            byDefault: _ => "tenant"
        );
        verb.Add(S3UsageCommand.Month);
        var csv = verb.Option<bool>("--csv", "Print CSV, with a line of names.");
        by.AcceptOnlyFromAmong("tenant", "owner", "volume", "bucket", "hour");
        return verb.Does(
            async (run, cancellation) =>
            {
                if (run.Json && run.Get(csv))
                {
                    throw new OperatorException("give --csv or --json, not both.");
                }

                DateOnly month = S3UsageCommand.MonthOf(run);
                BillGrouping grouping =
                    run.Get(by) == "owner"
                        ? BillGrouping.Tenant
                        : Enum.Parse<BillGrouping>(run.Get(by)!, ignoreCase: true);
                List<BillRow> rows = [];
                List<string> unread = [];
                ConcurrentBag<string> warnings = [];
                await DataSession.RunAsync(run, cancellation, async client =>
                {
                    using var progress = new Commands.Progress("reading");
                    rows = await UsageBill.MakeAsync(
                        client,
                        month,
                        grouping,
                        progress.Report,
                        cancellation,
                        unread.Add,
                        warnings.Add
                    );
                });
                Print(run, rows, ColumnsOf(grouping, rows), run.Get(csv));
                Array.ForEach([.. warnings], ServiceCalls.Warn);
                if (unread.Count > 0)
                {
                    throw new OperatorException(
                        $"this bill lacks the pools that do not answer ({string.Join(", ", unread)})."
                    );
                }
            }
        );
    }

    // Each tier has a column behind the others, so a cluster without tiers has the same columns as ever.
    private static Column[] ColumnsOf(BillGrouping grouping, List<BillRow> rows) =>
        [
            .. BillRow
                .Descriptor.Fields.InDeclarationOrder()
                .Where(field =>
                    field.FieldNumber switch
                    {
                        BillRow.HourFieldNumber => grouping == BillGrouping.Hour,
                        BillRow.NameFieldNumber => grouping != BillGrouping.Tenant,
                        _ => !field.IsMap,
                    }
                )
                .Select(field => new Column(field.Name, field.FieldType == FieldType.String, field.Accessor.GetValue)),
            .. rows.SelectMany(row => row.TierGibHours.Keys)
                .Distinct()
                .Order(StringComparer.Ordinal)
                .Select(tier => new Column($"tier_{tier}_gib_hours", false, row =>
                    row.TierGibHours.GetValueOrDefault(tier)
                )),
        ];

    private static void Print(Invocation run, List<BillRow> rows, Column[] columns, bool asCsv)
    {
        if (asCsv)
        {
            Console.Out.WriteLine(string.Join(',', columns.Select(column => column.Name)));
            rows.ForEach(row =>
                Console.Out.WriteLine(string.Join(',', columns.Select(column => CsvOf(ExactOf(column, row)))))
            );
            return;
        }

        run.Print(rows, console =>
        {
            Table table = Terminal.Table([
                .. columns.Select(column =>
                    (column.IsText ? "" : ">") + column.Name.Replace('_', ' ').ToUpperInvariant()
                ),
            ]);
            rows.ForEach(row => table.Row([.. columns.Select(column => TextOf(column, row))]));
            console.Write(table);
        });
    }

    private static string TextOf(Column column, BillRow row) =>
        column.ValueIn(row) switch
        {
            long bytes when column.Name.StartsWith("bytes_", StringComparison.Ordinal) => Amount.Bytes(bytes),
            double hours => hours.ToString("0.000", CultureInfo.InvariantCulture),
            _ => ExactOf(column, row),
        };

    // Never with an exponent, which not every program reads.
    private static string ExactOf(Column column, BillRow row) =>
        column.ValueIn(row) switch
        {
            double hours => hours.ToString("0.#########", CultureInfo.InvariantCulture),
            var value => FormattableString.Invariant($"{value}"),
        };

    // A spreadsheet would take some names for formulas.
    private static string CsvOf(string text) =>
        text is ['=' or '+' or '-' or '@', ..] ? CsvOf("'" + text)
        : text.AsSpan().ContainsAny(",\"\r\n") ? $"\"{text.Replace("\"", "\"\"")}\""
        : text;

    private sealed record Column(string Name, bool IsText, Func<BillRow, object> ValueIn);
}
