namespace Storage.Cluster;

/// <summary>The names that an operator may give for an S3 region, ours or another store's.</summary>
public static class RegionNames
{
    /// <summary>The most characters of a name.</summary>
    public const int Longest = 63;

    /// <summary>Whether a text has 1 to <see cref="Longest"/> letters, digits, hyphens and underscores.</summary>
    public static bool IsValid(string text) =>
        text is { Length: > 0 and <= Longest } && text.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_');
}
