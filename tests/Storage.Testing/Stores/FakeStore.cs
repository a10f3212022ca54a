using System.Globalization;
using System.Security;
using System.Security.Cryptography;
using System.Text;

namespace Storage.Tests.Kit.Stores;

/// <summary>A version in a <see cref="FakeStore"/>; a delete marker if it has no content.</summary>
internal sealed record FakeVersion(string Key, string? Content, string Id = "null", int Second = 0)
{
    internal string ETag { get; init; } = Convert.ToHexStringLower(MD5.HashData(Encoding.UTF8.GetBytes(Content ?? "")));

    internal (string, string)[] Headers { get; init; } = [];
}

/// <summary>A bucket that can be read, with the habits that real stores have. It checks no signature.</summary>
internal sealed class FakeStore : IAsyncDisposable
{
    internal FakeStore(params FakeVersion[] versions)
    {
        Versions = [.. versions];
        Server = new LoopbackServer(request => Override?.Invoke(request) ?? Serve(request));
    }

    internal LoopbackServer Server { get; }

    /// <summary>In the order of the listing; the first of a key is its current one.</summary>
    internal List<FakeVersion> Versions { get; }

    internal int PageSize { get; init; } = 1000;

    /// <summary>Whether it obeys <c>encoding-type</c>.</summary>
    internal bool EncodesKeys { get; init; } = true;

    /// <summary>Whether it encodes <c>NextKeyMarker</c> too; Ceph does not.</summary>
    internal bool EncodesMarker { get; init; } = true;

    /// <summary>Whether a page has its delete markers behind its versions.</summary>
    internal bool ListsMarkersApart { get; init; }

    /// <summary>Whether each page of objects is followed by an empty one.</summary>
    internal bool HasEmptyPages { get; init; }

    /// <summary>Answers a request in another way, or returns null.</summary>
    internal Func<ServerRequest, ServerAnswer?>? Override { get; set; }

    public ValueTask DisposeAsync() => Server.DisposeAsync();

    internal ServerAnswer Serve(ServerRequest request)
    {
        if (request.IsListing)
        {
            return request["versions"] is null ? ListObjects(request) : ListVersions(request);
        }

        if (request["versioning"] is not null)
        {
            string status = Versions.Exists(one => one.Id != "null") ? "<Status>Enabled</Status>" : "";
            return ServerAnswer.Xml($"<VersioningConfiguration>{status}</VersioningConfiguration>");
        }

        if (request.Key.Length == 0 || (request["retention"] ?? request["legal-hold"]) is not null)
        {
            return ServerAnswer.Error(404, "NoSuchConfiguration");
        }

        if (request["tagging"] is not null)
        {
            return ServerAnswer.Xml("<Tagging><TagSet/></Tagging>");
        }

        if (
            Versions.Find(one => one.Key == request.Key && one.Id == (request["versionId"] ?? one.Id))
            is not { Content: { } content } found
        )
        {
            return ServerAnswer.Error(404, "NoSuchKey");
        }

        byte[] body = Encoding.UTF8.GetBytes(content);
        (string, string)[] headers = [("ETag", $"\"{found.ETag}\""), .. found.Headers];
        if (request.Headers.GetValueOrDefault("Range")?["bytes=".Length..].Split('-') is not [var first, var last])
        {
            return new ServerAnswer(200, body, headers);
        }

        return new ServerAnswer(
            206,
            body[Number(first)..(Number(last) + 1)],
            [.. headers, ("Content-Range", $"bytes {first}-{last}/{body.Length}")]
        );
    }

    private ServerAnswer ListObjects(ServerRequest request)
    {
        string? token = request["continuation-token"];
        int start = token is null
            ? Versions.Count(one => string.CompareOrdinal(one.Key, request["start-after"]) <= 0)
            : Number(token.TrimEnd('-'));
        int end = token?.EndsWith('-') == true ? start : Math.Min(start + PageSize, Versions.Count);
        string next = $"{end}{(HasEmptyPages && end > start ? "-" : "")}";
        return Page("ListBucketResult", request, start, end, $"<NextContinuationToken>{next}</NextContinuationToken>");
    }

    private ServerAnswer ListVersions(ServerRequest request)
    {
        string? key = request["key-marker"];
        int at = Versions.FindIndex(one => one.Key == key && one.Id == request["version-id-marker"]);
        int start = at >= 0 ? at + 1 : Versions.Count(one => string.CompareOrdinal(one.Key, key) <= 0);
        int end = Math.Min(start + PageSize, Versions.Count);
        string next =
            end == 0
                ? ""
                : $"<NextKeyMarker>{Text(Versions[end - 1].Key, EncodesMarker && Encodes(request))}</NextKeyMarker>"
                    + $"<NextVersionIdMarker>{Versions[end - 1].Id}</NextVersionIdMarker>";
        return Page("ListVersionsResult", request, start, end, next);
    }

    private ServerAnswer Page(string root, ServerRequest request, int start, int end, string next)
    {
        IEnumerable<string> entries = Versions[start..end]
            .OrderBy(one => ListsMarkersApart && one.Content is null)
            .Select(one =>
            {
                string name =
                    request["versions"] is null ? "Contents"
                    : one.Content is null ? "DeleteMarker"
                    : "Version";
                bool isLatest = ReferenceEquals(one, Versions.Find(other => other.Key == one.Key));
                return $"<{name}><Key>{Text(one.Key, Encodes(request))}</Key><VersionId>{one.Id}</VersionId>"
                    + $"<IsLatest>{(isLatest ? "true" : "false")}</IsLatest><ETag>\"{one.ETag}\"</ETag>"
                    + $"<LastModified>2020-01-01T00:00:{one.Second:00}.000Z</LastModified>"
                    + $"<Size>{Encoding.UTF8.GetByteCount(one.Content ?? "")}</Size></{name}>";
            });
        return ServerAnswer.Xml(
            $"<{root}>{(Encodes(request) ? "<EncodingType>url</EncodingType>" : "")}"
                + (end < Versions.Count ? $"<IsTruncated>true</IsTruncated>{next}" : "<IsTruncated>false</IsTruncated>")
                + $"{string.Concat(entries)}</{root}>"
        );
    }

    private bool Encodes(ServerRequest request) => EncodesKeys && request["encoding-type"] == "url";

    private static string Text(string key, bool encoded) =>
        encoded ? Uri.EscapeDataString(key) : SecurityElement.Escape(key);

    private static int Number(string text) => int.Parse(text, CultureInfo.InvariantCulture);
}
