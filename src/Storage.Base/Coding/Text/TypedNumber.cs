using System.Globalization;

namespace Storage.Coding;

/// <summary>A number that somebody has typed, and the word behind it. The readers of sizes, rates, counts and lengths
/// of time share it, so that they agree on what a number is.</summary>
/// <param name="Digits">The number as it was typed.</param>
/// <param name="Value">Its value, from 0.</param>
/// <param name="Unit">What follows up to the next number, without spaces around it.</param>
internal readonly record struct TypedNumber(string Digits, decimal Value, string Unit)
{
    /// <summary>The most characters of a value.</summary>
    public const int LongestText = 100;

    // A decimal would round a longer number, possibly to 0.
    private const int MostDigits = 28;

    /// <summary>Whether it is written like <c>1.500</c>, which is 1500 in many countries.</summary>
    public bool MayBeThousands => HasThousands(Digits, '.');

    /// <summary>Splits a text such as <c>1h 30m</c>.</summary>
    /// <returns>Nothing unless it begins with a number, and all its numbers are well formed.</returns>
    /// <exception cref="OperatorException">A number has a comma.</exception>
    public static List<TypedNumber> Split(string text)
    {
        RefuseComma(text);
        var parts = new List<TypedNumber>();
        for (ReadOnlySpan<char> rest = text.Length > LongestText ? "" : text.AsSpan().Trim(); !rest.IsEmpty; )
        {
            int end = Skip(rest, 0, numbers: true);
            int next = Skip(rest, end, numbers: false);
            if (
                end > MostDigits
                || !decimal.TryParse(
                    rest[..end],
                    NumberStyles.AllowDecimalPoint,
                    CultureInfo.InvariantCulture,
                    out decimal value
                )
            )
            {
                return [];
            }

            parts.Add(new(rest[..end].ToString(), value, rest[end..next].Trim().ToString()));
            rest = rest[next..];
        }

        return parts;
    }

    /// <summary>A comma is the decimal sign in some countries, and groups thousands in others.</summary>
    /// <exception cref="OperatorException">The first number of the text has one.</exception>
    public static void RefuseComma(string text)
    {
        string all = text.Trim();
        string digits = string.Concat(all.TakeWhile(c => char.IsAsciiDigit(c) || c == ','));
        string[] groups = digits.Split(',');
        if (groups.Length == 1 || groups.Contains("") || text.Length > LongestText)
        {
            return;
        }

        string whole = Shown(string.Concat(groups) + all[digits.Length..]);
        string fraction = Shown(WithoutZeroes(string.Join('.', groups)) + all[digits.Length..]);
        throw HasThousands(digits, ',')
            ? TwoReadings(text, $"{whole} if the comma groups thousands", $"{fraction} if it is the decimal sign")
            : new OperatorException($"{Quote(text)} has a comma: write {(groups.Length == 2 ? fraction : whole)}.");
    }

    /// <summary>The refusal of a text that has two meanings.</summary>
    /// <param name="text">What was typed.</param>
    /// <param name="one">How to write the first meaning, as in <c>6min for 6 minutes</c>.</param>
    /// <param name="other">The same for the second.</param>
    public static OperatorException TwoReadings(string text, string one, string other) =>
        new($"{Quote(text)} can be read in two ways: write {one}, or {other}.");

    /// <summary>Drops the zeroes that end a fraction, so that advice such as <c>1.000</c> is not doubtful itself.
    /// </summary>
    public static string WithoutZeroes(string fraction) => fraction.TrimEnd('0').TrimEnd('.');

    /// <summary>A text for a message: in quotes, on one line, and of bounded length.</summary>
    public static string Quote(string text) => $"'{Shown(text)}'";

    /// <summary>Warns if the point may have been meant to group thousands.</summary>
    public void WarnOfPoint(Action<string>? warn)
    {
        if (MayBeThousands)
        {
            warn?.Invoke(
                $"the point in {Digits} is the decimal sign. If it groups thousands, write "
                    + $"{Digits.Replace(".", "", StringComparison.Ordinal)}."
            );
        }
    }

    private static string Shown(string text) =>
        string.Concat(text.Take(LongestText).Select(c => char.IsControl(c) ? '?' : c))
        + (text.Length > LongestText ? "…" : "");

    private static bool HasThousands(string digits, char sign) =>
        digits.Split(sign) is [[not '0', ..] and { Length: <= 3 }, { Length: 3 }];

    private static int Skip(ReadOnlySpan<char> text, int at, bool numbers)
    {
        while (at < text.Length && (char.IsAsciiDigit(text[at]) || text[at] == '.') == numbers)
        {
            at++;
        }

        return at;
    }
}
