using System.Globalization;
using System.Xml;
using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Authentication;
using Storage.S3.Backend;
using Storage.S3.Encryption;
using Storage.S3.Protocol;

namespace Storage.S3.Buckets;

/// <summary>What MinIO's parameter <c>metadata=true</c> adds to each object of a listing. The caller sees as much as
/// HeadObject and GetObjectTagging would show it.</summary>
internal static class ListedMetadata
{
    /// <summary>Whether a listing asks for it.</summary>
    /// <exception cref="S3Exception">Whoever holds the address may have added the parameter.</exception>
    internal static bool IsWanted(S3Call call)
    {
        bool isWanted = call.Query("metadata") == "true";
        return isWanted && SignatureV2.IsPresigned(call.Request)
            ? throw new S3Exception(
                S3Error.AccessDenied,
                "Signature Version 2 does not sign metadata=true. Presign the address with Version 4."
            )
            : isWanted;
    }

    /// <summary>The elements for one object.</summary>
    /// <param name="call">The listing.</param>
    /// <param name="bucket">Its bucket.</param>
    /// <param name="key">The object's key.</param>
    /// <param name="entry">The object.</param>
    /// <param name="version">Its version in a listing of versions; else null.</param>
    internal static IEnumerable<XElement> Of(
        S3Call call,
        BucketRecord bucket,
        string key,
        ObjectEntry entry,
        string? version
    )
    {
        BucketAccess access = call.Access with { Key = key, Version = version };

        // A HEAD of an object with a customer's key needs that key, which a listing does not have.
        if (entry.Encryption?.CustomerKeyMd5 is null && access.Grants(Permission.GetObject, bucket, entry))
        {
            yield return S3Xml.Element(
                "UserMetadata",
                entry.Headers.Select(header => ElementOf(header.Key, header.Value)),
                ObjectEncryption.HeadersOf(entry.Encryption).Select(header => ElementOf(header.Name, header.Value))
            );
        }

        if (entry.Tags is not null && access.Grants(Permission.GetObjectTagging, bucket, entry))
        {
            yield return S3Xml.Element("UserTags", entry.Tags);
        }
    }

    /// <summary>A header's name as MinIO spells it, with which clients compare: HTTP's own headers in lower case, and
    /// others as X-Amz-Meta-Name.</summary>
    internal static string NameOf(string header)
    {
        string name = header.ToLowerInvariant();
        if (name.StartsWith("x-amz-", StringComparison.Ordinal))
        {
            name = string.Concat(
                name.Select(
                    (letter, at) =>
                        at == 0 || name[at - 1] == '-' ? char.ToUpper(letter, CultureInfo.InvariantCulture) : letter
                )
            );
        }

        return name;
    }

    private static XElement ElementOf(string header, string? value) =>
        S3Xml.Element(XmlConvert.EncodeLocalName(NameOf(header)), S3Xml.Printable(value ?? ""));
}
