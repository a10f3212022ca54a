using Microsoft.AspNetCore.Http;
using Storage.S3.Authentication;
using static Storage.S3.Protocol.S3Action;
using static Storage.S3.Protocol.S3Scope;

namespace Storage.S3.Protocol;

/// <summary>What a request's path names.</summary>
internal enum S3Scope
{
    Service,
    Bucket,
    Key,
}

/// <summary>A request that is served.</summary>
/// <param name="Action">The operation.</param>
/// <param name="Method">HTTP method.</param>
/// <param name="Scope">What the path names.</param>
/// <param name="Selectors">Query parameters, <c>name=value</c> or headers that must be there and tell it from others of
/// the same method.</param>
/// <param name="Parameters">Query parameters that it may have besides.</param>
/// <param name="Headers">Headers that ask something of it, and are served; <c>*</c> at the end stands for any
/// rest.</param>
internal sealed record ServedOperation(
    S3Action Action,
    string Method,
    S3Scope Scope,
    string[] Selectors,
    string[] Parameters,
    string[] Headers
);

/// <summary>
/// All requests that are served. What is not here is refused by name: a request that asks for more than the gateway
/// gives is never taken for a plainer one. Headers outside of <c>x-amz-</c>, conditions and Content-Range ask for
/// nothing that could be missed, and pass.
/// </summary>
internal static class OperationTable
{
    private const string Meta = "x-amz-meta-*";
    private const string Write = "If-Match If-None-Match";
    private const string Read =
        "If-Match If-None-Match If-Modified-Since If-Unmodified-Since If-Range x-amz-checksum-mode " + Encrypted;
    private const string Page = "prefix delimiter encoding-type";

    // Ceph's clients do without an order where it costs something.
    private const string Unordered = "allow-unordered";

    // Asks for the state of restores, which there are none of.
    private const string Optional = "x-amz-optional-object-attributes";

    private const string Overrides =
        "response-cache-control response-content-disposition response-content-encoding "
        + "response-content-language response-content-type response-expires";

    private const string Lists =
        "x-amz-acl x-amz-grant-read x-amz-grant-write x-amz-grant-read-acp x-amz-grant-write-acp "
        + "x-amz-grant-full-control";

    // What a form adds to the address that it sends the browser to, which may be one of S3.
    private const string FormResult = "bucket key etag";

    private const string Bypass = "x-amz-bypass-governance-retention";
    private const string Traits =
        "x-amz-tagging x-amz-object-lock-* x-amz-storage-class x-amz-website-redirect-location " + Encrypted;
    private const string Encrypted =
        "x-amz-server-side-encryption x-amz-server-side-encryption-aws-kms-key-id " + CustomerKey;
    private const string CustomerKey =
        "x-amz-server-side-encryption-customer-algorithm x-amz-server-side-encryption-customer-key "
        + "x-amz-server-side-encryption-customer-key-MD5";
    private const string CopySourceKey =
        "x-amz-copy-source-server-side-encryption-customer-algorithm "
        + "x-amz-copy-source-server-side-encryption-customer-key "
        + "x-amz-copy-source-server-side-encryption-customer-key-MD5";
    private const string Copied = "x-amz-metadata-directive x-amz-tagging-directive x-amz-checksum-algorithm";
    private const string CopySource =
        "x-amz-copy-source-if-match x-amz-copy-source-if-none-match x-amz-copy-source-if-modified-since "
        + "x-amz-copy-source-if-unmodified-since x-amz-source-expected-bucket-owner "
        + CopySourceKey;

    // What tells of a body. It is checked wherever there is one.
    private static readonly string s_body =
        string.Join(' ', ChecksumVerifier.Algorithms.Select(ChecksumVerifier.HeaderOf))
        + " x-amz-decoded-content-length x-amz-trailer x-amz-checksum-algorithm";

    internal static readonly IReadOnlyList<ServedOperation> Served =
    [
        Row(ListBuckets, "GET", Service, parameters: "prefix max-buckets continuation-token bucket-region"),
        Row(ListBuckets, "HEAD", Service),
        Row(
            CreateBucket,
            "PUT",
            Bucket,
            headers: $"{s_body} {Lists} x-amz-object-ownership x-amz-bucket-object-lock-enabled"
        ),
        Row(HeadBucket, "HEAD", Bucket),
        Row(DeleteBucket, "DELETE", Bucket),
        Row(DeleteObjects, "POST", Bucket, "delete", headers: $"{s_body} {Bypass}"),
        Row(
            ListObjectsV2,
            "GET",
            Bucket,
            "list-type=2",
            $"{Page} {Unordered} max-keys continuation-token fetch-owner start-after",
            Optional
        ),
        Row(ListObjectVersions, "GET", Bucket, "versions", Page + " max-keys key-marker version-id-marker", Optional),
        Row(ListMultipartUploads, "GET", Bucket, "uploads", Page + " max-uploads key-marker upload-id-marker"),
        Row(PostObject, "POST", Bucket),
        Row(GetBucketAcl, "GET", Bucket, "acl"),
        Row(PutBucketAcl, "PUT", Bucket, "acl", headers: $"{s_body} {Lists}"),
        Row(GetBucketLocation, "GET", Bucket, "location"),
        Row(GetBucketVersioning, "GET", Bucket, "versioning"),
        Row(PutBucketVersioning, "PUT", Bucket, "versioning", headers: s_body),
        Row(GetBucketAccelerateConfiguration, "GET", Bucket, "accelerate"),
        Row(GetBucketCors, "GET", Bucket, "cors"),
        Row(PutBucketCors, "PUT", Bucket, "cors", headers: s_body),
        Row(DeleteBucketCors, "DELETE", Bucket, "cors"),
        Row(GetBucketEncryption, "GET", Bucket, "encryption"),
        Row(PutBucketEncryption, "PUT", Bucket, "encryption", headers: s_body),
        Row(DeleteBucketEncryption, "DELETE", Bucket, "encryption"),
        Row(GetBucketLifecycleConfiguration, "GET", Bucket, "lifecycle", "withUpdatedAt"), // mc does without an answer
        Row(
            PutBucketLifecycleConfiguration,
            "PUT",
            Bucket,
            "lifecycle",
            headers: s_body + " x-amz-transition-default-minimum-object-size"
        ),
        Row(DeleteBucketLifecycle, "DELETE", Bucket, "lifecycle"),
        Row(ListBucketInventoryConfigurations, "GET", Bucket, "inventory"),
        Row(GetBucketInventoryConfiguration, "GET", Bucket, "inventory id"),
        Row(PutBucketInventoryConfiguration, "PUT", Bucket, "inventory id", headers: s_body),
        Row(DeleteBucketInventoryConfiguration, "DELETE", Bucket, "inventory id"),
        Row(GetBucketLogging, "GET", Bucket, "logging"),
        Row(PutBucketLogging, "PUT", Bucket, "logging", headers: s_body),
        Row(GetBucketNotificationConfiguration, "GET", Bucket, "notification"),
        Row(PutBucketNotificationConfiguration, "PUT", Bucket, "notification", headers: s_body),
        Row(GetBucketOwnershipControls, "GET", Bucket, "ownershipControls"),
        Row(PutBucketOwnershipControls, "PUT", Bucket, "ownershipControls", headers: s_body),
        Row(DeleteBucketOwnershipControls, "DELETE", Bucket, "ownershipControls"),
        Row(GetBucketPolicy, "GET", Bucket, "policy"),
        Row(PutBucketPolicy, "PUT", Bucket, "policy", headers: s_body + " x-amz-confirm-remove-self-bucket-access"),
        Row(DeleteBucketPolicy, "DELETE", Bucket, "policy"),
        Row(GetBucketPolicyStatus, "GET", Bucket, "policyStatus"),
        Row(GetBucketReplication, "GET", Bucket, "replication"),
        Row(PutBucketReplication, "PUT", Bucket, "replication", headers: s_body),
        Row(DeleteBucketReplication, "DELETE", Bucket, "replication"),
        Row(GetBucketRequestPayment, "GET", Bucket, "requestPayment"),
        Row(GetBucketTagging, "GET", Bucket, "tagging"),
        Row(PutBucketTagging, "PUT", Bucket, "tagging", headers: s_body),
        Row(DeleteBucketTagging, "DELETE", Bucket, "tagging"),
        Row(GetBucketWebsite, "GET", Bucket, "website"),
        Row(PutBucketWebsite, "PUT", Bucket, "website", headers: s_body),
        Row(DeleteBucketWebsite, "DELETE", Bucket, "website"),
        Row(GetObjectLockConfiguration, "GET", Bucket, "object-lock"),
        Row(PutObjectLockConfiguration, "PUT", Bucket, "object-lock", headers: s_body),
        Row(GetPublicAccessBlock, "GET", Bucket, "publicAccessBlock"),
        Row(PutPublicAccessBlock, "PUT", Bucket, "publicAccessBlock", headers: s_body),
        Row(DeletePublicAccessBlock, "DELETE", Bucket, "publicAccessBlock"),
        Row(
            ListObjects,
            "GET",
            Bucket,
            parameters: $"{Page} {Unordered} max-keys marker {FormResult}",
            headers: Optional
        ),
        Row(ListParts, "GET", Key, "uploadId", "max-parts part-number-marker"),
        Row(GetObjectAcl, "GET", Key, "acl", "versionId"),
        Row(PutObjectAcl, "PUT", Key, "acl", "versionId", $"{s_body} {Lists}"),
        Row(GetObjectTagging, "GET", Key, "tagging", "versionId"),
        Row(PutObjectTagging, "PUT", Key, "tagging", "versionId", s_body),
        Row(DeleteObjectTagging, "DELETE", Key, "tagging", "versionId"),
        Row(
            GetObjectAttributes,
            "GET",
            Key,
            "attributes",
            "versionId",
            "x-amz-object-attributes x-amz-max-parts x-amz-part-number-marker " + CustomerKey
        ),
        Row(GetObjectRetention, "GET", Key, "retention", "versionId"),
        Row(PutObjectRetention, "PUT", Key, "retention", "versionId", $"{s_body} {Bypass}"),
        Row(GetObjectLegalHold, "GET", Key, "legal-hold", "versionId"),
        Row(PutObjectLegalHold, "PUT", Key, "legal-hold", "versionId", s_body),
        Row(GetObject, "GET", Key, parameters: $"{Overrides} {FormResult} versionId partNumber", headers: Read),
        Row(HeadObject, "HEAD", Key, parameters: Overrides + " versionId partNumber", headers: Read),
        Row(
            UploadPartCopy,
            "PUT",
            Key,
            "uploadId x-amz-copy-source",
            "partNumber",
            $"x-amz-copy-source-range {CopySource} {CustomerKey}"
        ),
        Row(UploadPart, "PUT", Key, "uploadId", "partNumber", $"{s_body} {Encrypted}"),
        Row(
            CopyObject,
            "PUT",
            Key,
            "x-amz-copy-source",
            headers: $"{Copied} {CopySource} {Meta} {Write} {Traits} {Lists}"
        ),
        Row(PutObject, "PUT", Key, headers: $"{s_body} {Meta} {Write} {Traits} {Lists}"),
        Row(
            DeleteObject,
            "DELETE",
            Key,
            parameters: "versionId",
            headers: $"If-Match x-amz-if-match-last-modified-time x-amz-if-match-size {Bypass}"
        ),
        Row(AbortMultipartUpload, "DELETE", Key, "uploadId"),
        Row(
            CreateMultipartUpload,
            "POST",
            Key,
            "uploads",
            headers: $"x-amz-checksum-algorithm x-amz-checksum-type {Meta} {Traits} {Lists}"
        ),
        Row(
            CompleteMultipartUpload,
            "POST",
            Key,
            "uploadId",
            headers: $"x-amz-checksum-type x-amz-mp-object-size {s_body} {Write} {Encrypted}"
        ),
    ];

    // What SDKs add by themselves, what the signature needs, and what is checked for every operation.
    private static readonly string[] s_always =
    [
        "x-amz-date",
        "x-amz-content-sha256",
        "x-amz-security-token",
        "x-amz-user-agent",
        "x-amz-api-version",
        "x-amz-sdk-*",
        "x-amz-request-payer",
        "x-amz-expected-bucket-owner",
        "x-amz-te",
        // What answers say of an object, which some tools send back with a copy of it.
        "x-amz-expiration",
        "x-amz-id-2",
        "x-amz-mp-parts-count",
        "x-amz-replication-status",
        "x-amz-request-id",
        "x-amz-tagging-count",
        "x-amz-version-id",
    ];

    // Headers whose values say what is so anyway; any other value asks for something that is not there.
    private static readonly Dictionary<string, string[]> s_defaults = new(StringComparer.OrdinalIgnoreCase)
    {
        ["x-amz-server-side-encryption-bucket-key-enabled"] = ["false"],
    };

    // Of rows that are alike, the one with the most selectors comes first.
    private static readonly Dictionary<(S3Scope Scope, string Method), ServedOperation[]> s_byRequest = Served
        .GroupBy(row => (row.Scope, row.Method))
        .ToDictionary(rows => rows.Key, rows => rows.OrderByDescending(row => row.Selectors.Length).ToArray());

    // Parameters of addresses presigned by Signature Version 2, which its check has looked at; the last two repeat
    // signed headers.
    private static readonly string[] s_signature =
    [
        "AWSAccessKeyId",
        "Signature",
        "Expires",
        "content-type",
        "content-md5",
    ];

    /// <summary>Finds what a request asks for.</summary>
    /// <param name="request">The request.</param>
    /// <param name="scope">What its path names.</param>
    /// <exception cref="S3Exception">It asks for something that is not served.</exception>
    internal static S3Action Find(HttpRequest request, S3Scope scope)
    {
        ServedOperation? operation = null;
        foreach (ServedOperation row in s_byRequest.GetValueOrDefault((scope, request.Method)) ?? [])
        {
            if (IsMeant(row, request))
            {
                operation = row;
                break;
            }
        }

        string what =
            request.Method
            + scope switch
            {
                Service => " of the service",
                Bucket => " of a bucket",
                _ => " of an object",
            };
        foreach (string name in request.Query.Keys)
        {
            bool served =
                operation is not null
                && (
                    operation.Parameters.Contains(name)
                    || operation.Selectors.Any(selector => selector.Split('=')[0] == name)
                );
            if (!served && !IsFree(name))
            {
                throw NotImplemented($"{what} with the query parameter '{name}'", "Parameter", name);
            }
        }

        if (operation is null)
        {
            throw NotImplemented(what, "Method", request.Method);
        }

        CheckName(request, operation.Action);
        CheckHeaders(operation, request);
        return operation.Action;
    }

    /// <summary>Refuses what the fields of a form ask for if the same is not served for a PUT.</summary>
    /// <param name="request">The form's request, with its fields as headers.</param>
    internal static void CheckForm(HttpRequest request) =>
        CheckHeaders(Served.First(row => row.Action == PutObject), request);

    private static void CheckHeaders(ServedOperation operation, HttpRequest request)
    {
        foreach ((string name, Microsoft.Extensions.Primitives.StringValues value) in request.Headers)
        {
            if (IsDemand(name) && value.ToString().Length > 0 && !IsServed(operation, name, value.ToString()))
            {
                throw NotImplemented(
                    $"The header {name.ToLowerInvariant()} of {operation.Action}",
                    "Header",
                    name.ToLowerInvariant()
                );
            }
        }
    }

    private static ServedOperation Row(
        S3Action action,
        string method,
        S3Scope scope,
        string selectors = "",
        string parameters = "",
        string headers = ""
    ) => new(action, method, scope, Split(selectors), Split(parameters), Split(headers));

    private static string[] Split(string text) => text.Split(' ', StringSplitOptions.RemoveEmptyEntries);

    private static bool IsMeant(ServedOperation row, HttpRequest request)
    {
        foreach (string selector in row.Selectors)
        {
            if (!IsThere(request, selector))
            {
                return false;
            }
        }

        return true;
    }

    private static bool IsThere(HttpRequest request, string selector)
    {
        if (selector.StartsWith("x-amz-", StringComparison.Ordinal))
        {
            return request.Headers.ContainsKey(selector);
        }

        int equals = selector.IndexOf('=', StringComparison.Ordinal);
        return equals < 0
            ? request.Query.ContainsKey(selector)
            : request.Query[selector[..equals]] == selector[(equals + 1)..];
    }

    // S3 leaves parameters that begin with x- to the client; x-amz- ones stand for headers, and are judged as those.
    private static bool IsFree(string parameter) =>
        parameter.StartsWith("x-", StringComparison.OrdinalIgnoreCase) || s_signature.Contains(parameter);

    // SDKs name the operation they mean; a request that arrives as another one went wrong on its way, as virtual-host
    // style without a domain does.
    private static void CheckName(HttpRequest request, S3Action action)
    {
        string meant = request.Query["x-id"].ToString();
        if (meant.Length > 0 && Enum.TryParse(meant, out S3Action other) && other != action)
        {
            throw new S3Exception(
                S3Error.InvalidRequest,
                $"The request is meant as {meant}, but its path names what {action} needs. "
                    + "Use path-style addresses, or tell the gateway its domain."
            );
        }
    }

    private static bool IsDemand(string header) =>
        header.StartsWith("x-amz-", StringComparison.OrdinalIgnoreCase)
        || header.StartsWith("If-", StringComparison.OrdinalIgnoreCase)
        || header.Equals("Content-Range", StringComparison.OrdinalIgnoreCase);

    private static bool IsServed(ServedOperation operation, string name, string value) =>
        s_defaults.TryGetValue(name, out string[]? values)
            ? values.Contains(value, StringComparer.OrdinalIgnoreCase)
            : Name(s_always, name) || Name(operation.Headers, name) || Name(operation.Selectors, name);

    private static bool Name(string[] served, string name)
    {
        foreach (string one in served)
        {
            if (Names(one, name))
            {
                return true;
            }
        }

        return false;
    }

    private static bool Names(string served, string name) =>
        served.EndsWith('*')
            ? name.StartsWith(served[..^1], StringComparison.OrdinalIgnoreCase)
            : name.Equals(served, StringComparison.OrdinalIgnoreCase);

    private static S3Exception NotImplemented(string what, string detail, string name) =>
        new(S3Error.NotImplemented, $"{what} is not implemented.") { Details = [(detail, name)] };
}
