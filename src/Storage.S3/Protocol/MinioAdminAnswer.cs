using Microsoft.AspNetCore.Http;

namespace Storage.S3.Protocol;

/// <summary>Tells the users of <c>mc admin</c> which command does its work here.</summary>
internal static class MinioAdminAnswer
{
    private const string Advice =
        "This is Storage, which does not serve MinIO's admin interface. Use the command 'storage': "
        + "'storage status' shows the cluster, and 'storage s3 --help' has users, keys, policies and quotas";

    /// <summary>Whether MinIO's admin library has sent a request. The path alone could also mean an object of a bucket
    /// that is called <c>minio</c>.</summary>
    internal static bool IsAskedFor(HttpRequest request) =>
        request.Path.Value?.StartsWith("/minio/admin/", StringComparison.Ordinal) == true
        && request.Headers.UserAgent.ToString().Contains("madmin-go/", StringComparison.Ordinal);

    /// <summary>Refuses it in JSON, which that library expects.</summary>
    internal static Task WriteAsync(HttpContext context)
    {
        context.Response.StatusCode = StatusCodes.Status501NotImplemented;
        context.Response.ContentType = "application/json";
        return context.Response.WriteAsync(
            $$"""{"Code":"NotImplemented","Message":"{{Advice}}"}""",
            context.RequestAborted
        );
    }
}
