using System.Collections.Concurrent;
using Storage.Security;

namespace Storage.S3;

/// <summary>The connections by which a gateway calls webhooks and identity providers.</summary>
internal static class OutgoingCalls
{
    private static readonly ConcurrentDictionary<string, HttpClient> s_clients = new();

    /// <summary>The client for a gateway's options, which lasts as long as the process. It follows no redirect, since
    /// that could lead to an address that is not allowed.</summary>
    internal static HttpClient For(S3Options options) =>
        s_clients.GetOrAdd(options.CaPem ?? "", static pem => new HttpClient(
            new SocketsHttpHandler
            {
                AllowAutoRedirect = false,
                UseProxy = false,
                PooledConnectionLifetime = TimeSpan.FromMinutes(1), // a host's address may change
                SslOptions = new OutsideTrust(pem, "the gateway's --ca-file") { IncludesSystem = true }.NewOptions(),
            }
        )
        {
            Timeout = TimeSpan.FromSeconds(10),
            MaxResponseContentBufferSize = 1 << 20,
        });
}
