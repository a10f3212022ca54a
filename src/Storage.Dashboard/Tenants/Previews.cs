using System.Buffers;
using System.Text.Unicode;

namespace Storage.Dashboard.Tenants;

/// <summary>Decides which objects are shown, and as what.</summary>
internal static class Previews
{
    /// <summary>How much of a text is shown.</summary>
    public const int TextBytes = 64 << 10;

    /// <summary>The largest picture that a page loads.</summary>
    public const int PictureBytes = 32 << 20;

    private static readonly Dictionary<string, string> s_pictures = new(StringComparer.OrdinalIgnoreCase)
    {
        [".avif"] = "image/avif",
        [".bmp"] = "image/bmp",
        [".gif"] = "image/gif",
        [".jpeg"] = "image/jpeg",
        [".jpg"] = "image/jpeg",
        [".png"] = "image/png",
        [".svg"] = "image/svg+xml",
        [".webp"] = "image/webp",
    };

    /// <summary>The media type under which an object is shown as a picture; null if it is none.</summary>
    public static string? PictureTypeOf(string key, string storedType) =>
        s_pictures.ContainsValue(storedType) ? storedType : s_pictures.GetValueOrDefault(Path.GetExtension(key));

    /// <summary>Reads an object's beginning, which may end inside a character; null if it is no UTF-8 text.</summary>
    public static string? TextOf(byte[] beginning)
    {
        var text = new char[beginning.Length];
        OperationStatus status = Utf8.ToUtf16(
            beginning,
            text,
            out _,
            out int length,
            replaceInvalidSequences: false,
            isFinalBlock: false
        );
        return status == OperationStatus.InvalidData || beginning.Contains((byte)0) ? null : new(text, 0, length);
    }
}
