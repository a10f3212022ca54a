using System.Globalization;

namespace Storage.Cluster;

/// <summary>The values that a setting takes.</summary>
/// <param name="Unit">Of a number; empty for words.</param>
/// <param name="Range">What it may be, in a few words.</param>
/// <param name="Demand">The same for a refusal, which begins with the setting's name.</param>
/// <param name="Parse">Reads what an operator has written.</param>
internal sealed record SettingValues<T>(
    string Unit,
    string Range,
    string Demand,
    Func<string, (bool IsValid, T Value)> Parse
)
{
    public SettingValues<TOther> As<TOther>(Func<T, TOther> convert) =>
        new(Unit, Range, Demand, text => Parse(text) is (true, var value) ? (true, convert(value)) : default);
}

/// <summary>The kinds of values that settings have. Ranges include both ends.</summary>
internal static class SettingValues
{
    public static SettingValues<double> Number(double low, double high, string unit)
    {
        string range = string.Create(CultureInfo.InvariantCulture, $"{low:0.#####} to {high}");
        return new(unit, range, $"must be a number from {range}", text =>
            (
                double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out double number)
                    && number >= low
                    && number <= high,
                number
            )
        );
    }

    /// <summary>A fraction is cut off.</summary>
    public static SettingValues<int> Count(int low, int high, string unit) =>
        Number(low, high, unit).As(number => (int)number);

    public static SettingValues<TimeSpan> Seconds(double low, double high) =>
        Number(low, high, "s").As(TimeSpan.FromSeconds);

    public static SettingValues<string> Choice(params string[] words)
    {
        string range = $"{string.Join(", ", words[..^1])} or {words[^1]}";
        return new("", range, $"must be {range}", text => (words.Contains(text), text));
    }

    public static SettingValues<bool> Switch(string yes, string no) => Choice(yes, no).As(word => word == yes);

    public static SettingValues<long> Bytes(int leastMebibytes) =>
        new(
            "bytes",
            $"at least {leastMebibytes}MiB",
            $"is a number of bytes, also as 512MiB or 2GiB, and at least {leastMebibytes}MiB",
            text => ParseBytes(text) is { } bytes ? (bytes >= (long)leastMebibytes << 20, bytes) : default
        );

    /// <summary><c>auto</c> is <see cref="long.MaxValue"/>.</summary>
    public static SettingValues<long> BytesOrAuto() =>
        new("bytes", "auto, or 0 (off) and up", "is auto or a number of bytes, also as 512MiB or 200GiB", text =>
            (text == "auto" ? long.MaxValue : ParseBytes(text)) is { } bytes ? (true, bytes) : default
        );

    public static SettingValues<string> StorageClasses() =>
        new("", "NAME=POOL,...", "names storage classes with their pools, as STANDARD=cold,GLACIER=archive", text =>
            (AreClasses(text), text)
        );

    public static SettingValues<TrustedProxies?> Proxies() =>
        new(
            "",
            "ADDRESS[/BITS],...",
            $"names up to {TrustedProxies.Most} addresses or ranges, as 192.0.2.7,10.1.0.0/24",
            text => TrustedProxies.Parse(text) is { } proxies ? (true, proxies) : default
        );

    private static bool AreClasses(string text)
    {
        var names = new HashSet<string>(StringComparer.Ordinal);
        return text.Split(',')
            .All(pair =>
                pair.Split('=', StringSplitOptions.TrimEntries) is [{ Length: > 0 } name, { Length: > 0 }]
                && name.All(c => char.IsAsciiLetterUpper(c) || char.IsAsciiDigit(c) || c == '_')
                && names.Add(name)
            );
    }

    private static long? ParseBytes(string text)
    {
        int shift =
            text.EndsWith("MiB", StringComparison.Ordinal) ? 20
            : text.EndsWith("GiB", StringComparison.Ordinal) ? 30
            : 0;
        return
            long.TryParse(
                shift == 0 ? text : text[..^3],
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out long number
            )
            && number <= long.MaxValue >> shift
            ? number << shift
            : null;
    }
}
