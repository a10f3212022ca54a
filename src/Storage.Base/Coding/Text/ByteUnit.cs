namespace Storage.Coding;

/// <summary>The unit of a size or a rate, such as <c>MiB</c>, taken apart.</summary>
/// <param name="Prefix">The letter from <c>K</c> to <c>E</c> as a capital; empty if there is none.</param>
/// <param name="IsBinary">An <c>i</c> follows the prefix.</param>
/// <param name="Rest">What follows, as it was typed.</param>
internal readonly record struct ByteUnit(string Prefix, bool IsBinary, string Rest)
{
    private const string Prefixes = "KMGTPE";

    /// <summary>Whether it is a prefix alone, as in <c>10G</c>.</summary>
    public bool IsLetter => this is { Prefix.Length: 1, IsBinary: false, Rest: "" };

    /// <summary>Whether it can be a unit of bytes.</summary>
    public bool CountsBytes => Rest.ToUpperInvariant() is "" or "B" or "BYTE" or "BYTES";

    /// <summary>The prefix as it is written before <c>B</c> or <c>bit</c>.</summary>
    public string FullPrefix => Prefix + (IsBinary ? "i" : "");

    public static ByteUnit Of(string unit) =>
        unit is [var first, .. var rest] && char.IsAscii(first) && Prefixes.Contains(char.ToUpperInvariant(first))
            ? new(
                $"{char.ToUpperInvariant(first)}",
                rest is ['i' or 'I', ..],
                rest is ['i' or 'I', ..] ? rest[1..] : rest
            )
            : new("", false, unit);

    /// <summary>Multiplies a number by the prefix, and rounds up. A letter alone is a power of 1024.</summary>
    /// <returns>Null if the result is too large for a <see cref="long"/>.</returns>
    public long? Scale(decimal number)
    {
        decimal scale = 1;
        for (int power = Prefix.Length == 0 ? 0 : Prefixes.IndexOf(Prefix[0]) + 1; power > 0; power--)
        {
            scale *= IsBinary || IsLetter ? 1024 : 1000;
        }

        return
            number <= long.MaxValue
            && number < (long.MaxValue / scale) + 1
            && decimal.Ceiling(number * scale) is <= long.MaxValue and var whole
            ? (long)whole
            : null;
    }
}
