using Microsoft.AspNetCore.Http;
using Storage.Api.Description;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.Services;

namespace Storage.Api.Hosting;

/// <summary>Finds out who sent a request, and refuses it before its body is read if nobody did.</summary>
/// <param name="recognize">Gives the sender, or null.</param>
/// <param name="audit">Takes an entry for each request without a sender.</param>
internal sealed class CallerCheck(Func<HttpContext, Principal?> recognize, Action<AuditEntry> audit)
{
    public Task InvokeAsync(HttpContext call, RequestDelegate next)
    {
        if (ApiDocuments.IsPublic(call.Request))
        {
            return next(call);
        }

        if (MayComeFromAWebPage(call))
        {
            return ApiErrors.RefuseAsync(
                call,
                ErrorCode.NotPermitted,
                "the API takes no requests of web pages. Without TLS, name the gateway by its IP address or as "
                    + "localhost"
            );
        }

        if (recognize(call) is not { } who)
        {
            audit(
                new AuditEntry
                {
                    Face = "api",
                    Action = AuditText.Login,
                    From = AuditText.AddressOf(call.Connection.RemoteIpAddress),
                    Result = AuditResults.Refused,
                    Reason = "it has shown no valid certificate",
                }
            );
            return ApiErrors.RefuseAsync(
                call,
                ErrorCode.Unauthenticated,
                "use HTTPS and show the certificate of an identity ('storage auth create' makes one), or use the "
                    + "gateway's Unix socket"
            );
        }

        call.Features.Set(who);
        return next(call);
    }

    // A foreign page can make a browser call a port of its own machine, also with the user's certificate. Browsers say
    // so in these headers, except where the page's own DNS name was pointed at the port; then the host shows it.
    private static bool MayComeFromAWebPage(HttpContext call)
    {
        HttpRequest request = call.Request;
        bool isPlainTcp = !request.IsHttps && call.Connection.RemoteIpAddress is not null;
        return request.Headers.Origin.Count > 0
            || request.Headers["Sec-Fetch-Site"] is [not "none"]
            || (
                isPlainTcp
                && !ApiErrors.IsGrpc(request)
                && request.Host.Host != "localhost"
                && Uri.CheckHostName(request.Host.Host) is not (UriHostNameType.IPv4 or UriHostNameType.IPv6)
            );
    }
}
