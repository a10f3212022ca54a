using System.Collections.Concurrent;
using System.Globalization;
using System.Net.Http.Headers;
using System.Xml.Linq;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3Client;
using Storage.S3Client.Credentials;

namespace Storage.S3.Remote;

/// <summary>A bucket of another S3 store, as an operator has given it.</summary>
/// <param name="Endpoint">The store, <c>http://HOST:PORT</c>.</param>
/// <param name="Bucket">The bucket there.</param>
/// <param name="Region">The region that signatures name.</param>
/// <param name="AccessKey">Who asks.</param>
/// <param name="SecretKey">What requests are signed with.</param>
/// <param name="SessionToken">The token of temporary credentials, or null.</param>
/// <param name="CaPem">The store's authorities; null for those of the system.</param>
internal sealed record StoreAddress(
    string Endpoint,
    string Bucket,
    string Region,
    string AccessKey,
    string SecretKey,
    string? SessionToken = null,
    string? CaPem = null
);

/// <summary>A bucket of another S3 store in the gateway's terms. Time limits and repetitions are those of
/// <see cref="StoreClient"/>. A refusal becomes an <see cref="S3Exception"/> with the store's status and code; a store
/// that gives no answer causes a <see cref="StoreException"/>, which is an <see cref="IOException"/>.</summary>
/// <param name="store">The bucket.</param>
/// <param name="time">The clock.</param>
/// <param name="policy">Time limits and attempts; null for <see cref="RetryPolicy.Brief"/>.</param>
/// <param name="notice">Hears why requests are being repeated; or null.</param>
internal sealed class RemoteBucket(
    StoreAddress store,
    TimeProvider time,
    RetryPolicy? policy = null,
    Action<string>? notice = null
)
{
    // One pool for each set of authorities that operators have given.
    private static readonly ConcurrentDictionary<string, HttpMessageInvoker> s_connections = new();

    /// <summary>The store's address.</summary>
    internal string Address => store.Endpoint;

    /// <summary>The client below, whose refusals are <see cref="StoreException"/>s.</summary>
    internal StoreClient Client { get; } =
        new(
            s_connections.GetOrAdd(store.CaPem ?? "", static pem =>
                StoreClient.NewConnections(usesProxy: false, HeaderText.Incoming, pem)
            ),
            new BucketAddress(new Uri(store.Endpoint), store.Bucket, store.Region),
            new StoreKeys(store.AccessKey, store.SecretKey, store.SessionToken),
            policy ?? RetryPolicy.Brief,
            time
        )
        {
            Notice = notice,
        };

    /// <summary>Reads a document of the bucket, or of an object in it.</summary>
    /// <param name="key">The object, or empty for the bucket.</param>
    /// <param name="query">The request's parameters.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Its text, or null if there is none (404).</returns>
    /// <exception cref="S3Exception">The store refuses the request; also if the bucket does not exist.</exception>
    internal async ValueTask<byte[]?> GetTextAsync(
        string key,
        (string Name, string Value)[] query,
        CancellationToken cancellation
    )
    {
        try
        {
            return (await SendAsync(new StoreRequest(HttpMethod.Get, key) { Query = query }, cancellation)).Body;
        }
        catch (S3Exception error) when (error.Error is { Status: 404, Code: not "NoSuchBucket" })
        {
            return null;
        }
    }

    /// <summary>Reads an XML document: see <see cref="GetTextAsync"/>.</summary>
    internal async ValueTask<XElement?> GetAsync(
        string key,
        (string Name, string Value)[] query,
        CancellationToken cancellation
    ) => await GetTextAsync(key, query, cancellation) is { Length: > 0 } text ? S3Xml.Parse(text) : null;

    /// <summary>Reads the headers of an object, or of a part of it.</summary>
    /// <param name="key">The object.</param>
    /// <param name="version">The version, or null.</param>
    /// <param name="part">The part, 1 and up, or null for the whole.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The answer, without a body.</returns>
    /// <exception cref="S3Exception">The store refuses it.</exception>
    internal async ValueTask<HttpResponseMessage> HeadAsync(
        string key,
        string? version,
        int? part,
        CancellationToken cancellation
    )
    {
        var request = new StoreRequest(HttpMethod.Head, key)
        {
            Query =
            [
                .. VersionOf(version),
                .. part is { } number ? new[] { ("partNumber", number.ToString(CultureInfo.InvariantCulture)) } : [],
            ],
            Headers = part is null ? [("x-amz-checksum-mode", "ENABLED")] : [],
        };
        return (await SendAsync(request, cancellation)).Message;
    }

    /// <summary>Reads a part of an object, if it is still the same.</summary>
    /// <param name="data">The object.</param>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>A stream of that many bytes, which goes on where a connection breaks.</returns>
    /// <exception cref="StoreException">It was changed or removed there, or the store does not answer.</exception>
    internal ValueTask<Stream> OpenAsync(RemoteData data, long offset, long length, CancellationToken cancellation) =>
        Client.OpenAsync(new ObjectRange(data.Key, data.VersionId, data.ETag, offset, length), cancellation);

    /// <summary>Sends a request that changes something.</summary>
    /// <param name="method">PUT, POST or DELETE.</param>
    /// <param name="key">The object.</param>
    /// <param name="query">The request's parameters.</param>
    /// <param name="headers">Its headers.</param>
    /// <param name="content">Makes its body, which may be sent several times; or null.</param>
    /// <param name="cancellation">Gives up; it may have happened.</param>
    /// <returns>The answer's headers, and its document or nothing.</returns>
    /// <exception cref="S3Exception">The store refuses it.</exception>
    internal async ValueTask<(HttpResponseHeaders Headers, byte[] Text)> ChangeAsync(
        HttpMethod method,
        string key,
        (string Name, string Value)[] query,
        (string Name, string Value)[] headers,
        Func<HttpContent>? content,
        CancellationToken cancellation
    )
    {
        var request = new StoreRequest(method, key)
        {
            Query = query,
            Headers = headers,
            Content = content,
        };
        StoreAnswer answer = await SendAsync(request, cancellation);
        return (answer.Message.Headers, answer.Body);
    }

    /// <summary>The parameter that names a version; none for null.</summary>
    internal static (string, string)[] VersionOf(string? version) => version is null ? [] : [("versionId", version)];

    private async ValueTask<StoreAnswer> SendAsync(StoreRequest request, CancellationToken cancellation)
    {
        try
        {
            return await Client.SendAsync(request, cancellation);
        }
        catch (StoreException error) when (error.Status != 0)
        {
            throw new S3Exception(new S3Error(error.Code, error.Status, error.Message));
        }
    }
}
