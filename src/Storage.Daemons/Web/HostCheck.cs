using System.Net;
using Microsoft.AspNetCore.Http;

namespace Storage.Daemons.Web;

/// <summary>Keeps web pages from what a daemon serves without TLS and without a login. A page can have its own DNS name
/// pointed at the daemon's address, and then read the answers. Only the header <c>Host</c> shows that.</summary>
internal static class HostCheck
{
    /// <summary>Whether a request names the daemon by a name that a stranger may own.</summary>
    /// <param name="request">The request.</param>
    /// <param name="ownHost">The name that the cluster has for this machine.</param>
    public static bool IsForeign(HttpRequest request, string ownHost) =>
        !request.IsHttps
        && request.Host.Host is { Length: > 0 } host
        && Uri.CheckHostName(host) is not (UriHostNameType.IPv4 or UriHostNameType.IPv6)
        && !((string[])["localhost", ownHost, Dns.GetHostName()]).Contains(host, StringComparer.OrdinalIgnoreCase)
        && !(request.Path.StartsWithSegments("/metrics") && IsScraper(request.Headers));

    // Operators give Prometheus any DNS name. A page can send Prometheus's headers too, but it cannot keep its browser
    // from asking for keep-alive, which Prometheus never does.
    private static bool IsScraper(IHeaderDictionary headers) =>
        (
            headers.UserAgent.ToString().StartsWith("Prometheus/", StringComparison.Ordinal)
            || headers.ContainsKey("X-Prometheus-Scrape-Timeout-Seconds")
        ) && !headers.Connection.ToString().Contains("keep-alive", StringComparison.OrdinalIgnoreCase);
}
