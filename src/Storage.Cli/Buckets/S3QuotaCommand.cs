using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Buckets;

/// <summary><c>s3 quota</c>: replaces the limits of a user or a bucket, and says what they were.</summary>
internal static class S3QuotaCommand
{
    public static Verb Build()
    {
        var verb = new Verb(
            "quota",
            "Limits what a user or a bucket may hold. A limit that is not named is lifted.",
            "storage s3 quota --user alice --max-size 100GiB --max-buckets 10",
            "storage s3 quota --bucket photos --max-objects 1000000"
        );
        var user = verb.Option<string?>("--user", "The user whose buckets together are limited.");
        var bucket = verb.Option<string?>("--bucket", "The bucket that is limited.");
        var size = verb.Option<string?>(
            "--max-size",
            "Bytes of all objects, with a unit; without it there is no limit.",
            "SIZE"
        );
        var objects = verb.Option<string?>("--max-objects", "Objects, each version for itself.");
        var buckets = verb.Option<int?>("--max-buckets", "Buckets of the user.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var quota = new S3Limits
                {
                    MaxBytes = run.Get(size) is { } text ? Amount.ParseBytes(text, ServiceCalls.Warn) : null,
                    MaxObjects = run.Get(objects) is { } count ? Amount.ParseCount(count, "objects") : null,
                    MaxBuckets = run.Get(buckets),
                };
                S3QuotaChange change = (run.Get(user), run.Get(bucket)) switch
                {
                    ({ } name, null) => await run.CallAsync(
                        (services, caller) =>
                            services.S3Users.SetQuotaAsync(new() { User = name, Quota = quota }, caller, cancellation),
                        cancellation
                    ),
                    (null, { } name) => await run.CallAsync(
                        (services, caller) =>
                            services.Buckets.SetQuotaAsync(
                                new() { Bucket = name, Quota = quota },
                                caller,
                                cancellation
                            ),
                        cancellation
                    ),
                    _ => throw new OperatorException("name either a --user or a --bucket."),
                };
                Print(run, change);
            }
        );
    }

    private static void Print(Invocation run, S3QuotaChange change)
    {
        string subject = change.HasUser ? "user " + change.User : "bucket " + change.Bucket;
        string before = change.Quota.Equals(change.PreviousQuota)
            ? "as before"
            : "was: " + S3Fields.QuotaOf(change.PreviousQuota).Describe();
        run.Print(change, $"quota of {subject}: {S3Fields.QuotaOf(change.Quota).Describe()} ({before})");
    }
}
