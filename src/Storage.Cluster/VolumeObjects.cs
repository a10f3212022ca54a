using System.Buffers;
using System.Buffers.Binary;
using System.Globalization;

namespace Storage.Cluster;

/// <summary>
/// Tells from an object's name which volume it belongs to. Clients of every release name a volume's objects alike, so
/// OSDs can treat volumes separately without a field in each operation. A volume's id has 16 lower-case hexadecimal
/// digits; maps and OSDs keep it as a number.
/// </summary>
public static class VolumeObjects
{
    /// <summary>How the names of data objects begin; the volume's id follows, a dot, and the object's index.</summary>
    public const string DataPrefix = "volume_data.";

    /// <summary>How the names of object maps begin; the volume's id follows.</summary>
    public const string MapPrefix = "volume_map.";

    /// <summary>How the names of headers begin; the volume's id follows.</summary>
    public const string HeaderPrefix = "volume_header.";

    /// <summary>The object whose omap has the names of a pool's volumes.</summary>
    public const string Directory = "volume_directory";

    /// <summary>How the names of gateways' signs of life begin; the gateway's name follows.</summary>
    public const string GatewayPrefix = "volume_gateway.";

    /// <summary>How the names of the lists of what gateways have open begin; the gateway's name follows.</summary>
    public const string OpenedPrefix = "volume_opened.";

    /// <summary>The object in which gateways note what they have counted; the pool of buckets' indexes has one too.
    /// </summary>
    public const string UsageLedger = "usage_ledger";

    private const int IdLength = 16;

    // ContainsAnyInRange would box its bounds for each operation, until the runtime finds the time to optimize it.
    private static readonly SearchValues<char> s_digits = SearchValues.Create("0123456789abcdef");
    private static readonly SearchValues<byte> s_asciiDigits = SearchValues.Create("0123456789abcdef"u8);

    /// <summary>Whether an object holds data or records of volumes.</summary>
    public static bool Contains(string objectName) => objectName.StartsWith("volume_", StringComparison.Ordinal);

    /// <summary>Whether gateways write an object anew every few seconds, so only its newest state counts.</summary>
    public static bool IsSignOfLife(string objectName) =>
        objectName.StartsWith(GatewayPrefix, StringComparison.Ordinal)
        || objectName is "volume_activity" or "volume_surplus";

    /// <summary>Reads a volume's id; false if the text is none.</summary>
    public static bool TryParseId(ReadOnlySpan<char> id, out ulong volume)
    {
        volume = 0;
        return id.Length == IdLength
            && !id.ContainsAnyExcept(s_digits)
            && ulong.TryParse(id, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out volume);
    }

    /// <summary>Reads a volume's id in ASCII; false if the text is none.</summary>
    public static bool TryParseId(ReadOnlySpan<byte> id, out ulong volume)
    {
        volume = 0;
        return id.Length == IdLength
            && !id.ContainsAnyExcept(s_asciiDigits)
            && ulong.TryParse(id, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out volume);
    }

    /// <summary>The pool and id with which a volume was created, as its UUID tells them; null if the UUID is of another
    /// kind. <c>VolumeUuid</c> shows the layout.</summary>
    public static (long Pool, ulong Id)? OriginOf(Guid uuid)
    {
        ReadOnlySpan<byte> bytes = uuid.ToByteArray(bigEndian: true);
        ulong id =
            (BinaryPrimitives.ReadUInt64BigEndian(bytes) & ~0xFFFFUL)
            | BinaryPrimitives.ReadUInt16BigEndian(bytes[10..]);
        return uuid.Version == 8 && uuid.Variant >> 2 == 0b10
            ? (BinaryPrimitives.ReadUInt32BigEndian(bytes[12..]), id)
            : null;
    }

    /// <summary>Finds the volume of a header; false for any other object.</summary>
    public static bool TryParseHeader(string objectName, out ulong volume)
    {
        volume = 0;
        return objectName.StartsWith(HeaderPrefix, StringComparison.Ordinal)
            && TryParseId(objectName.AsSpan(HeaderPrefix.Length), out volume);
    }

    /// <summary>The id that stands for this number.</summary>
    public static string IdOf(ulong volume) => volume.ToString("x16", CultureInfo.InvariantCulture);

    /// <summary>Finds the volume of a data object; false for any other object.</summary>
    public static bool TryParseData(string objectName, out ulong volume)
    {
        volume = 0;
        return objectName.Length > DataPrefix.Length + IdLength
            && objectName.StartsWith(DataPrefix, StringComparison.Ordinal)
            && TryParseId(objectName.AsSpan(DataPrefix.Length, IdLength), out volume);
    }

    /// <summary>Finds the volume of a data object or an object map; false for any other object.</summary>
    public static bool TryParse(string objectName, out ulong volume) =>
        TryParseData(objectName, out volume)
        || (
            objectName.StartsWith(MapPrefix, StringComparison.Ordinal)
            && TryParseId(objectName.AsSpan(MapPrefix.Length), out volume)
        );
}
