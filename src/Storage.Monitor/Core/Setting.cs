using System.Globalization;

namespace Storage.Monitor.Core;

/// <summary>A setting: of the cluster map, or a variable of a daemon's environment.</summary>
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
    /// <summary>Whether it stands in the map and takes effect at once; else daemons read it at their start.</summary>
    public bool IsLive => char.IsLower(Name[0]);

    /// <summary>Who reads it: <c>mon</c>, <c>osd</c>, <c>s3</c> or <c>all</c>.</summary>
    public string Reader =>
        !IsLive ? "all"
        : Name.Split('_')[0] is ("osd" or "s3") and var reader ? reader
        : "mon";

    internal static Setting Variable(string name, string meaning, string usual, string unit, string range) =>
        new(name, meaning, usual, unit, range, (_, _) =>
            $"{name} is a variable of a daemon's environment: set it in /etc/storage/storage.conf, then "
            + "restart the daemon"
        );

    internal static Setting Number(string name, string meaning, double usual, string unit, double low, double high)
    {
        string range = string.Create(CultureInfo.InvariantCulture, $"{low:0.#####} to {high}");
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
