using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;
using Storage.Cluster;
using Storage.S3.Protocol;

namespace Storage.S3.Authentication;

/// <summary>
/// AWS Signature Version 2, by header or query ("Signing and authenticating REST requests" of the S3 user guide): older
/// tools know no other, and SDKs presign addresses with it by default. It vouches for the method, the path, the
/// sub-resource, the date and the x-amz- headers and parameters; not for the body, nor for what narrows a listing.
/// </summary>
/// <param name="options">Tells virtual-host style from path style.</param>
/// <param name="time">The clock.</param>
/// <param name="findSecret">Finds an access key's secret, or null.</param>
public sealed class SignatureV2(
    S3Options options,
    TimeProvider time,
    Func<string, string, CancellationToken, ValueTask<string?>> findSecret
)
{
    /// <summary>What conditions see as the age of a presigned address or a form, in milliseconds: a hundred years.
    /// Version 2 does not sign when they were made, and must be no way round a limit of their age.</summary>
    internal const string Age = "3155760000000";

    private const string Scheme = "AWS ";

    // Query parameters that are signed: those of the scheme, and every other one that selects an operation. Without the
    // latter, whoever has an address could add ?retention to it. Only the two listings, which need the same permission,
    // are not told apart. The server finds parameters whatever their case, so the signature has to as well.
    private static readonly HashSet<string> s_signed = new(
        """
        accelerate acl analytics cors defaultObjectAcl delete inventory lifecycle location logging metrics
        notification object-lock partNumber policy replication requestPayment response-cache-control
        response-content-disposition response-content-encoding response-content-language response-content-type
        response-expires restore select select-type storageClass tagging torrent uploadId uploads versionId versioning
        versions website
        """.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries).Concat(
            OperationTable.Served.SelectMany(row => row.Selectors)
        ).Where(name => name != "list-type=2" && !IsAmz(name)),
        StringComparer.OrdinalIgnoreCase
    );

    /// <summary>Whether a request is signed in this way.</summary>
    /// <param name="request">The request.</param>
    /// <returns>True if so, rightly or wrongly.</returns>
    public static bool Signs(HttpRequest request)
    {
        ArgumentNullException.ThrowIfNull(request);
        return request.Headers.Authorization.ToString().StartsWith(Scheme, StringComparison.Ordinal)
            || IsPresigned(request);
    }

    /// <summary>Checks a request's signature.</summary>
    /// <param name="request">The request; its body is not read. Its x-amz- parameters become headers.</param>
    /// <param name="cancellation">Ends the look-up of the key.</param>
    /// <returns>Who signed and how the body is vouched for.</returns>
    /// <exception cref="S3Exception">The request is wrongly signed, too old, or by an unknown key.</exception>
    public async ValueTask<AuthenticatedRequest> AuthenticateAsync(HttpRequest request, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(request);
        string authorization = request.Headers.Authorization.ToString();
        SignatureV4.ExpectOneMechanism(authorization, IsPresigned(request));
        string accessKey,
            signature,
            date;
        if (authorization.Length > 0)
        {
            int colon = authorization.LastIndexOf(':');
            if (colon < Scheme.Length)
            {
                throw new S3Exception(
                    S3Error.InvalidArgument,
                    "The authorization header must be: AWS ACCESSKEY:SIGNATURE"
                );
            }

            accessKey = authorization[Scheme.Length..colon].Trim();
            signature = authorization[(colon + 1)..];
            date = CheckDate(request);
        }
        else
        {
            accessKey = request.Query["AWSAccessKeyId"].ToString();
            signature = request.Query["Signature"].ToString();
            date = CheckExpiry(request.Query["Expires"].ToString());
        }

        string secret = await findSecret(accessKey, SignatureV4.TokenOf(request), cancellation)
            ?? throw new S3Exception(S3Error.InvalidAccessKeyId);

        return Matches() || (TakeSignedHeaders(request) && Matches())
            ? Authenticated(request, accessKey)
            : throw new S3Exception(
                S3Error.SignatureDoesNotMatch,
                "The signature does not match the request. Check the secret key. Signature Version 2 has to cover "
                    + "each x-amz- parameter and each sub-resource; if the client leaves one out, use Version 4."
            );

        // Of a bucket in path style, some clients sign the path with a slash at its end that they do not send.
        bool Matches()
        {
            string path = S3Uri.RawPath(request);
            return SignatureV4.SignaturesEqual(Sign(secret, TextOf(request, date, path)), signature)
                || (
                    path.LastIndexOf('/') == 0
                    && options.BucketOfHost(request.Host.Host) is not { Length: > 0 }
                    && SignatureV4.SignaturesEqual(Sign(secret, TextOf(request, date, path + "/")), signature)
                );
        }
    }

    // SDKs sign the type and the MD5 as headers and repeat them in the query. They count only if the signature is
    // right with them, so the holder of an address cannot choose others.
    private static bool TakeSignedHeaders(HttpRequest request)
    {
        bool isTaken = false;
        foreach (string name in (string[])["Content-MD5", "Content-Type"])
        {
            if (request.Query[name].ToString() is { Length: > 0 } value && request.Headers[name].Count == 0)
            {
                request.Headers[name] = HeaderText.Checked(name, value);
                isTaken = true;
            }
        }

        return isTaken;
    }

#pragma warning disable CA5350 // the scheme has no other
    /// <summary>Signature of a text.</summary>
    /// <param name="secret">The secret key.</param>
    /// <param name="text">What is signed.</param>
    /// <returns>Base64.</returns>
    internal static string Sign(string secret, string text) =>
        Convert.ToBase64String(HMACSHA1.HashData(Encoding.UTF8.GetBytes(secret), Encoding.UTF8.GetBytes(text)));
#pragma warning restore CA5350

    /// <summary>Whether an address is presigned in this way.</summary>
    internal static bool IsPresigned(HttpRequest request) =>
        request.Query.ContainsKey("AWSAccessKeyId") && request.Query.ContainsKey("Signature");

    // The date header is signed in its place, unless x-amz-date is there, which is signed among its like.
    private string CheckDate(HttpRequest request)
    {
        bool isOwn = request.Headers.ContainsKey("x-amz-date");
        string text = isOwn ? request.Headers["x-amz-date"].ToString() : request.Headers.Date.ToString();
        if (
            !DateTimeOffset.TryParse(
                text[(text.IndexOf(',', StringComparison.Ordinal) + 1)..], // whatever day of the week it says
                CultureInfo.InvariantCulture,
                DateTimeStyles.AssumeUniversal,
                out DateTimeOffset date
            )
                && !DateTimeOffset.TryParseExact(
                    text,
                    SignatureV4.TimeFormat,
                    CultureInfo.InvariantCulture,
                    DateTimeStyles.AssumeUniversal,
                    out date
                )
            || date < DateTimeOffset.UnixEpoch
        )
        {
            throw new S3Exception(
                S3Error.AccessDenied,
                "AWS authentication requires a valid Date or x-amz-date header"
            );
        }

        return SignatureV4.IsTimely(date, time)
            ? isOwn
                ? ""
                : text
            : throw new S3Exception(S3Error.RequestTimeTooSkewed);
    }

    private string CheckExpiry(string expires)
    {
        if (!long.TryParse(expires, NumberStyles.None, CultureInfo.InvariantCulture, out long seconds))
        {
            throw new S3Exception(S3Error.AccessDenied, "Invalid date (should be seconds since epoch): " + expires);
        }

        return time.GetCheckedWallTime().ToUnixTimeSeconds() <= seconds
            ? expires
            : throw new S3Exception(S3Error.ExpiredToken);
    }

    private static bool IsAmz(string name) => name.StartsWith("x-amz-", StringComparison.OrdinalIgnoreCase);

    private static AuthenticatedRequest Authenticated(HttpRequest request, string accessKey)
    {
        // The signature does not tell a parameter from a header, so both have to mean the same: else the holder of an
        // address could move a signed checksum to where it counts for nothing.
        foreach ((string name, string value) in AmzValuesOf(request))
        {
            request.Headers[name] = value;
        }

        string hash = request.Headers["x-amz-content-sha256"].ToString();
        PayloadMode mode =
            hash.Length == 64 ? PayloadMode.Signed
            : request.Headers.ContentEncoding.ToString().Contains("aws-chunked", StringComparison.OrdinalIgnoreCase)
                ? PayloadMode.UnsignedChunksWithTrailer
            : PayloadMode.Unsigned;
        return new AuthenticatedRequest(accessKey, mode, hash.ToLowerInvariant(), [], "", "", "");
    }

    // SDKs sign x-amz- values as headers and then move them into the query, from where the gateway takes them again.
    // They are checked first: a line feed in one could stand for two lines of the signed text, and hide the second.
    private static SortedDictionary<string, string> AmzValuesOf(HttpRequest request)
    {
        var values = new SortedDictionary<string, string>(StringComparer.Ordinal);
        foreach ((string name, StringValues value) in request.Headers.Where(header => IsAmz(header.Key)))
        {
            values[name.ToLowerInvariant()] = Join(value);
        }

        foreach ((string name, StringValues value) in request.Query.Where(parameter => IsAmz(parameter.Key)))
        {
            values.TryAdd(HeaderText.CheckedName(name).ToLowerInvariant(), HeaderText.Checked(name, Join(value)));
        }

        return values;

        static string Join(StringValues values) => string.Join(',', values.Select(one => (one ?? "").Trim(' ', '\t')));
    }

    // Values are signed decoded, so "a=1%26versionId%3D2" would pass for "a=1&versionId=2" and name no version.
    private static string Unambiguous(string parameter) =>
        parameter.Split('&').Skip(1).Any(rest => s_signed.Contains(rest.Split('=')[0]))
            ? throw new S3Exception(
                S3Error.SignatureDoesNotMatch,
                "Signature Version 2 cannot vouch for a value that looks like a further parameter. Use Version 4."
            )
            : parameter;

    private string TextOf(HttpRequest request, string date, string path)
    {
        var text = new StringBuilder();
        text.Append(request.Method).Append('\n');
        text.Append(request.Headers.ContentMD5.ToString()).Append('\n');
        text.Append(request.Headers.ContentType.ToString()).Append('\n');
        text.Append(date).Append('\n');
        foreach ((string name, string value) in AmzValuesOf(request))
        {
            text.Append(name).Append(':').Append(value).Append('\n');
        }

        if (options.BucketOfHost(request.Host.Host) is { Length: > 0 } bucket)
        {
            text.Append('/').Append(bucket);
        }

        text.Append(path);
        char separator = '?';
        foreach (
            (_, string part) in (request.QueryString.Value ?? "")
                .TrimStart('?')
                .Split('&')
                .Select(part => (Name: S3Uri.DecodeParameter(part.Split('=')[0]), Text: part))
                .Where(part => s_signed.Contains(part.Name))
                .OrderBy(part => part.Name, StringComparer.Ordinal)
        )
        {
            text.Append(separator).Append(Unambiguous(S3Uri.DecodeParameter(part)));
            separator = '&';
        }

        return text.ToString();
    }
}
