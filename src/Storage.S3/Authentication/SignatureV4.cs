using System.Buffers;
using System.Collections.Concurrent;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Http;
using Storage.Cluster;
using Storage.S3.Protocol;

namespace Storage.S3.Authentication;

/// <summary>How the body is vouched for by the signature.</summary>
public enum PayloadMode
{
    /// <summary>The SHA-256 of the whole body is signed.</summary>
    Signed,

    /// <summary>The body is not signed.</summary>
    Unsigned,

    /// <summary>aws-chunked; every chunk is signed.</summary>
    SignedChunks,

    /// <summary>aws-chunked; every chunk and the trailer are signed.</summary>
    SignedChunksWithTrailer,

    /// <summary>aws-chunked without signatures, with a trailer.</summary>
    UnsignedChunksWithTrailer,
}

/// <summary>A request whose signature was checked.</summary>
/// <param name="AccessKey">Who signed.</param>
/// <param name="Payload">How the body is vouched for.</param>
/// <param name="PayloadSha256">The signed SHA-256 in lower-case hex, for <see cref="PayloadMode.Signed"/>.</param>
/// <param name="SigningKey">Derived key, for chunk signatures.</param>
/// <param name="Timestamp">ISO 8601 basic time of the request.</param>
/// <param name="Scope">Credential scope.</param>
/// <param name="SeedSignature">The request's signature, which the first chunk's continues.</param>
public sealed record AuthenticatedRequest(
    string AccessKey,
    PayloadMode Payload,
    string PayloadSha256,
    byte[] SigningKey,
    string Timestamp,
    string Scope,
    string SeedSignature
)
{
    /// <summary>The service that the request is signed for.</summary>
    public string Service { get; init; } = "s3";
}

/// <summary>
/// AWS Signature Version 4, by header or query ("Authenticating Requests (AWS Signature Version 4)" of the S3 API
/// reference). Signatures are compared in constant time. All headers that the standard requires must be signed.
/// </summary>
public sealed class SignatureV4(
    string region,
    TimeProvider time,
    Func<string, string, CancellationToken, ValueTask<string?>> findSecret
)
{
    /// <summary>How x-amz-date is written.</summary>
    internal const string TimeFormat = "yyyyMMdd'T'HHmmss'Z'";

    /// <summary>How far the clocks of a client and the gateway may differ.</summary>
    internal static readonly TimeSpan Skew = TimeSpan.FromMinutes(15);

    private const string Algorithm = "AWS4-HMAC-SHA256";
    private const int MostKeys = 1000;
    private static readonly SearchValues<char> s_hex = SearchValues.Create("0123456789abcdef");

    // What comes of a secret on one day is always the same.
    private readonly ConcurrentDictionary<(string Secret, string Date, string Region, string Service), byte[]> _keys =
        new();

    /// <summary>Decides which regions count; without it, only the constructor's does.</summary>
    internal GatewayRegion? Regions { get; init; }

    /// <summary>Checks a request's signature.</summary>
    /// <param name="request">The request; its body is not read.</param>
    /// <param name="form">The body of a request on another service than S3, which is signed whole; else null.</param>
    /// <param name="cancellation">Ends the look-up of the key.</param>
    /// <returns>Who signed, with an empty access key if nobody did, and how the body is vouched for.</returns>
    /// <exception cref="S3Exception">The request is wrongly signed, too old, or by an unknown key.</exception>
    public async ValueTask<AuthenticatedRequest> AuthenticateAsync(
        HttpRequest request,
        byte[]? form,
        CancellationToken cancellation
    )
    {
        string authorization = request.Headers.Authorization.ToString();
        bool byQuery = request.Query.ContainsKey("X-Amz-Algorithm");
        ExpectOneMechanism(authorization, byQuery);
        if (byQuery)
        {
            return form is null
                ? await CheckAsync(request, FromQuery(request), isForm: false, cancellation)
                : throw new S3Exception(
                    S3Error.InvalidRequest,
                    "A presigned address does not vouch for the form in the body. Sign with the Authorization header."
                );
        }

        if (authorization.Length == 0)
        {
            string hash = request.Headers["x-amz-content-sha256"].ToString();
            return new AuthenticatedRequest(
                "",
                hash.Length > 0 ? ModeOf(hash) : PayloadMode.Unsigned,
                hash,
                [],
                "",
                "",
                ""
            );
        }

        return await CheckAsync(request, FromHeader(request, authorization, form), form is not null, cancellation);
    }

    /// <summary>Signature of data under a derived key.</summary>
    /// <param name="signingKey">The derived key.</param>
    /// <param name="text">What is signed.</param>
    /// <returns>Lower-case hex.</returns>
    public static string Sign(byte[] signingKey, string text) =>
        Convert.ToHexStringLower(HMACSHA256.HashData(signingKey, Encoding.UTF8.GetBytes(text)));

    /// <summary>Derives the key that signs the requests of one day.</summary>
    /// <param name="secret">The secret key.</param>
    /// <param name="date">The day, yyyyMMdd.</param>
    /// <param name="region">The region.</param>
    /// <param name="service">The service.</param>
    /// <returns>The derived key.</returns>
    internal static byte[] KeyOf(string secret, string date, string region, string service)
    {
        byte[] key = HMACSHA256.HashData(Encoding.UTF8.GetBytes("AWS4" + secret), Encoding.UTF8.GetBytes(date));
        key = HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(region));
        key = HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(service));
        return HMACSHA256.HashData(key, "aws4_request"u8);
    }

    /// <summary>Compares two signatures in constant time.</summary>
    /// <param name="left">One.</param>
    /// <param name="right">Other.</param>
    /// <returns>Whether they are equal.</returns>
    public static bool SignaturesEqual(string left, string right) =>
        CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(left), Encoding.UTF8.GetBytes(right));

    /// <summary>Refuses a request that is signed by header and query at once.</summary>
    /// <param name="authorization">The authorization header, or empty.</param>
    /// <param name="byQuery">Whether the query has a signature.</param>
    internal static void ExpectOneMechanism(string authorization, bool byQuery)
    {
        if (authorization.Length > 0 && byQuery)
        {
            throw new S3Exception(
                S3Error.InvalidArgument,
                "Only one authentication mechanism is allowed: the header or the query, not both."
            );
        }
    }

    private sealed record Claim(
        string AccessKey,
        string Date,
        string Region,
        string Service,
        string[] SignedHeaders,
        string Signature,
        string Timestamp,
        string PayloadHash,
        bool ByQuery,
        TimeSpan Validity
    );

    private static Claim FromHeader(HttpRequest request, string authorization, byte[]? form)
    {
        if (!authorization.StartsWith(Algorithm + " ", StringComparison.Ordinal))
        {
            throw new S3Exception(
                S3Error.InvalidRequest,
                "The authorization mechanism is not supported: use AWS4-HMAC-SHA256."
            );
        }

        string? credential = null,
            headers = null,
            signature = null;
        foreach (string part in authorization[(Algorithm.Length + 1)..].Split(','))
        {
            int equals = part.IndexOf('=', StringComparison.Ordinal);
            string value = equals < 0 ? "" : part[(equals + 1)..].Trim();
            switch (equals < 0 ? part.Trim() : part[..equals].Trim())
            {
                case "Credential":
                    credential = value;
                    break;
                case "SignedHeaders":
                    headers = value;
                    break;
                case "Signature":
                    signature = value;
                    break;
                default:
                    throw new S3Exception(
                        S3Error.AuthorizationHeaderMalformed,
                        $"The authorization header has an unknown part: {part.Trim()}"
                    );
            }
        }

        string timestamp = request.Headers["x-amz-date"].ToString();
        if (
            timestamp.Length == 0
            && DateTimeOffset.TryParse(
                request.Headers.Date.ToString(),
                CultureInfo.InvariantCulture,
                DateTimeStyles.None,
                out DateTimeOffset date
            )
        )
        {
            timestamp = date.UtcDateTime.ToString(TimeFormat, CultureInfo.InvariantCulture);
        }

        string hash = form is null
            ? request.Headers["x-amz-content-sha256"].ToString()
            : Convert.ToHexStringLower(SHA256.HashData(form));
        if (hash.Length == 0)
        {
            throw new S3Exception(S3Error.InvalidRequest, "The header x-amz-content-sha256 is missing.");
        }

        return MakeClaim(credential, headers, signature, timestamp, hash, false, Skew);
    }

    private static Claim FromQuery(HttpRequest request)
    {
        IQueryCollection query = request.Query;
        if (query["X-Amz-Algorithm"] != Algorithm)
        {
            throw new S3Exception(S3Error.InvalidArgument, "X-Amz-Algorithm must be AWS4-HMAC-SHA256.");
        }

        if (
            !int.TryParse(query["X-Amz-Expires"], NumberStyles.None, CultureInfo.InvariantCulture, out int seconds)
            || seconds is < 1 or > 604_800
        )
        {
            throw new S3Exception(S3Error.AccessDenied, "X-Amz-Expires must be 1 to 604800 seconds.");
        }

        string hash = request.Headers["x-amz-content-sha256"].ToString();
        return MakeClaim(
            query["X-Amz-Credential"],
            query["X-Amz-SignedHeaders"],
            query["X-Amz-Signature"],
            query["X-Amz-Date"].ToString(),
            hash.Length > 0 ? hash : "UNSIGNED-PAYLOAD",
            true,
            TimeSpan.FromSeconds(seconds)
        );
    }

    private static Claim MakeClaim(
        string? credential,
        string? headers,
        string? signature,
        string timestamp,
        string hash,
        bool byQuery,
        TimeSpan validity
    )
    {
        string[] scope = (credential ?? "").Split('/');
        if (
            scope.Length < 5
            || string.IsNullOrEmpty(headers)
            || signature is not { Length: 64 }
            || signature.AsSpan().ContainsAnyExcept(s_hex)
            || scope[^1] != "aws4_request"
        )
        {
            throw new S3Exception(
                S3Error.AuthorizationHeaderMalformed,
                "The credential must be KEY/DATE/REGION/s3/aws4_request, with SignedHeaders and a Signature."
            );
        }

        return new Claim(
            string.Join('/', scope[..^4]),
            scope[^4],
            scope[^3],
            scope[^2],
            headers.Split(';'),
            signature,
            timestamp,
            hash,
            byQuery,
            validity
        );
    }

    private async ValueTask<AuthenticatedRequest> CheckAsync(
        HttpRequest request,
        Claim claim,
        bool isForm,
        CancellationToken cancellation
    )
    {
        CheckTime(claim);
        if (isForm ? claim.Service is not ("iam" or "sts" or "sns") : claim.Service != "s3")
        {
            throw new S3Exception(
                S3Error.AuthorizationHeaderMalformed,
                $"The credential names the service '{claim.Service}'; "
                    + (isForm ? "'iam', 'sts' or 'sns' is expected." : "'s3' is expected.")
            );
        }

        // The other services have no regions here; and some clients of S3 name none.
        if (claim.Region.Length > 0 && !isForm && !(Regions?.Takes(claim.Region) ?? claim.Region == region))
        {
            // Clients take the region from here and sign again.
            string expected = Regions?.Name ?? region;
            throw new S3Exception(
                S3Error.AuthorizationHeaderMalformed,
                $"The authorization header is malformed; the region '{claim.Region}' is wrong; expecting '{expected}'"
            )
            {
                Details = [("Region", expected)],
            };
        }

        CheckSignedHeaders(request, claim);
        string secret = await findSecret(claim.AccessKey, TokenOf(request), cancellation)
            ?? throw new S3Exception(S3Error.InvalidAccessKeyId);
        byte[] key = RememberedKeyOf(secret, claim);
        string scope = $"{claim.Date}/{claim.Region}/{claim.Service}/aws4_request";

        // MinIO's library signs the values of a repeated parameter in the order in which it sends them.
        if (
            !Matches(CanonicalRequest(request, claim, sortsValues: true), claim, scope, key)
            && !Matches(CanonicalRequest(request, claim, sortsValues: false), claim, scope, key)
        )
        {
            throw new S3Exception(S3Error.SignatureDoesNotMatch);
        }

        return new AuthenticatedRequest(
            claim.AccessKey,
            ModeOf(claim.PayloadHash),
            claim.PayloadHash,
            key,
            claim.Timestamp,
            scope,
            claim.Signature
        )
        {
            Service = claim.Service,
        };
    }

    private static bool Matches(string canonical, Claim claim, string scope, byte[] key)
    {
        string hash = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(canonical)));
        return SignaturesEqual(Sign(key, $"{Algorithm}\n{claim.Timestamp}\n{scope}\n{hash}"), claim.Signature);
    }

    private byte[] RememberedKeyOf(string secret, Claim claim)
    {
        (string, string, string, string) name = (secret, claim.Date, claim.Region, claim.Service);
        if (!_keys.TryGetValue(name, out byte[]? key))
        {
            if (_keys.Count >= MostKeys)
            {
                _keys.Clear();
            }

            _keys[name] = key = KeyOf(secret, claim.Date, claim.Region, claim.Service);
        }

        return key;
    }

    /// <summary>The token beside temporary credentials, in a header or the query; empty if there is none.</summary>
    /// <param name="request">The request.</param>
    /// <returns>The token.</returns>
    internal static string TokenOf(HttpRequest request) =>
        request.Headers["x-amz-security-token"].ToString() is { Length: > 0 } token
            ? token
            : request.Query["x-amz-security-token"].ToString(); // whatever its case

    private static PayloadMode ModeOf(string hash) =>
        hash switch
        {
            "UNSIGNED-PAYLOAD" => PayloadMode.Unsigned,
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" => PayloadMode.SignedChunks,
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER" => PayloadMode.SignedChunksWithTrailer,
            "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => PayloadMode.UnsignedChunksWithTrailer,
            { Length: 64 } when !hash.AsSpan().ContainsAnyExcept(s_hex) => PayloadMode.Signed,
            _ => throw new S3Exception(
                S3Error.InvalidArgument,
                "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, a STREAMING- mode, or a SHA-256 in lower-case hex."
            ),
        };

    private void CheckTime(Claim claim)
    {
        if (
            !DateTimeOffset.TryParseExact(
                claim.Timestamp,
                TimeFormat,
                CultureInfo.InvariantCulture,
                DateTimeStyles.AssumeUniversal,
                out DateTimeOffset signedAt
            )
        )
        {
            throw new S3Exception(S3Error.AccessDenied, "The request needs a date: X-Amz-Date as yyyyMMddTHHmmssZ.");
        }

        if (!claim.Timestamp.StartsWith(claim.Date, StringComparison.Ordinal))
        {
            throw new S3Exception(S3Error.AuthorizationHeaderMalformed, "The credential's date is not the request's.");
        }

        TimeSpan age = time.GetCheckedWallTime() - signedAt;
        if (claim.ByQuery ? age < -Skew : !IsTimely(signedAt, time))
        {
            throw new S3Exception(S3Error.RequestTimeTooSkewed);
        }

        if (claim.ByQuery && age > claim.Validity)
        {
            throw new S3Exception(S3Error.ExpiredToken);
        }
    }

    /// <summary>Whether the date of a request is near enough. Clients on the gateway's machine share its clock, and
    /// are served even if that is wrong.</summary>
    internal static bool IsTimely(DateTimeOffset signedAt, TimeProvider time) =>
        (time.OfMachine().GetUtcNow() - signedAt).Duration() <= Skew
        || (time.GetCheckedWallTime() - signedAt).Duration() <= Skew;

    // What is not signed could be changed on the way; the host and every x-amz- header must be signed.
    private static void CheckSignedHeaders(HttpRequest request, Claim claim)
    {
        if (!claim.SignedHeaders.Contains("host", StringComparer.Ordinal))
        {
            throw new S3Exception(S3Error.AccessDenied, "The header 'host' must be signed.");
        }

        foreach (string name in request.Headers.Keys)
        {
            string lower = name.ToLowerInvariant();
            bool payloadOfPresigned = claim.ByQuery && lower == "x-amz-content-sha256";
            if (
                lower.StartsWith("x-amz-", StringComparison.Ordinal)
                && !payloadOfPresigned
                && !claim.SignedHeaders.Contains(lower, StringComparer.Ordinal)
            )
            {
                throw new S3Exception(
                    S3Error.AccessDenied,
                    $"There were headers present in the request which were not signed: {lower}"
                );
            }
        }
    }

    private static string CanonicalRequest(HttpRequest request, Claim claim, bool sortsValues)
    {
        var text = new StringBuilder();
        text.Append(request.Method).Append('\n');
        text.Append(CanonicalPath(request)).Append('\n');
        text.Append(CanonicalQuery(request, claim.ByQuery, sortsValues)).Append('\n');
        foreach (string name in claim.SignedHeaders)
        {
            text.Append(name).Append(':');
            if (name == "host")
            {
                text.Append(request.Host.Value);
            }
            else
            {
                text.AppendJoin(',', request.Headers[name].Select(value => CollapseSpaces(value ?? "")));
            }

            text.Append('\n');
        }

        text.Append('\n').AppendJoin(';', claim.SignedHeaders).Append('\n').Append(claim.PayloadHash);
        return text.ToString();
    }

    // The path as the client sent it, decoded and encoded again by the standard's rules; S3 does not normalize it.
    private static string CanonicalPath(HttpRequest request) =>
        S3Uri.Encode(S3Uri.DecodedPath(request), keepSlash: true);

    // Decoded as the server does it: else a signed "a%2Bb" could be sent as "a+b", and be served as "a b".
    private static string CanonicalQuery(HttpRequest request, bool byQuery, bool sortsValues)
    {
        string raw = request.QueryString.Value ?? "";
        var pairs = new List<(string Name, string Value)>();
        foreach (string part in raw.TrimStart('?').Split('&', StringSplitOptions.RemoveEmptyEntries))
        {
            int equals = part.IndexOf('=', StringComparison.Ordinal);
            string name = S3Uri.DecodeParameter(equals < 0 ? part : part[..equals]);
            if (byQuery && name == "X-Amz-Signature")
            {
                continue;
            }

            pairs.Add(
                (
                    S3Uri.Encode(name, false),
                    S3Uri.Encode(equals < 0 ? "" : S3Uri.DecodeParameter(part[(equals + 1)..]), false)
                )
            );
        }

        if (sortsValues)
        {
            pairs.Sort(
                (a, b) =>
                    string.CompareOrdinal(a.Name, b.Name) is not 0 and var order
                        ? order
                        : string.CompareOrdinal(a.Value, b.Value)
            );
        }
        else
        {
            pairs = [.. pairs.OrderBy(pair => pair.Name, StringComparer.Ordinal)];
        }

        return string.Join('&', pairs.Select(pair => $"{pair.Name}={pair.Value}"));
    }

    private static string CollapseSpaces(string value)
    {
        value = value.Trim(' ', '\t'); // no other white space: it may be text
        while (value.Contains("  ", StringComparison.Ordinal))
        {
            value = value.Replace("  ", " ", StringComparison.Ordinal);
        }

        return value;
    }
}
