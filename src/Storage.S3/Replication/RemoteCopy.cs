using System.Net.Http.Headers;
using System.Text;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Remote;

namespace Storage.S3.Replication;

/// <summary>What another store says of one of its versions in the answer to a HEAD request.</summary>
internal sealed class RemoteCopy(Dictionary<string, string> headers)
{
    /// <summary>The metadata by which a copy names the version that it was made of.</summary>
    private const string SourceHeader = "x-amz-meta-source-version-id";

    // AWS's limit. A copy that would exceed it goes without the mark, and may then be made twice after a crash.
    private const int MostMetadataBytes = 2048;

    // Both dates have whole seconds, and servers renew theirs only once a second.
    private static readonly TimeSpan s_roughness = TimeSpan.FromSeconds(2);

    /// <summary>Its id there; null if the bucket keeps no versions.</summary>
    internal string? VersionId => Header(ObjectLookup.VersionHeader) is not (null or "null") and var id ? id : null;

    internal bool IsHeld => Header("x-amz-object-lock-legal-hold") == ReplicaLocks.On;

    /// <summary>Its retention, which may end up to a second later: stores cut off fractions.</summary>
    internal Retention? Retention =>
        Header("x-amz-object-lock-mode") is { } mode
        && Conditions.Date(Header("x-amz-object-lock-retain-until-date") ?? "") is { } until
            ? new Retention(mode, (until.ToUnixTimeSeconds() * 1000) + 999)
            : null;

    private string ETag => Header("ETag")?.Trim('"') ?? "";

    /// <summary>Asks for a version, or for the newest one.</summary>
    /// <returns>Null if there is none.</returns>
    /// <exception cref="S3Exception">The store refuses the request.</exception>
    internal static async ValueTask<RemoteCopy?> FindAsync(
        RemoteBucket bucket,
        string key,
        string? version,
        CancellationToken cancellation
    )
    {
        try
        {
            using HttpResponseMessage head = await bucket.HeadAsync(key, version, null, cancellation);
            var headers = new Dictionary<string, string>(StringComparer.OrdinalIgnoreCase);
            foreach (
                (string name, HeaderStringValues values) in head.Headers.NonValidated.Concat(
                    head.Content.Headers.NonValidated
                )
            )
            {
                headers[name] = HeaderText.Plain(string.Join(',', values));
            }

            return new RemoteCopy(headers);
        }
        catch (S3Exception error) when (error.Error.Status == 404)
        {
            return null;
        }
    }

    /// <summary>The stored headers of a version, with the mark by which its copy is known again. MinIO's own
    /// metadata is left out, since another cluster would refuse the whole copy for it.</summary>
    internal static IEnumerable<(string, string)> HeadersOf(ObjectEntry entry)
    {
        (string Name, string Value)[] own =
        [
            .. entry
                .Headers.Where(one => one.Key != SourceHeader && !HeaderRules.IsMinioMetadata(one.Key))
                .Select(one => (one.Key, one.Value)),
        ];
        (string Name, string Value)[] marked = [.. own, (SourceHeader, entry.VersionId!)];
        return FitsMetadata(marked) ? marked : own;
    }

    /// <summary>Whether a client of that store has written it, with other content, after a version was made here. Each
    /// store's clock tells only an age.</summary>
    /// <param name="entry">The version.</param>
    /// <param name="askedAt">A time before the request, by this cluster's clock.</param>
    internal bool IsNewerWriteThan(ObjectEntry entry, DateTimeOffset askedAt) =>
        !MayBeReplica(entry)
        && (entry.IsMarker || ETag != entry.ETag)
        && Conditions.Date(Header("Last-Modified") ?? "") is { } written
        && (Conditions.Date(Header("Date") ?? "") ?? askedAt) - written + s_roughness
            < askedAt - DateTimeOffset.FromUnixTimeMilliseconds(entry.ModifiedUnixMilliseconds);

    /// <summary>Whether it bears the mark of a version.</summary>
    internal bool IsOf(ObjectEntry entry) => Header(SourceHeader) == entry.VersionId;

    /// <summary>Whether it looks like what release 1.3, which marked nothing, made of a version.</summary>
    internal bool IsUnmarkedCopyOf(ObjectEntry entry) =>
        Header(SourceHeader) is null && ETag == entry.ETag && entry.Headers.All(one => Header(one.Key) == one.Value);

    /// <summary>Whether it has a version's content, as far as its headers tell.</summary>
    /// <param name="entry">The version.</param>
    /// <param name="etag">The entity tag that S3 gives its data.</param>
    /// <param name="parts">In how many parts the data was sent; 0 for a single request.</param>
    internal bool HasContentOf(ObjectEntry entry, string etag, int parts)
    {
        // Stores that encrypt, and some others, give tags that are no checksums. Content-MD5 has to do for these.
        bool isChecksum =
            Header("x-amz-server-side-encryption") is var cipher
            && (cipher is null || (cipher == "AES256" && parts == 0))
            && ETag.Length >= 32
            && ETag[32..] == (parts == 0 ? "" : $"-{parts}")
            && ETag[..32].All(char.IsAsciiHexDigit);
        return HasSizeOf(entry) && (!isChecksum || ETag.Equals(etag, StringComparison.OrdinalIgnoreCase));
    }

    private static bool FitsMetadata(IEnumerable<(string Name, string Value)> all) =>
        all.Where(one => one.Name.StartsWith(HeaderText.Metadata, StringComparison.OrdinalIgnoreCase))
            .Sum(one => one.Name.Length + Encoding.UTF8.GetByteCount(one.Value)) <= MostMetadataBytes;

    // The copy of an older version may arrive after the next one was made. Not every store tells the status, and a copy
    // with much metadata has no mark.
    private bool MayBeReplica(ObjectEntry entry) =>
        Header(RemoteReplicas.StatusHeader) is { } status
            ? status == RemoteReplicas.Replica
            : Header(SourceHeader) is not null
                || !FitsMetadata([.. headers.Select(one => (one.Key, one.Value)), (SourceHeader, entry.VersionId!)]);

    private bool HasSizeOf(ObjectEntry entry) =>
        Header("Content-Length") is not { } length || length == $"{entry.Size}";

    private string? Header(string name) => headers.GetValueOrDefault(name);
}
