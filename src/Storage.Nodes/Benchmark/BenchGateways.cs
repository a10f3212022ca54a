using System.Net;
using Storage.Rpc.Admin;
using Storage.S3Client;
using Storage.S3Client.Credentials;
using Storage.Security;

namespace Storage.Nodes.Benchmark;

/// <summary>Connects a benchmark to the cluster's S3 gateways.</summary>
/// <param name="caPem">The authorities that vouch for them beside those of the system; may be empty.</param>
internal sealed class BenchGateways(string caPem) : IDisposable
{
    private static readonly RetryPolicy s_once = new(1, TimeSpan.FromSeconds(10), TimeSpan.Zero);

    // A gateway is called by its address, and may show an operator's certificate for a name that the cluster does not
    // know.
    private readonly HttpMessageInvoker _http = new(
        new SocketsHttpHandler
        {
            AllowAutoRedirect = false,
            UseCookies = false,
            UseProxy = false,
            SslOptions = new OutsideTrust(caPem, "--ca-file")
            {
                IncludesSystem = true,
                IgnoresName = true,
            }.NewOptions(),
        }
    );

    /// <summary>Where this machine reaches a gateway, as <c>HOST:PORT</c>; null if it cannot tell, or if the gateway
    /// listens only on the loopback address of another machine.</summary>
    /// <param name="gateway">The gateway.</param>
    /// <param name="sessions">The daemons that are connected, which tell their machines' addresses.</param>
    /// <param name="ownHost">The name of this machine.</param>
    public static string? AddressOf(GatewayInfo gateway, IEnumerable<SessionInfo> sessions, string ownHost)
    {
        if (!IPEndPoint.TryParse(gateway.Address, out IPEndPoint? listen))
        {
            return null;
        }

        if (listen.Address.Equals(IPAddress.Any) || listen.Address.Equals(IPAddress.IPv6Any))
        {
            IPAddress? machine = sessions
                .Where(session => session.Host == gateway.Host)
                .Select(session => IPEndPoint.TryParse(session.Metrics, out IPEndPoint? web) ? web.Address : null)
                .FirstOrDefault(address => address is not null);
            listen.Address = machine ?? IPAddress.Loopback;
        }

        return IPAddress.IsLoopback(listen.Address) && gateway.Host != ownHost ? null : listen.ToString();
    }

    /// <summary>Makes a client for each gateway that serves the bucket, with TLS or without.</summary>
    /// <param name="addresses">The gateways, as <c>HOST:PORT</c>.</param>
    /// <param name="bucket">The bucket, without an endpoint.</param>
    /// <param name="keys">Its owner's keys.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The clients, and a sentence for each gateway that is left out.</returns>
    public async Task<(StoreClient[] Clients, string[] Failures)> ConnectAsync(
        IEnumerable<string> addresses,
        BucketAddress bucket,
        StoreKeys keys,
        CancellationToken cancellation
    )
    {
        (StoreClient? Client, string? Failure)[] all = await Task.WhenAll(addresses.Select(ConnectOneAsync));
        return (
            [.. all.Select(one => one.Client).OfType<StoreClient>()],
            [.. all.Select(one => one.Failure).OfType<string>()]
        );

        async Task<(StoreClient?, string?)> ConnectOneAsync(string address)
        {
            List<string> failures = [];
            foreach (string scheme in (string[])["https", "http"])
            {
                BucketAddress at = bucket with { Endpoint = new Uri($"{scheme}://{address}") };
                var trial = new StoreClient(_http, at, keys, s_once, TimeProvider.System);
                try
                {
                    await trial.SendAsync(new StoreRequest(HttpMethod.Head, ""), cancellation);
                    at = at with { Region = trial.Region };
                    return (new StoreClient(_http, at, keys, RetryPolicy.Brief, TimeProvider.System), null);
                }
                catch (StoreException e)
                {
                    failures.Add(e.Message.TrimEnd('.'));
                }
            }

            return (null, $"The S3 gateway at {address} was left out: {string.Join("; ", failures)}.");
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _http.Dispose();
}
