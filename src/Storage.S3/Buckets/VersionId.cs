using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Buckets;

/// <summary>
/// Ids of versions. An id begins with the version's place among those of its key: 16 hexadecimal digits, lower for a
/// newer one. The version <c>null</c> has only the place.
/// </summary>
internal static class VersionId
{
    /// <summary>The version that objects have in buckets without versions.</summary>
    internal const string Null = "null";

    private const int Length = 32;

    internal static string New(long order) => PlaceOf(order) + RandomText.Hex(16);

    /// <summary>The id that a version of another store gets here; the same each time.</summary>
    internal static string Of(long order, string sourceId) =>
        PlaceOf(order) + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(sourceId)))[..16];

    /// <summary>Where a version stands in the index, once it is not the current object.</summary>
    internal static string PlaceOf(ObjectEntry entry) => entry.VersionId ?? PlaceOf(OrderOf(entry));

    internal static long OrderOf(ObjectEntry entry) =>
        entry.Order > 0 ? entry.Order : entry.ModifiedUnixMilliseconds * 1000;

    /// <summary>Checks an id that a client names.</summary>
    /// <exception cref="S3Exception">No version can have it.</exception>
    internal static string? Checked(string? id) =>
        id is null or Null || (id.Length == Length && id.All(char.IsAsciiHexDigitLower))
            ? id
            : throw new S3Exception(S3Error.InvalidArgument, "Invalid version id specified")
            {
                Details = [("ArgumentName", "versionId"), ("ArgumentValue", id)],
            };

    private static string PlaceOf(long order) => (long.MaxValue - order).ToString("x16", CultureInfo.InvariantCulture);
}
