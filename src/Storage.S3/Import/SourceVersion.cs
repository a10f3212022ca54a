using System.Globalization;
using System.Xml.Linq;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Remote;
using Storage.S3.Settings;

namespace Storage.S3.Import;

/// <summary>An object, a version or a delete marker as another store lists it.</summary>
/// <param name="Key">Its key.</param>
/// <param name="VersionId">Its version there; null in a bucket without versions.</param>
/// <param name="IsMarker">It is a delete marker.</param>
/// <param name="Modified">When it was made, in Unix milliseconds.</param>
/// <param name="Size">Bytes.</param>
internal sealed record SourceVersion(string Key, string? VersionId, bool IsMarker, long Modified, long Size)
{
    private const int ChunkBytes = 4 << 20;
    private const string Meta = "x-amz-meta-";

    private static readonly string[] s_kept =
    [
        "Content-Type",
        "Content-Encoding",
        "Content-Disposition",
        "Content-Language",
        "Cache-Control",
        Objects.StoredHeaders.Redirect,
        "Expires",
    ];

    // They say in the headers of an object how many tags it has; others are asked for them.
    private static readonly string[] s_countTags = ["MinIO", "AmazonS3", "Storage"];

    /// <summary>Reads an entry of a listing whose keys are percent-encoded.</summary>
    internal static SourceVersion Read(XElement entry) =>
        new(
            DecodeKey(S3Xml.Child(entry, "Key") ?? ""),
            S3Xml.Child(entry, "VersionId"),
            entry.Name.LocalName == "DeleteMarker",
            DateTimeOffset
                .Parse(S3Xml.Child(entry, "LastModified") ?? "", CultureInfo.InvariantCulture)
                .ToUnixTimeMilliseconds(),
            long.Parse(S3Xml.Child(entry, "Size") ?? "0", CultureInfo.InvariantCulture)
        );

    /// <summary>Decodes a key of a listing, where a plus is a space.</summary>
    internal static string DecodeKey(string text) => S3Uri.Decode(text.Replace('+', ' '));

    /// <summary>What the index is to say of a delete marker.</summary>
    internal ObjectEntry ToMarker(string owner) =>
        new()
        {
            ETag = "",
            Owner = owner,
            ModifiedUnixMilliseconds = Modified,
            IsMarker = true,
        };

    /// <summary>Asks for all that there is to say of an object, but not for its data.</summary>
    /// <returns>An entry whose data is in the other store.</returns>
    /// <exception cref="S3Exception">The store does not tell.</exception>
    internal async ValueTask<ObjectEntry> DescribeAsync(
        RemoteBucket store,
        string owner,
        CancellationToken cancellation
    )
    {
        using HttpResponseMessage head = await store.HeadAsync(Key, VersionId, null, cancellation);
        var headers = new Dictionary<string, string>(StringComparer.OrdinalIgnoreCase);
        foreach ((string name, var values) in head.Headers.NonValidated.Concat(head.Content.Headers.NonValidated))
        {
            headers[name] = HeaderText.Plain(string.Join(',', values));
        }

        string etag = headers.GetValueOrDefault("ETag", "");
        long size = head.Content.Headers.ContentLength ?? Size;
        string? tags = null;
        if (
            headers.ContainsKey("x-amz-tagging-count")
            || !s_countTags.Any(one =>
                headers.GetValueOrDefault("Server", "").StartsWith(one, StringComparison.Ordinal)
            )
        )
        {
            (string, string)[] query = VersionId is null
                ? [("tagging", "")]
                : [("tagging", ""), ("versionId", VersionId)];
            tags = await store.GetAsync(Key, query, cancellation) is { } document ? TagsOf(document) : null;
        }

        string? algorithm = ChecksumVerifier.Algorithms.FirstOrDefault(one =>
            headers.ContainsKey(ChecksumVerifier.HeaderOf(one))
        );
        string? checksum = algorithm is null ? null : headers[ChecksumVerifier.HeaderOf(algorithm)];
        bool isComposite = checksum?.Contains('-', StringComparison.Ordinal) == true;
        long[] parts = size == 0 ? [] : await PartsOfAsync(store, etag, size, cancellation);
        long offset = 0;
        return new ObjectEntry
        {
            Size = size,
            ETag = etag.Trim('"'),
            ModifiedUnixMilliseconds = Modified,
            Owner = owner,
            Tags = tags,
            Headers = headers
                .Where(header => s_kept.Contains(header.Key, StringComparer.OrdinalIgnoreCase) || IsMeta(header.Key))
                .ToDictionary(
                    header =>
                        header.Key.StartsWith("x-amz-", StringComparison.OrdinalIgnoreCase)
                            ? header.Key.ToLowerInvariant()
                            : header.Key,
                    header => header.Value,
                    StringComparer.OrdinalIgnoreCase
                ),
            Segments =
            [
                .. parts.Select(length => new Segment
                {
                    Id = "remote",
                    Size = length,
                    Chunk = ChunkBytes,
                    Remote = new RemoteData(Key, VersionId, etag, (offset += length) - length),
                }),
            ],
            Parts = parts.Length > 1 || etag.Contains('-', StringComparison.Ordinal) ? parts.Length : 0,
            IsRemote = size > 0,
            ChecksumAlgorithm = algorithm,
            Checksum = checksum,
            ChecksumType = isComposite ? Completion.Composite : null,
            Retention = RetentionOf(headers),
            LegalHold = headers.GetValueOrDefault("x-amz-object-lock-legal-hold"),
        };
    }

    // The lengths of the parts that an object was uploaded in, which its entity tag depends on. One for the whole, if
    // the store does not tell.
    private async ValueTask<long[]> PartsOfAsync(
        RemoteBucket store,
        string etag,
        long size,
        CancellationToken cancellation
    )
    {
        int dash = etag.IndexOf('-', StringComparison.Ordinal);
        if (
            dash < 0
            || !int.TryParse(
                etag[(dash + 1)..].TrimEnd('"'),
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out int count
            )
            || count is < 2 or > Multipart.MostParts
        )
        {
            return [size];
        }

        var parts = new List<long>();
        for (int part = 1; part <= count; part++)
        {
            using HttpResponseMessage head = await store.HeadAsync(Key, VersionId, part, cancellation);
            long length = head.Content.Headers.ContentLength ?? 0;
            if (length == 0 || length == size)
            {
                return [size];
            }

            // As a rule all but the last one are equal.
            if (part == 1 && (size + length - 1) / length == count)
            {
                return [.. Enumerable.Range(0, count).Select(at => Math.Min(length, size - (at * length)))];
            }

            parts.Add(length);
        }

        return parts.Sum() == size ? [.. parts] : [size];
    }

    private static string? TagsOf(XElement document) => ObjectTags.ToText(ObjectTags.Read(TagSet.ToQuery(document)));

    private static Retention? RetentionOf(Dictionary<string, string> headers) =>
        headers.GetValueOrDefault("x-amz-object-lock-mode") is { } mode
        && headers.GetValueOrDefault("x-amz-object-lock-retain-until-date") is { } until
            ? new Retention(mode, DateTimeOffset.Parse(until, CultureInfo.InvariantCulture).ToUnixTimeMilliseconds())
            : null;

    private static bool IsMeta(string header) => header.StartsWith(Meta, StringComparison.OrdinalIgnoreCase);
}
