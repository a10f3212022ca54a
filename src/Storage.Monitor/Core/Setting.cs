using System.Globalization;

namespace Storage.Monitor.Core;

/// <summary>A setting of the cluster map. Each takes effect at once.</summary>
/// <param name="Name">As in <c>osd_max_backfills</c>.</param>
/// <param name="Meaning">One line.</param>
/// <param name="Default">What is in effect where nothing is set.</param>
/// <param name="Unit">Of a number; empty for words.</param>
/// <param name="Range">What it may be, in words.</param>
/// <param name="Judge">Tells what is wrong with a value for it, by name and value; null if nothing is.</param>
public sealed record Setting(
    string Name,
    string Meaning,
    string Default,
    string Unit,
    string Range,
    Func<string, string, string?> Judge
)
{
    /// <summary>Who reads it: <c>mon</c>, <c>osd</c> or <c>s3</c>.</summary>
    public string Reader => Name.Split('_')[0] is ("osd" or "s3") and var reader ? reader : "mon";

    internal static Setting Number(string name, string meaning, double usual, string unit, double low, double high)
    {
        string range = string.Create(CultureInfo.InvariantCulture, $"{low} to {high}");
        return new Setting(name, meaning, usual.ToString(CultureInfo.InvariantCulture), unit, range, (_, value) =>
            double.TryParse(value, NumberStyles.Float, CultureInfo.InvariantCulture, out double number)
            && number >= low
            && number <= high
                ? null
                : $"{name} must be a number from {range}, not '{value}'"
        );
    }

    internal static Setting Choice(string name, string meaning, string usual, params string[] words)
    {
        string range = $"{string.Join(", ", words[..^1])} or {words[^1]}";
        return new Setting(name, meaning, usual, "", range, (_, value) =>
            words.Contains(value) ? null : $"{name} must be {range}, not '{value}'"
        );
    }
}
