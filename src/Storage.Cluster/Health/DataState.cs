namespace Storage.Cluster;

/// <summary>How a pool, a volume or a bucket is for its clients, from best to worst. Metrics have these numbers.
/// </summary>
public enum DataState
{
    /// <summary>It serves, and has all its copies or shards.</summary>
    Healthy,

    /// <summary>The monitors do not answer, or have had no report yet.</summary>
    Unknown,

    /// <summary>It serves, but lacks some copies or shards.</summary>
    Degraded,

    /// <summary>Some of its bytes cannot be read.</summary>
    Damaged,

    /// <summary>Writes that need new space fail.</summary>
    Full,

    /// <summary>Writes wait.</summary>
    ReadOnly,

    /// <summary>Reads and writes wait.</summary>
    Unavailable,
}

/// <summary>The words by which lists and the API name a <see cref="DataState"/>.</summary>
public static class DataStates
{
    private static readonly string[] s_words =
    [
        "healthy",
        "unknown",
        "degraded",
        "damaged",
        "full",
        "read-only",
        "unavailable",
    ];

    /// <summary>The numbers with their words, for the help text of a metric.</summary>
    public static string Legend { get; } = string.Join(", ", s_words.Select((word, number) => $"{number} {word}"));

    /// <summary>The word for a state.</summary>
    public static string Word(this DataState state) => s_words[(int)state];

    /// <summary>The state of a word; unknown for a word of another release.</summary>
    public static DataState Parse(string word) =>
        Array.IndexOf(s_words, word) is >= 0 and var number ? (DataState)number : DataState.Unknown;

    /// <summary>The worse of two states.</summary>
    public static DataState Or(this DataState one, DataState other) => one > other ? one : other;
}
