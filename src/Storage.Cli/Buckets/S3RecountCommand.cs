using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Buckets;

/// <summary><c>s3 bucket recount</c>: compares a bucket's counters with its index, and corrects them.</summary>
internal static class S3RecountCommand
{
    public static Verb Build()
    {
        var verb = new Verb(
            "recount",
            "Counts a bucket's index and corrects the counters that quotas and usage read. Clients may go on writing.",
            "storage s3 bucket recount photos",
            "storage s3 bucket recount photos --check"
        );
        var bucket = verb.Argument<string>("BUCKET", "The bucket.");
        var check = verb.Option<bool>(
            "--check",
            "Only compares, and exits with 1 if they differ. Writes in the meantime show as a difference."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RecountBucketRequest { Bucket = run.Get(bucket), Check = run.Get(check) };
                BucketCount count = await run.CallAsync(
                    "counting " + request.Bucket,
                    (services, caller) => services.Buckets.RecountAsync(request, caller, cancellation),
                    cancellation
                );
                Print(run, count, isCorrected: !request.Check);
                if (request.Check && count.Differs)
                {
                    throw new OperatorException(
                        $"the counters differ from the index; correct them: storage s3 bucket recount {count.Bucket}"
                    );
                }
            }
        );
    }

    private static void Print(Invocation run, BucketCount count, bool isCorrected)
    {
        string counters = count switch
        {
            { CountedObjects: null } => isCorrected ? "it has counters from now on" : "it has no counters yet",
            { Differs: false } => "its counters are right",
            _ => $"its counters {(isCorrected ? "were corrected from" : "say")} "
                + TextOf(count.CountedObjects, count.CountedBytes),
        };
        run.Print(count, $"bucket {count.Bucket} holds {TextOf(count.Objects, count.Bytes)}; {counters}");
    }

    private static string TextOf(long? objects, long? bytes) => $"{objects} objects and {bytes} bytes";
}
