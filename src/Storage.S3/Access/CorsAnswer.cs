using Microsoft.AspNetCore.Http;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.S3.Access;

/// <summary>Adds what a browser needs to the answer to its request, by the rules that the bucket has when the answer
/// begins. Errors have it too, or the page could not read them.</summary>
internal sealed class CorsAnswer
{
    private BucketRecord? _bucket;

    private CorsAnswer() { }

    /// <summary>Prepares that for a request, if a browser asks for another origin.</summary>
    /// <returns>Takes the request's bucket, also for its outcome.</returns>
    internal static Action<BucketRecord> Prepare(HttpContext context, RequestOutcome outcome)
    {
        if (context.Request.Headers.Origin.Count == 0)
        {
            return bucket => outcome.Bucket = bucket;
        }

        var answer = new CorsAnswer();
        context.Response.OnStarting(() =>
        {
            if (answer._bucket is { } bucket)
            {
                CorsRules.Write(context, bucket);
            }

            return Task.CompletedTask;
        });
        return bucket => outcome.Bucket = answer._bucket = bucket;
    }

    /// <summary>Finds the bucket of a browser's request that has failed before it opened the bucket, as one with an
    /// expired address does.</summary>
    /// <returns>Null for any other request, and if the bucket cannot be found.</returns>
    internal static async ValueTask<BucketRecord?> FindUnopenedAsync(
        HttpContext context,
        RequestOutcome outcome,
        BucketStore buckets
    )
    {
        // After a failure of the cluster, a further read would only keep the client waiting.
        if (
            context.Request.Headers.Origin.Count == 0
            || outcome is not { Bucket: null, BucketName.Length: > 0, ErrorStatus: < 500 or 501 }
        )
        {
            return null;
        }

        try
        {
            return await buckets.FindNowAsync(outcome.BucketName, context.RequestAborted);
        }
        catch (Exception error) when (error is S3Exception or MalformedDataException or ObjectDisposedException)
        {
            return null; // the client is told what was wrong first
        }
    }
}
