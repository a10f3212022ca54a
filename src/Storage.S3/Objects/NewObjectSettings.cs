using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Encryption;

namespace Storage.S3.Objects;

/// <summary>All that a request and its bucket decide about a new object before its data is read.</summary>
/// <param name="Headers">The headers that are kept with it.</param>
/// <param name="Tags">Its tags, or null.</param>
/// <param name="Retention">Until when it cannot be removed, or null.</param>
/// <param name="LegalHold"><c>ON</c>, <c>OFF</c> or null.</param>
/// <param name="Protection">How it is encrypted, or null.</param>
/// <param name="Ownership">Its owner and its access control list.</param>
/// <param name="Storage">Its storage class.</param>
internal readonly record struct NewObjectSettings(
    Dictionary<string, string> Headers,
    string? Tags,
    Retention? Retention,
    string? LegalHold,
    Protection? Protection,
    Ownership Ownership,
    StorageClass Storage
)
{
    /// <summary>What its data is encrypted with; null for plain data.</summary>
    internal byte[]? Secret => Protection?.Secret;

    /// <summary>The object's entry for the index, once its data is written.</summary>
    /// <param name="written">Its data.</param>
    /// <param name="etag">Its entity tag.</param>
    /// <param name="checksum">Its additional checksum; nulls for none.</param>
    /// <param name="now">When it was made.</param>
    internal ObjectEntry EntryOf(
        Segment written,
        string etag,
        (string? Algorithm, string? Value) checksum,
        DateTimeOffset now
    ) =>
        new()
        {
            Size = written.Size,
            ETag = etag,
            ModifiedUnixMilliseconds = now.ToUnixTimeMilliseconds(),
            Owner = Ownership.Owner,
            OwnerIncarnation = Ownership.Incarnation,
            Acl = Ownership.Acl,
            Headers = Headers,
            Tags = Tags,
            StorageClass = Storage.Name,
            Retention = Retention,
            LegalHold = LegalHold,
            Encryption = Protection?.Kind,
            Segments = written.Size > 0 || written.IsSmall ? [written] : [],
            ChecksumAlgorithm = checksum.Algorithm,
            Checksum = checksum.Value,
        };
}
