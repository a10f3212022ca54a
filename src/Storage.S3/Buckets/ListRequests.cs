using System.Text;
using System.Xml.Linq;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Protocol;

namespace Storage.S3.Buckets;

/// <summary>Lists of a bucket's objects, in the three forms that S3 has.</summary>
internal sealed class ListRequests(Pool pool)
{
    private const int LargestPage = 1000;

    internal async Task HandleAsync(S3Call call, BucketRecord bucket)
    {
        bool encoded = call.WantsEncodedKeys();
        var query = new Query(
            call.Query("prefix"),
            call.Query("delimiter"),
            call.Limit("max-keys", LargestPage),
            encoded,
            ListedMetadata.IsWanted(call)
        );
        if (call.Query("allow-unordered") == "true" && query.Delimiter.Length > 0)
        {
            throw new S3Exception(S3Error.InvalidArgument, "allow-unordered does not go with a delimiter.");
        }

        var result = new XElement(
            S3Xml.Namespace + (call.Action == S3Action.ListObjectVersions ? "ListVersionsResult" : "ListBucketResult"),
            S3Xml.Element("Name", bucket.Name),
            S3Xml.Element("Prefix", S3Xml.Text(query.Prefix, encoded))
        );
        switch (call.Action)
        {
            case S3Action.ListObjectsV2:
                await WriteSecondAsync(call, bucket, query, result);
                break;
            case S3Action.ListObjectVersions:
                await AddVersionsAsync(call, bucket, query, result);
                await S3Xml.WriteAsync(call.Context, 200, result);
                break;
            default:
                string marker = call.Query("marker");
                RowPage page = await ListAsync(call, bucket, query, marker);
                result.Add(S3Xml.Element("Marker", S3Xml.Text(marker, encoded)));
                AddUnlessEmpty(result, "NextMarker", page.More ? S3Xml.Text(page.Last, encoded) : "");
                await WriteAsync(call, bucket, query, page, result, hasOwner: true);
                break;
        }
    }

    private sealed record Query(string Prefix, string Delimiter, int Limit, bool Encoded, bool HasMetadata);

    private async Task WriteSecondAsync(S3Call call, BucketRecord bucket, Query query, XElement result)
    {
        string token = call.Query("continuation-token");
        string startAfter = call.Query("start-after");
        RowPage page = await ListAsync(call, bucket, query, token.Length > 0 ? S3Xml.FromToken(token) : startAfter);
        result.Add(S3Xml.Element("KeyCount", page.Rows.Count + page.Prefixes.Count));
        AddUnlessEmpty(result, "StartAfter", S3Xml.Text(startAfter, query.Encoded));
        if (call.Request.Query.ContainsKey("continuation-token"))
        {
            result.Add(S3Xml.Element("ContinuationToken", token));
        }

        AddUnlessEmpty(result, "NextContinuationToken", page.More ? S3Xml.ToToken(page.Last) : "");
        await WriteAsync(call, bucket, query, page, result, hasOwner: call.Query("fetch-owner") == "true");
    }

    // Objects are written as bytes: there are a thousand of them.
    private static async Task WriteAsync(
        S3Call call,
        BucketRecord bucket,
        Query query,
        RowPage page,
        XElement result,
        bool hasOwner
    )
    {
        AddSizes(result, query, page.More);
        byte[] head = S3Xml.Serialize(result);
        byte[] end = Encoding.UTF8.GetBytes($"</{result.Name.LocalName}>");
        var text = new XmlText(head.Length + (page.Rows.Count * 400) + 1024);
        text.Raw(head.AsSpan(0, head.Length - end.Length));
        (byte[] Id, byte[] Element) owner = ([], []);
        foreach (IndexEntry row in page.Rows)
        {
            if (!TryWrite(text, query, row, hasOwner ? owner : null))
            {
                string id = Encoding.UTF8.GetString(ObjectFacts.Read(row.Value.Span).Owner);
                owner = (Encoding.UTF8.GetBytes(id), await OwnerAsync(call, id));
                TryWrite(text, query, row, owner);
            }

            if (query.HasMetadata)
            {
                ObjectEntry entry = Json.Read(row.Value.Span, RecordContext.Default.ObjectEntry);
                string key = Encoding.UTF8.GetString(row.Name.Span);
                foreach (XElement element in ListedMetadata.Of(call, bucket, key, entry, version: null))
                {
                    text.Raw(S3Xml.Serialize(element, hasDeclaration: false));
                }
            }

            text.Raw("</Contents>"u8);
        }

        foreach (string common in page.Prefixes)
        {
            text.Raw("<CommonPrefixes><Prefix>"u8)
                .Text(Encoding.UTF8.GetBytes(common), query.Encoded)
                .Raw("</Prefix></CommonPrefixes>"u8);
        }

        await S3Xml.WriteAsync(call.Context, 200, text.Raw(end).Written);
    }

    // Leaves the element open. False if the object belongs to somebody else; nothing is written then.
    private static bool TryWrite(XmlText text, Query query, IndexEntry row, (byte[] Id, byte[] Element)? owner)
    {
        ObjectFacts facts = ObjectFacts.Read(row.Value.Span);
        if (owner is { } one && !facts.Owner.SequenceEqual(one.Id))
        {
            return false;
        }

        text.Raw("<Contents><Key>"u8)
            .Text(row.Name.Span, query.Encoded)
            .Raw("</Key><LastModified>"u8)
            .Time(facts.ModifiedUnixMilliseconds)
            .Raw("</LastModified><ETag>\""u8)
            .Text(facts.ETag)
            .Raw("\"</ETag><Size>"u8)
            .Number(facts.Size)
            .Raw("</Size><StorageClass>"u8)
            .Text(facts.StorageClass.IsEmpty ? "STANDARD"u8 : facts.StorageClass)
            .Raw("</StorageClass>"u8)
            .Raw(owner?.Element);
        return true;
    }

    private static async ValueTask<byte[]> OwnerAsync(S3Call call, string id)
    {
        string name = await S3Xml.NameOfAsync(call.Context, id);
        return new XmlText(256)
            .Raw("<Owner><ID>"u8)
            .Text(Encoding.UTF8.GetBytes(id))
            .Raw("</ID><DisplayName>"u8)
            .Text(Encoding.UTF8.GetBytes(name))
            .Raw("</DisplayName></Owner>"u8)
            .Written.ToArray();
    }

    private async Task AddVersionsAsync(S3Call call, BucketRecord bucket, Query query, XElement result)
    {
        string marker = call.Query("key-marker");
        string version = call.Query("version-id-marker");
        if (version.Length > 0 && marker.Length == 0)
        {
            throw new S3Exception(
                S3Error.InvalidArgument,
                "A version-id marker cannot be specified without a key marker."
            );
        }

        ListingPage page = await new BucketListing(pool, bucket).ListVersionsAsync(
            query.Prefix,
            query.Delimiter,
            marker,
            version.Length == 0 ? "" : await PlaceOfAsync(bucket, marker, version, call.Cancellation),
            query.Limit,
            call.Cancellation
        );
        result.Add(
            S3Xml.Element("KeyMarker", S3Xml.Text(marker, query.Encoded)),
            S3Xml.Element("VersionIdMarker", version)
        );
        AddUnlessEmpty(result, "NextKeyMarker", page.More ? S3Xml.Text(page.Last, query.Encoded) : "");

        // Not the former id: the own one tells the place also when the client has removed the version meanwhile.
        AddUnlessEmpty(
            result,
            "NextVersionIdMarker",
            page.More && page.Objects.Count > 0 && page.Objects[^1].Key == page.Last
                ? VersionId.MarkerOf(page.Objects[^1].Entry, bucket.Settings)
                : ""
        );
        AddPage(result, query, page, (key, entry) =>
            S3Xml.Element(
                entry.IsMarker ? "DeleteMarker" : "Version",
                S3Xml.Element("Key", S3Xml.Text(key, query.Encoded)),
                S3Xml.Element("VersionId", entry.ShownId ?? VersionId.Null),
                S3Xml.Element("IsLatest", entry.IsLatest ? "true" : "false"),
                entry.IsMarker
                    ? S3Xml.Element("LastModified", S3Xml.Time(entry.ModifiedUnixMilliseconds))
                    : Facts(entry),
                S3Xml.Owner(entry.Owner),
                query.HasMetadata && !entry.IsMarker
                    ? ListedMetadata.Of(call, bucket, key, entry, entry.ShownId ?? VersionId.Null)
                    : null
            )
        );
    }

    // Where a page that ended with a version goes on. If a client names that by another id than the page's marker, and
    // it was removed meanwhile, its place is not known, and the key's versions are listed once more.
    private async ValueTask<string> PlaceOfAsync(
        BucketRecord bucket,
        string key,
        string version,
        CancellationToken cancellation
    ) =>
        VersionId.Checked(version) != VersionId.Null && !VersionId.IsFormer(version) ? version
        : (await new BucketIndex(pool).ReadAsync(bucket, key, version, cancellation)).Asked is { } found
            ? VersionId.PlaceOf(found.Entry)
        : "0";

    private ValueTask<RowPage> ListAsync(S3Call call, BucketRecord bucket, Query query, string after) =>
        new BucketListing(pool, bucket).ListRowsAsync(
            query.Prefix,
            query.Delimiter,
            after,
            query.Limit,
            call.Cancellation
        );

    private static void AddPage(
        XElement result,
        Query query,
        ListingPage page,
        Func<string, ObjectEntry, XElement> item
    )
    {
        AddSizes(result, query, page.More);
        result.Add(page.Objects.Select(found => item(found.Key, found.Entry)));
        result.Add(
            page.Prefixes.Select(common =>
                S3Xml.Element("CommonPrefixes", S3Xml.Element("Prefix", S3Xml.Text(common, query.Encoded)))
            )
        );
    }

    private static void AddSizes(XElement result, Query query, bool more)
    {
        AddUnlessEmpty(result, "Delimiter", S3Xml.Text(query.Delimiter, query.Encoded));
        AddUnlessEmpty(result, "EncodingType", query.Encoded ? "url" : "");
        result.Add(S3Xml.Element("MaxKeys", query.Limit), S3Xml.Element("IsTruncated", more ? "true" : "false"));
    }

    private static object[] Facts(ObjectEntry entry) =>
        [
            S3Xml.Element("LastModified", S3Xml.Time(entry.ModifiedUnixMilliseconds)),
            S3Xml.Element("ETag", $"\"{entry.ETag}\""),
            S3Xml.Element("Size", entry.Size),
            S3Xml.Element("StorageClass", entry.StorageClass ?? StorageClasses.Standard),
        ];

    private static void AddUnlessEmpty(XElement parent, string name, string value)
    {
        if (value.Length > 0)
        {
            parent.Add(S3Xml.Element(name, value));
        }
    }
}
