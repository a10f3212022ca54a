using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Buckets;

/// <summary><c>s3 usage</c>.</summary>
internal static class S3UsageCommand
{
    public static Option<string?> Month { get; } =
        new("--month") { Description = "The month, UTC; default this one.", HelpName = "YYYY-MM" };

    public static DateOnly MonthOf(Invocation run) => S3Fields.Month(run.Get(Month));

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
        }.Does(
            async (run, cancellation) =>
            {
                string month = MonthOf(run).ToString("yyyy-MM", CultureInfo.InvariantCulture);
                List<S3BucketUsage> buckets = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.S3Users.ListUsageAsync(
                            new()
                            {
                                User = run.Get(user),
                                Month = month,
                                PageSize = Pages.Largest,
                                PageToken = token,
                            },
                            caller,
                            cancellation
                        ),
                    page => page.Buckets,
                    page => page.NextPageToken,
                    cancellation
                );
                run.Print(buckets, console => console.Write(TableOf(buckets)));
            }
        );
    }

    private static Table TableOf(List<S3BucketUsage> buckets)
    {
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
        buckets.ForEach(bucket => AddRow(table, bucket.Bucket, [bucket]));
        AddRow(table, "(all)", buckets);
        return table;
    }

    private static void AddRow(Table table, string name, List<S3BucketUsage> buckets) =>
        table.Row(
            name,
            Amount.Count(buckets.Sum(one => one.Objects)),
            Amount.Bytes(buckets.Sum(one => one.Bytes)),
            Amount.Count(buckets.Sum(one => one.Reads)),
            Amount.Count(buckets.Sum(one => one.Writes)),
            Amount.Count(buckets.Sum(one => one.Lists)),
            Amount.Count(buckets.Sum(one => one.Deletes)),
            Amount.Bytes(buckets.Sum(one => one.BytesIn)),
            Amount.Bytes(buckets.Sum(one => one.BytesOut)),
            buckets.Sum(one => one.GibHours).ToString("0.000", CultureInfo.InvariantCulture)
        );
}
