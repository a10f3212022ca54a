using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Buckets;

/// <summary>
/// Ids of versions. An id begins with the version's place among those of its key: 16 hexadecimal digits, lower for a
/// newer one. The version <c>null</c> has only the place. Clients know an imported version by the id that it had in the
/// other store (<see cref="ObjectEntry.FormerId"/>).
/// </summary>
internal static class VersionId
{
    /// <summary>The version that objects have in buckets without versions.</summary>
    internal const string Null = "null";

    private const int Length = 32;

    // MinIO's ids have 36 characters, those of AWS 32, and Ceph's 31 or 32.
    private const int ShortestFormer = 31;
    private const int LongestFormer = 64;

    internal static string New(long order) => PlaceOf(order) + RandomText.Hex(16);

    /// <summary>The id that a version of another store gets here; the same each time.</summary>
    internal static string Of(long order, string sourceId) => PlaceOf(order) + EndOf(sourceId);

    /// <summary>How the id ends that a version of another store gets here.</summary>
    internal static string EndOf(string sourceId) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(sourceId)))[..16];

    /// <summary>Whether an imported version can keep this id. It must not look like one of ours, since those are looked
    /// up in another way.</summary>
    internal static bool IsFormer(string id) =>
        id.Length is >= ShortestFormer and <= LongestFormer
        && !IsOwn(id)
        && id.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.' or '_');

    /// <summary>Whether a client may call a version so. It has one name, or a policy that denies that name could be
    /// passed by the other.</summary>
    internal static bool Names(string? id, ObjectEntry entry) => id is null || id == (entry.ShownId ?? Null);

    /// <summary>Where a version stands in the index, once it is not the current object.</summary>
    internal static string PlaceOf(ObjectEntry entry) => entry.VersionId ?? PlaceOf(OrderOf(entry));

    /// <summary>The marker of a page that ends with a version. It tells the place also after that version's removal, so
    /// the version <c>null</c> gets an id that no version has, unless it is the only one of its key.</summary>
    internal static string MarkerOf(ObjectEntry entry, BucketSettings settings) =>
        entry.VersionId ?? (settings.Versioning == VersioningState.Never ? Null : PlaceOf(entry).PadRight(Length, '0'));

    internal static long OrderOf(ObjectEntry entry) =>
        entry.Order > 0 ? entry.Order : entry.ModifiedUnixMilliseconds * 1000;

    /// <summary>Checks an id that a client names.</summary>
    /// <exception cref="S3Exception">No version can have it.</exception>
    internal static string? Checked(string? id) =>
        id is null or Null || IsOwn(id) || IsFormer(id)
            ? id
            : throw new S3Exception(S3Error.InvalidArgument, "Invalid version id specified")
            {
                Details = [("ArgumentName", "versionId"), ("ArgumentValue", id)],
            };

    private static bool IsOwn(string id) => id.Length == Length && id.All(char.IsAsciiHexDigitLower);

    private static string PlaceOf(long order) => (long.MaxValue - order).ToString("x16", CultureInfo.InvariantCulture);
}
