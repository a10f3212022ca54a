using Microsoft.AspNetCore.Http;
using Storage.S3.Authentication;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>What an access log says of a request, beside its <see cref="RequestOutcome"/>. An empty text
/// stands for something that the request does not have.</summary>
/// <param name="Id">The request's id.</param>
/// <param name="Method">Its HTTP method.</param>
/// <param name="Line">Its method, path and protocol.</param>
/// <param name="Status">The HTTP status of its answer.</param>
/// <param name="BytesSent">How much of its answer's body was sent.</param>
internal sealed record RequestSummary(string Id, string Method, string Line, int Status, long BytesSent)
{
    internal string ClientAddress { get; init; } = "";

    internal string Host { get; init; } = "";

    internal string Referer { get; init; } = "";

    internal string UserAgent { get; init; } = "";

    internal string VersionId { get; init; } = "";

    /// <summary><c>SigV2</c> or <c>SigV4</c>, if the request is signed.</summary>
    internal string Signature { get; init; } = "";

    /// <summary><c>AuthHeader</c> or <c>QueryString</c>, if the request is signed.</summary>
    internal string SignedBy { get; init; } = "";

    internal static RequestSummary Of(HttpContext context, RequestOutcome outcome)
    {
        (HttpRequest request, HttpResponse response) = (context.Request, context.Response);
        return new RequestSummary(
            response.Headers["x-amz-request-id"].ToString(),
            request.Method,
            $"{request.Method} {S3Uri.RawPath(request)}{request.QueryString.Value} {request.Protocol}",
            response.StatusCode,
            HttpMethods.IsHead(request.Method) ? 0
                : outcome.Access?.Action == S3Action.GetObject && response.StatusCode < 300 ? outcome.BytesOut
                : response.ContentLength ?? 0
        )
        {
            ClientAddress = context.Connection.RemoteIpAddress?.ToString() ?? "",
            Host = request.Host.Value ?? "",
            Referer = request.Headers.Referer.ToString(),
            UserAgent = request.Headers.UserAgent.ToString(),
            VersionId = request.Query["versionId"].ToString(),
            Signature = SignatureV2.Signs(request) ? "SigV2" : "SigV4",
            SignedBy = request.Headers.Authorization.Count > 0 ? "AuthHeader" : "QueryString",
        };
    }
}
