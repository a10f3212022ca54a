using System.Globalization;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.WebUtilities;
using Storage.S3.Backend;

namespace Storage.S3.Access;

/// <summary>What the conditions and variables of policies may ask about a request.</summary>
/// <param name="caller">Who sent it.</param>
/// <param name="request">The request, or null where it is no HTTP request.</param>
/// <param name="entry">The object that is there, or null.</param>
/// <param name="extra">Further facts by their keys, which go before all others.</param>
internal sealed partial class RequestFacts(
    Caller caller,
    HttpRequest? request,
    ObjectEntry? entry = null,
    IReadOnlyDictionary<string, string>? extra = null
)
{
    private const string OldTag = "s3:existingobjecttag/";
    private const string NewTag = "s3:requestobjecttag/";

    private static readonly string[] s_known =
    [
        "aws:currenttime",
        "aws:epochtime",
        "aws:principalaccount",
        "aws:principalarn",
        "aws:principaltype",
        "aws:referer",
        "aws:securetransport",
        "aws:sourceaccount",
        "aws:sourcearn",
        "aws:sourceip",
        "aws:useragent",
        "aws:userid",
        "aws:username",
        "s3:delimiter",
        "s3:if-match",
        "s3:if-none-match",
        "s3:max-keys",
        "s3:prefix",
        "s3:requestobjecttagkeys",
        "s3:versionid",
        "sts:authentication",
    ];

    // Headers that conditions name as they are, after s3:
    private static readonly string[] s_headers =
    [
        "x-amz-acl",
        "x-amz-content-sha256",
        "x-amz-copy-source",
        "x-amz-grant-full-control",
        "x-amz-grant-read",
        "x-amz-grant-read-acp",
        "x-amz-grant-write",
        "x-amz-grant-write-acp",
        "x-amz-metadata-directive",
        "x-amz-server-side-encryption",
        "x-amz-server-side-encryption-aws-kms-key-id",
        "x-amz-server-side-encryption-customer-algorithm",
        "x-amz-storage-class",
        "x-amz-website-redirect-location",
    ];

    /// <summary>What a web identity's token says, or null.</summary>
    internal ILookup<string, string>? Claims { get; init; }

    /// <summary>Whether a key has the form PROVIDER:CLAIM.</summary>
    internal static bool IsClaim(string key) =>
        key.ToLowerInvariant().Split(':') is [not ("aws" or "s3" or "sts" or "iam"), _, ..];

    /// <summary>Whether a condition may ask for a key; their case does not matter.</summary>
    internal static bool IsKnown(string key)
    {
        key = key.ToLowerInvariant();
        return s_known.Contains(key)
            || key.StartsWith(OldTag, StringComparison.Ordinal)
            || key.StartsWith(NewTag, StringComparison.Ordinal)
            || (key.StartsWith("s3:", StringComparison.Ordinal) && s_headers.Contains(key[3..]));
    }

    /// <summary>The values of a key; none if it says nothing here.</summary>
    internal string[] Find(string key)
    {
        if (Claims is not null && IsClaim(key))
        {
            return [.. Claims[key]];
        }

        string name = key.ToLowerInvariant();
        if (extra?.TryGetValue(name, out string? given) == true)
        {
            return [given];
        }

        if (name.StartsWith(OldTag, StringComparison.Ordinal))
        {
            return TagOf(entry?.Tags, key[OldTag.Length..]);
        }

        if (name.StartsWith(NewTag, StringComparison.Ordinal))
        {
            return TagOf(Header("x-amz-tagging"), key[NewTag.Length..]);
        }

        string? value = name switch
        {
            "aws:currenttime" => DateTimeOffset.UtcNow.ToString(
                "yyyy-MM-dd'T'HH:mm:ss'Z'",
                CultureInfo.InvariantCulture
            ),
            "aws:epochtime" => DateTimeOffset.UtcNow.ToUnixTimeSeconds().ToString(CultureInfo.InvariantCulture),
            "aws:principalaccount" => caller.Account,
            "aws:principalarn" => caller.IsAnonymous ? null : caller.Identity?.RoleArn ?? caller.Arn,
            "aws:principaltype" => caller.IsAnonymous ? "Anonymous"
            : caller.Identity is null ? "Account"
            : caller.Identity.RoleArn is null ? "User"
            : "AssumedRole",
            "aws:userid" => caller.Identity?.Id ?? caller.Account,
            "aws:username" => caller.Identity?.Name ?? caller.Account,
            "sts:authentication" => caller.IsTemporary ? "true" : "false",
            "aws:referer" => Header("Referer"),
            "aws:securetransport" => request?.IsHttps == true ? "true" : "false",
            "aws:sourceip" => request?.HttpContext.Connection.RemoteIpAddress?.ToString(),
            "aws:useragent" => Header("User-Agent"),
            "s3:if-match" or "s3:if-none-match" => Header(name[3..]),
            "s3:delimiter" or "s3:max-keys" or "s3:prefix" => Query(name[3..]),
            "s3:versionid" => Query("versionId"),
            "s3:requestobjecttagkeys" => null,
            "s3:x-amz-copy-source" => Protocol.S3Uri.Decode(Header("x-amz-copy-source") ?? "").TrimStart('/'),
            _ when name.StartsWith("s3:", StringComparison.Ordinal) => Header(name[3..]),
            _ => null,
        };
        return name == "s3:requestobjecttagkeys" ? [.. QueryHelpers.ParseQuery(Header("x-amz-tagging")).Keys]
            : string.IsNullOrEmpty(value) ? []
            : [value];
    }

    /// <summary>Puts values in place of a text's variables, as <c>${aws:username}</c>.</summary>
    internal string Fill(string text) =>
        text.Contains("${", StringComparison.Ordinal)
            ? Variable()
                .Replace(text, match =>
                    match.Groups[1].Value is "*" or "?" or "$"
                        ? match.Groups[1].Value
                        : Find(match.Groups[1].Value).FirstOrDefault() ?? match.Value
                )
            : text;

    private static string[] TagOf(string? tags, string key) =>
        QueryHelpers.ParseQuery(tags).TryGetValue(key, out Microsoft.Extensions.Primitives.StringValues value)
            ? [value.ToString()]
            : [];

    private string? Header(string name) => request?.Headers[name].ToString();

    private string? Query(string name) => request?.Query[name].ToString();

    [GeneratedRegex(@"\$\{([^}]+)\}")]
    private static partial Regex Variable();
}
