using System.CommandLine;
using System.Text.Json;
using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging.Abstractions;
using Spectre.Console;
using Storage.Cli.Buckets;
using Storage.Cli.Commands;
using Storage.Cli.Data;
using Storage.Client;
using Storage.Daemons.Monitors;
using Storage.Monitoring;

namespace Storage.Cli.Monitoring;

/// <summary><c>usage</c>: a month's hourly records, added up for a bill.</summary>
internal static class UsageCommand
{
    public static Verb Build()
    {
        var by = new Option<string>("--by")
        {
            Description = "What a row is. A tenant, or owner, is a user of S3, a pool's namespace, or a pool.",
            DefaultValueFactory = _ => "tenant",
        };
        by.AcceptOnlyFromAmong("tenant", "owner", UsageKey.Volume, UsageKey.Bucket, "hour");
        var csv = new Option<bool>("--csv") { Description = "Print CSV, with a line of names." };
        return new Verb(
            "usage",
            "Space, requests and traffic of a month, with the running hour so far.",
            "storage usage",
            "storage usage --by tenant --month 2027-01 --csv"
        )
        {
            by,
            S3UsageCommand.Month,
            csv,
        }.Does(
            (run, cancellation) =>
            {
                if (run.Json && run.Get(csv))
                {
                    throw new OperatorException("give --csv or --json, not both.");
                }

                DateOnly month = S3UsageCommand.MonthOf(run);
                var from = new DateTimeOffset(month.Year, month.Month, 1, 0, 0, 0, default);
                return DataSession.RunAsync(run, cancellation, async client =>
                {
                    using var progress = new Data.Progress("reading");
                    var sums = new Dictionary<UsageKey, UsageRecord>();
                    long hour = 0;
                    await foreach (
                        UsageRecord record in new ClusterData(client, NullLogger.Instance).Usage.ReadAsync(
                            from,
                            from.AddMonths(1),
                            DateTimeOffset.UtcNow,
                            cancellation
                        )
                    )
                    {
                        if (RowOf(record.Key, run.Get(by)!) is { } row)
                        {
                            sums[row] = sums.GetValueOrDefault(row)?.Plus(record) ?? record;
                        }

                        if (hour != (hour = record.Key.Hour))
                        {
                            progress.Report((UsageKey.StartOf(hour) - from) / (from.AddMonths(1) - from));
                        }
                    }

                    progress.Dispose();
                    string[] hidden = run.Get(by) switch
                    {
                        "hour" => [],
                        "tenant" or "owner" => ["hour", "name"],
                        _ => ["hour"],
                    };
                    Print(
                        run,
                        [.. sums.OrderBy(sum => (sum.Key.Hour, sum.Key.Owner, sum.Key.Name)).Select(sum => sum.Value)],
                        hidden,
                        run.Get(csv)
                    );
                });
            }
        );
    }

    private static UsageKey? RowOf(UsageKey key, string by) =>
        by switch
        {
            "hour" => key,
            "tenant" or "owner" => key with { Hour = 0, Name = "" },
            _ => key.Kind == by ? key with { Hour = 0 } : null,
        };

    private static void Print(Invocation run, UsageRecord[] records, string[] hidden, bool asCsv)
    {
        JsonObject[] rows = [.. records.Select(Shown)];
        JsonObject columns = Shown(new UsageRecord(default, default));
        if (asCsv)
        {
            Console.Out.WriteLine(string.Join(',', columns.Select(column => column.Key)));
            Array.ForEach(rows, row =>
                Console.Out.WriteLine(string.Join(',', row.Select(cell => CsvOf(cell.Value!.ToString()))))
            );
            return;
        }

        Table table = Terminal.Table([
            .. columns.Select(column =>
                (column.Value?.GetValueKind() == JsonValueKind.Number ? ">" : "")
                + column.Key.Replace('_', ' ').ToUpperInvariant()
            ),
        ]);
        Array.ForEach(run.Json ? [] : rows, row => table.Row([.. row.Select(cell => TextOf(cell.Key, cell.Value!))]));
        run.Print(new JsonArray(rows), table);

        JsonObject Shown(UsageRecord record)
        {
            JsonObject json = record.ToJson();
            Array.ForEach(hidden, name => json.Remove(name));
            return json;
        }
    }

    private static string TextOf(string column, JsonNode value) =>
        column.Split('_') switch
        {
            ["bytes", _] => Amount.Bytes((long)value),
            [.., "hours"] => $"{(decimal)value:0.000}",
            _ => value.ToString(),
        };

    // A spreadsheet would take some names for formulas.
    private static string CsvOf(string text) =>
        text is ['=' or '+' or '-' or '@', ..] ? CsvOf("'" + text)
        : text.AsSpan().ContainsAny(",\"\r\n") ? $"\"{text.Replace("\"", "\"\"")}\""
        : text;
}
