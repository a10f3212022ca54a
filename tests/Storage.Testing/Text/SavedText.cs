using System.Text;
using Xunit;

namespace Storage.Tests.Kit.Text;

/// <summary>Text files as people's editors save them.</summary>
public static class SavedText
{
    /// <summary>Encodings, each with or without a byte order mark.</summary>
    public static TheoryData<string, bool> Encodings =>
        new()
        {
            { "utf-8", true },
            { "utf-8", false },
            { "utf-16", true },
            { "utf-16", false },
            { "utf-16BE", true },
            { "utf-16BE", false },
            { "utf-32", true },
        };

    /// <summary>The bytes of a text in an encoding, with or without a byte order mark.</summary>
    internal static byte[] Encode(string text, string encoding, bool mark)
    {
        Encoding e = Encoding.GetEncoding(encoding);
        return [.. mark ? e.GetPreamble() : [], .. e.GetBytes(text)];
    }
}
