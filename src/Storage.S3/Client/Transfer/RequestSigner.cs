using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Storage.S3Client.Credentials;

namespace Storage.S3Client.Transfer;

/// <summary>Makes HTTP requests that are signed with AWS Signature Version 4.</summary>
internal static class RequestSigner
{
    // From this size on a store gets the chance to refuse before the body is sent. Otherwise it closes the connection
    // in the middle of the body, and its reason is lost.
    private const int ExpectContinueBytes = 2 << 20;

    internal static HttpRequestMessage Build(
        StoreRequest request,
        BucketAddress address,
        StoreKeys keys,
        DateTimeOffset now,
        StallTimer stall
    )
    {
        string path = address.PathOf(request.Key);
        string query = string.Join(
            '&',
            request
                .Query.Select(one => (Name: Uri.EscapeDataString(one.Name), Value: Uri.EscapeDataString(one.Value)))
                .OrderBy(one => one.Name, StringComparer.Ordinal)
                .Select(one => $"{one.Name}={one.Value}")
        );

        // Keys may hold "..": the address must stay as it is signed.
        var uri = new Uri(
            $"{address.Origin}{path}{(query.Length > 0 ? "?" : "")}{query}",
            new UriCreationOptions { DangerousDisablePathAndQueryCanonicalization = true }
        );
        HttpContent? content = request.Body is null ? request.Content?.Invoke() : new ByteArrayContent(request.Body);
        var message = new HttpRequestMessage(request.Method, uri)
        {
            Content = content is null ? null : new WatchedContent(content, stall),
        };
        if (content?.Headers.ContentLength >= ExpectContinueBytes)
        {
            message.Headers.ExpectContinue = true;
        }

        string time = now.UtcDateTime.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture);
        string payload = request.Content is null ? Hash(request.Body) : "UNSIGNED-PAYLOAD";
        List<(string Name, string Value)> headers =
        [
            ("Host", uri.Authority),
            ("x-amz-content-sha256", payload),
            ("x-amz-date", time),
            .. HeadersOf(request, content, keys),
        ];
        var signed = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach ((string name, string value) in headers.DistinctBy(one => one.Name, StringComparer.OrdinalIgnoreCase))
        {
            string lower = name.ToLowerInvariant();
            bool isSent =
                message.Headers.TryAddWithoutValidation(name, value)
                || message.Content?.Headers.TryAddWithoutValidation(name, value) == true;
            if (isSent && IsSigned(lower))
            {
                signed[lower] = string.Join(' ', value.Trim().Split(' ', StringSplitOptions.RemoveEmptyEntries));
            }
        }

        string names = string.Join(';', signed.Keys);
        string lines = string.Concat(signed.Select(header => $"{header.Key}:{header.Value}\n"));
        string canonical = $"{request.Method}\n{path}\n{query}\n{lines}\n{names}\n{payload}";
        string[] steps = [time[..8], address.Region, request.Service, "aws4_request"];
        string scope = string.Join('/', steps);
        byte[] signature = steps
            .Append($"AWS4-HMAC-SHA256\n{time}\n{scope}\n{Hash(Encoding.UTF8.GetBytes(canonical))}")
            .Aggregate(Encoding.UTF8.GetBytes("AWS4" + keys.SecretKey), (key, step) =>
                HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(step))
            );
        message.Headers.TryAddWithoutValidation(
            "Authorization",
            $"AWS4-HMAC-SHA256 Credential={keys.AccessKey}/{scope}, SignedHeaders={names}, "
                + $"Signature={Convert.ToHexStringLower(signature)}"
        );
        return message;
    }

    private static IEnumerable<(string, string)> HeadersOf(StoreRequest request, HttpContent? content, StoreKeys keys)
    {
        if (keys.SessionToken is { } token)
        {
            yield return ("x-amz-security-token", token);
        }

        foreach ((string, string) header in request.Headers)
        {
            yield return header;
        }

        if (request.Body is { } body)
        {
#pragma warning disable CA5351 // the protocol's checksum against damage, not against attackers
            yield return ("Content-MD5", Convert.ToBase64String(MD5.HashData(body)));
#pragma warning restore CA5351
        }

        if (content is not null)
        {
            foreach (var header in content.Headers.NonValidated.Where(header => header.Key != "Content-Length"))
            {
                yield return (header.Key, header.Value.ToString());
            }
        }
    }

    // Stores demand that these are signed. Proxies may rewrite the others.
    private static bool IsSigned(string name) =>
        name is "host" or "content-type" or "content-md5" || name.StartsWith("x-amz-", StringComparison.Ordinal);

    private static string Hash(ReadOnlySpan<byte> data) => Convert.ToHexStringLower(SHA256.HashData(data));
}
