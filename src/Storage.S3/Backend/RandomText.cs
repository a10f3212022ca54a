using System.Security.Cryptography;

namespace Storage.S3.Backend;

/// <summary>Names that nobody can guess, and that never occur twice.</summary>
internal static class RandomText
{
    private static Random? Simulated => SeededNames.Source;

    /// <summary>So many hexadecimal digits, in lower case.</summary>
    internal static string Hex(int length) =>
        Simulated?.GetHexString(length, lowercase: true) ?? RandomNumberGenerator.GetHexString(length, lowercase: true);

    /// <summary>So many characters of an alphabet.</summary>
    internal static string Of(string alphabet, int length) =>
        Simulated?.GetString(alphabet, length) ?? RandomNumberGenerator.GetString(alphabet, length);
}
