using System.Globalization;
using Storage.Coding;

namespace Storage.Nodes.Administration;

/// <summary>The name of an OSD as operators type it.</summary>
public static class OsdName
{
    /// <summary>Reads <c>3</c> or <c>osd.3</c>.</summary>
    /// <exception cref="OperatorException">The text is neither.</exception>
    public static int Parse(string text)
    {
        ReadOnlySpan<char> number = text.StartsWith("osd.", StringComparison.Ordinal) ? text.AsSpan(4) : text;
        return int.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out int id)
            ? id
            : throw new OperatorException($"'{text}' is no OSD; write 3 or osd.3.");
    }
}
