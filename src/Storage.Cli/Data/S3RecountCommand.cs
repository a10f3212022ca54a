using System.CommandLine;
using System.Text.Json.Nodes;
using Storage.Cli.Commands;
using Storage.S3.Users;

namespace Storage.Cli.Data;

/// <summary><c>s3 bucket recount</c>: compares a bucket's counters with its index, and corrects them.</summary>
internal static class S3RecountCommand
{
    public static Verb Build()
    {
        var bucket = new Argument<string>("BUCKET") { Description = "The bucket." };
        var check = new Option<bool>("--check")
        {
            Description =
                "Only compares, and exits with 1 if they differ. Writes in the meantime show as a difference.",
        };
        return new Verb(
            "recount",
            "Counts a bucket's index and corrects the counters that quotas and usage read. Clients may go on writing.",
            "storage s3 bucket recount photos",
            "storage s3 bucket recount photos --check"
        )
        {
            bucket,
            check,
        }.Does((run, cancellation) => DataSession.RunAsync(run, cancellation, async client =>
                {
                    string name = run.Get(bucket);
                    OperatorBuckets buckets = S3BucketCommands.Open(client);
                    CounterCheck result;
                    using (var progress = new Progress("counting " + name))
                    {
                        result = run.Get(check)
                            ? await buckets.CheckCountersAsync(name, progress.Report, cancellation)
                            : await buckets.RecountAsync(name, progress.Report, cancellation);
                    }

                    Print(run, result, isCorrected: !run.Get(check));
                    if (run.Get(check) && result.Counters is { } counters && counters != result.Index)
                    {
                        throw new OperatorException(
                            $"the counters differ from the index; correct them: storage s3 bucket recount {name}"
                        );
                    }
                }));
    }

    private static void Print(Invocation run, CounterCheck result, bool isCorrected)
    {
        string counters = result.Counters switch
        {
            null => isCorrected ? "it has counters from now on" : "it has no counters yet",
            { } same when same == result.Index => "its counters are right",
            { } other => $"its counters {(isCorrected ? "were corrected from" : "say")} {TextOf(other)}",
        };
        run.Print(
            new JsonObject
            {
                ["bucket"] = result.Index.Bucket,
                ["objects"] = result.Index.Objects,
                ["bytes"] = result.Index.Bytes,
                ["counted_objects"] = result.Counters?.Objects,
                ["counted_bytes"] = result.Counters?.Bytes,
            },
            $"bucket {result.Index.Bucket} holds {TextOf(result.Index)}; {counters}"
        );
    }

    private static string TextOf(S3Usage usage) => $"{usage.Objects} objects and {usage.Bytes} bytes";
}
