using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.S3.Metering;
using Storage.S3.Users;

namespace Storage.Cli.Data;

/// <summary><c>s3 usage</c>.</summary>
internal static class S3UsageCommand
{
    public static Option<string?> Month { get; } =
        new("--month") { Description = "The month, UTC; default this one.", HelpName = "YYYY-MM" };

    public static DateOnly MonthOf(Invocation run) => Parse(run.Get(Month));

    public static Verb Build(Argument<string> user)
    {
        return new Verb(
            "usage",
            "What a user's buckets hold now, and their requests, traffic and GiB-hours of a month.",
            "storage s3 usage alice",
            "storage s3 usage alice --month 2026-11 --json"
        )
        {
            user,
            Month,
        }.Does((run, cancellation) => S3AccountCommands.RunAsync(run, cancellation, async admin =>
                {
                    IReadOnlyDictionary<string, S3Activity> done = await admin
                        .ReadActivityAsync(run.Get(user), MonthOf(run), cancellation)
                        .ConfigureAwait(false);
                    IReadOnlyList<S3Usage> held = await admin
                        .CountAsync(run.Get(user), cancellation)
                        .ConfigureAwait(false);
                    Print(
                        run,
                        [
                            .. held.UnionBy(done.Keys.Select(gone => new S3Usage(gone, 0, 0)), one => one.Bucket)
                                .OrderBy(one => one.Bucket, StringComparer.Ordinal)
                                .Select(one => (one, done.GetValueOrDefault(one.Bucket))),
                        ]
                    );
                }));
    }

    private static DateOnly Parse(string? text) =>
        text is null ? DateOnly.FromDateTime(DateTime.UtcNow)
        : DateOnly.TryParseExact(text, "yyyy-M", CultureInfo.InvariantCulture, DateTimeStyles.None, out DateOnly month)
            ? month
        : throw new OperatorException($"'{text}' is no month; write for example 2026-11.");

    private static void Print(Invocation run, List<(S3Usage Held, S3Activity Done)> rows)
    {
        if (run.Json)
        {
            Console.Out.WriteLine(
                MessageJson.Write(writer =>
                {
                    writer.WriteStartArray();
                    rows.ForEach(row => Write(writer, row.Held, row.Done));
                    writer.WriteEndArray();
                })
            );
            return;
        }

        var total = new S3Usage("(all)", rows.Sum(row => row.Held.Objects), rows.Sum(row => row.Held.Bytes));
        rows.Add((total, rows.Aggregate(default(S3Activity), (sum, row) => sum.Plus(row.Done))));
        Table table = Terminal.Table(
            "BUCKET",
            ">OBJECTS",
            ">SIZE",
            ">READS",
            ">WRITES",
            ">LISTS",
            ">DELETES",
            ">IN",
            ">OUT",
            ">GIB-HOURS"
        );
        foreach ((S3Usage held, S3Activity done) in rows)
        {
            table.Row(
                held.Bucket,
                Amount.Count(held.Objects),
                Amount.Bytes(held.Bytes),
                Amount.Count(done.Reads),
                Amount.Count(done.Writes),
                Amount.Count(done.Lists),
                Amount.Count(done.Deletes),
                Amount.Bytes(done.BytesIn),
                Amount.Bytes(done.BytesOut),
                done.GibHours.ToString("0.000", CultureInfo.InvariantCulture)
            );
        }

        run.Out.Write(table);
    }

    private static void Write(Utf8JsonWriter writer, S3Usage held, S3Activity done)
    {
        writer.WriteStartObject();
        writer.WriteString("bucket", held.Bucket);
        writer.WriteNumber("objects", held.Objects);
        writer.WriteNumber("bytes", held.Bytes);
        writer.WriteNumber("reads", done.Reads);
        writer.WriteNumber("writes", done.Writes);
        writer.WriteNumber("lists", done.Lists);
        writer.WriteNumber("deletes", done.Deletes);
        writer.WriteNumber("bytes_in", done.BytesIn);
        writer.WriteNumber("bytes_out", done.BytesOut);
        writer.WriteNumber("gib_hours", done.GibHours);
        writer.WriteEndObject();
    }
}
