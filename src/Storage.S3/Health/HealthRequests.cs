using Microsoft.AspNetCore.Http;
using Storage.S3.Authentication;

namespace Storage.S3.Health;

/// <summary>Answers the probes of load balancers below <c>/_health/</c>, which no bucket can be called, and below
/// <c>/minio/health/</c>. Signed requests to the latter go to the bucket <c>minio</c>. Unsigned ones never do, or that
/// bucket's owner would decide which gateways count as ready.</summary>
internal sealed class HealthRequests(Readiness readiness, S3Options options)
{
    private const string OwnPath = "/_health/";
    private const string MinioPath = "/minio/health/";

    /// <summary>Answers a request if it is a probe; else returns null.</summary>
    internal Task? TryHandle(HttpContext context)
    {
        HttpRequest request = context.Request;
        string path = request.Path.Value ?? "";
        string? probe =
            path.StartsWith(OwnPath, StringComparison.Ordinal) ? path[OwnPath.Length..]
            : path.StartsWith(MinioPath, StringComparison.Ordinal) && !IsSigned(request) ? path[MinioPath.Length..]
            : null;
        return
            probe is "live" or "ready" or "cluster" or "cluster/read"
            && request.Method is "GET" or "HEAD"
            && string.IsNullOrEmpty(options.WebsiteOfHost(request.Host.Host) ?? options.BucketOfHost(request.Host.Host))
            ? AnswerAsync(context, probe)
            : null;
    }

    private static bool IsSigned(HttpRequest request) =>
        request.Headers.Authorization.Count > 0
        || request.Query.ContainsKey("X-Amz-Algorithm")
        || SignatureV2.IsPresigned(request);

    private async Task AnswerAsync(HttpContext context, string probe)
    {
        string? fault = probe switch
        {
            "live" => null,
            "ready" => await readiness.FindFaultAsync(),

            // Scripts take a success for the permission to stop the node.
            _ when context.Request.Query["maintenance"] == "true" =>
                "a gateway cannot tell whether its node may stop: use 'storage node maintenance enter'",
            _ => await readiness.FindClusterFaultAsync(forWrites: probe == "cluster"),
        };
        string text = (fault ?? "ok") + "\n";
        HttpResponse response = context.Response;
        response.StatusCode = fault is null ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable;
        response.ContentType = "text/plain";
        response.ContentLength = text.Length;
        response.Headers.CacheControl = "no-store";
        if (HttpMethods.IsGet(context.Request.Method))
        {
            await response.WriteAsync(text, CancellationToken.None);
        }
    }
}
