using System.Globalization;
using System.Net;
using System.Xml.Linq;

namespace Storage.S3Client.Listing;

/// <summary>A page of ListObjectsV2 or ListObjectVersions, as stores really write it.</summary>
internal sealed class ListingAnswer
{
    private const long LargestObject = 1L << 50;

    private readonly XElement _root;
    private readonly bool _isEncoded;

    /// <exception cref="FormatException">The bytes are no such page.</exception>
    internal ListingAnswer(byte[] body, bool ofVersions)
    {
        // Whatever else comes with status 200 must not pass for an empty bucket.
        _root = StoreXml.TryParse(body) ?? throw new FormatException("it is not XML");
        string name = _root.Name.LocalName;
        if (ofVersions ? !name.EndsWith("VersionsResult", StringComparison.Ordinal) : !IsOfObjects(name))
        {
            throw new FormatException($"its root element is {name}");
        }

        // Some stores ignore the request's encoding-type, and then leave this element out.
        _isEncoded = string.Equals(_root.Text("EncodingType")?.Trim(), "url", StringComparison.OrdinalIgnoreCase);
        Entries =
        [
            .. _root
                .Elements()
                .Where(one => one.Name.LocalName is "Contents" or "Version" or "DeleteMarker")
                .Select(one => Read(one, ofVersions)),
        ];
    }

    internal List<ListedVersion> Entries { get; }

    /// <summary>Only this tells the end: a page may be short or empty in the middle of a listing.</summary>
    internal bool IsTruncated =>
        _root.Text("IsTruncated") is { } text
            ? IsTrue(text)
            : Token.Length > 0 || _root.Text("NextKeyMarker") is { Length: > 0 };

    internal string Token => _root.Text("NextContinuationToken") ?? "";

    internal string VersionMarker => _root.Text("NextVersionIdMarker") ?? "";

    /// <summary>Where a listing of versions goes on. AWS and MinIO encode this marker like the keys, and Ceph does not,
    /// so the page's keys have to decide. MinIO appends a note of its own to the key.</summary>
    /// <returns>Null if the page does not show whether the marker is encoded.</returns>
    internal string? FindKeyMarker()
    {
        string raw = _root.Text("NextKeyMarker") ?? "";
        string decoded = Decode(raw);
        if (decoded == raw)
        {
            return raw;
        }

        bool isRaw = Entries.Exists(one => one.Key == raw);
        bool isDecoded = Entries.Exists(one =>
            one.Key == decoded || decoded.StartsWith(one.Key + "[minio_cache:", StringComparison.Ordinal)
        );
        return isRaw == isDecoded ? null
            : isRaw ? raw
            : decoded;
    }

    private static bool IsOfObjects(string name) =>
        name.StartsWith("ListBucket", StringComparison.Ordinal) && name != "ListBucketsResult"
        || name.StartsWith("ListObjects", StringComparison.Ordinal);

    private ListedVersion Read(XElement entry, bool ofVersions)
    {
        string key = Decode(entry.Text("Key") ?? "");
        if (key.Length == 0)
        {
            throw new FormatException("an entry has no key");
        }

        const NumberStyles Digits = NumberStyles.AllowLeadingWhite | NumberStyles.AllowTrailingWhite;
        if (
            !long.TryParse(entry.Text("Size") ?? "0", Digits, CultureInfo.InvariantCulture, out long size)
            || size > LargestObject
        )
        {
            throw new FormatException("an entry's size is no number of bytes up to 1 PiB");
        }

        DateTimeOffset modified = DateTimeOffset.UnixEpoch;
        if (
            entry.Text("LastModified") is { } text
            && !DateTimeOffset.TryParse(
                text,
                CultureInfo.InvariantCulture,
                DateTimeStyles.AssumeUniversal,
                out modified
            )
        )
        {
            throw new FormatException("an entry's LastModified is no time");
        }

        return new ListedVersion(
            key,
            !ofVersions ? null
                : entry.Text("VersionId") is { Length: > 0 } id ? id
                : "null",
            entry.Name.LocalName == "DeleteMarker",
            !ofVersions || IsTrue(entry.Text("IsLatest")),
            Math.Max(0, modified.ToUnixTimeMilliseconds()),
            size,
            (entry.Text("ETag") ?? "").Trim().Trim('"')
        );
    }

    private string Decode(string text) => _isEncoded ? WebUtility.UrlDecode(text) : text;

    private static bool IsTrue(string? text) => bool.TryParse(text, out bool value) && value;
}
