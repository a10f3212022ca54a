using System.Security.Cryptography;

namespace Storage.S3.Backend;

/// <summary>Names that nobody can guess, and that never occur twice.</summary>
internal static class RandomText
{
    /// <summary>What the simulator draws them from, on the one thread of its run: names decide where objects lie, and a
    /// seed has to repeat that. Null in every daemon.</summary>
    [field: ThreadStatic]
    internal static Random? Simulated { get; set; }

    /// <summary>So many hexadecimal digits, in lower case.</summary>
    internal static string Hex(int length) =>
        Simulated?.GetHexString(length, lowercase: true) ?? RandomNumberGenerator.GetHexString(length, lowercase: true);

    /// <summary>So many characters of an alphabet.</summary>
    internal static string Of(string alphabet, int length) =>
        Simulated?.GetString(alphabet, length) ?? RandomNumberGenerator.GetString(alphabet, length);
}
