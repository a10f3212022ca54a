using System.Text.Json.Nodes;

namespace Storage.S3.Access.Minio;

/// <summary>The conditions that hold for the same requests in MinIO and here. The others differ in when a key has a
/// value, as those on tags do, or in how a missing key or several values are compared.</summary>
internal static class MinioConditions
{
    /// <summary>Adds one of MinIO's conditions to a statement's block of conditions.</summary>
    /// <returns>False if it may mean something else here; it is not added then.</returns>
    internal static bool TryAdd(JsonObject conditions, string test, string key, string[] values) =>
        values.All(value => MinioPatterns.FindForeignVariable(value) < 0 && MeansTheSame(test, key, value))
        && (conditions[test] ??= new JsonObject())
            .AsObject()
            .TryAdd(key == "aws:userid" ? "aws:username" : key, ListOf(values.Select(MinioPatterns.WithOurVariables)));

    /// <summary>A list in a fixed order. MinIO writes its lists in another order each time.</summary>
    internal static JsonArray ListOf(IEnumerable<string> texts) =>
        new(texts.Distinct().Order(StringComparer.Ordinal).Select(text => (JsonNode?)text).ToArray());

    private static bool MeansTheSame(string test, string key, string value) =>
        key switch
        {
            "aws:SourceIp" => test is "IpAddress" or "NotIpAddress",
            "aws:SecureTransport" => test is "Bool",
            "aws:CurrentTime" => IsComparison(test, "Date"),
            "s3:max-keys" => IsComparison(test, "Numeric"),
            "s3:prefix" or "s3:delimiter" => IsOfText(test),
            "s3:x-amz-server-side-encryption" or "s3:x-amz-storage-class" => IsOfText(test) || test is "Null",

            // A request without these has an empty text there, and no value here.
            "aws:username" or "aws:userid" or "aws:Referer" or "aws:UserAgent" => IsOfText(test)
                && !Wildcard.Matches(value, ""),
            _ => false,
        };

    private static bool IsComparison(string test, string kind) =>
        test.StartsWith(kind, StringComparison.Ordinal)
        && test[kind.Length..] is "Equals" or "LessThan" or "LessThanEquals" or "GreaterThan" or "GreaterThanEquals";

    private static bool IsOfText(string test) =>
        test
            is "StringEquals"
                or "StringNotEquals"
                or "StringEqualsIgnoreCase"
                or "StringNotEqualsIgnoreCase"
                or "StringLike"
                or "StringNotLike";
}
