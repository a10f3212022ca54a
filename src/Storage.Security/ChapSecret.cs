using System.Security.Cryptography;

namespace Storage.Security;

/// <summary>The secrets of iSCSI's CHAP.</summary>
public static class ChapSecret
{
    /// <summary>The fewest characters: RFC 7143 §9.2.1 wants 96 bits.</summary>
    public const int Shortest = 12;

    /// <summary>The most characters that Windows' initiator takes.</summary>
    public const int LongestForWindows = 16;

    /// <summary>The most characters of a secret or a CHAP name.</summary>
    public const int Longest = 255;

    // These need no quoting in a shell or a URL, and 16 of them have 96 bits.
    private const string Alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._";

    /// <summary>Draws a secret that every initiator takes.</summary>
    public static string Generate() => RandomNumberGenerator.GetString(Alphabet, LongestForWindows);
}
