using System.Globalization;

namespace Storage.Cluster;

/// <summary>
/// When the names of pools and namespaces were last given up. Backups lie outside of the cluster under such names, so
/// these times tell the backups of a name's present holder from those of an earlier one.
/// </summary>
/// <remarks>
/// The entries are stored among the map's settings, which older releases keep without reading them. Times are
/// milliseconds since 1970 UTC.
/// <code>
/// retired/name/POOL           = TIME ID EARLIER    the pool with this id gave the name up; another one at EARLIER
/// retired/name/POOL/NAMESPACE = TIME 0 0
/// retired/name/               = TIME 0 0           stands for the entries that were dropped to keep the map small
/// </code>
/// </remarks>
public static class RetiredNames
{
    /// <summary>How the entries in <see cref="ClusterMap.Configuration"/> begin.</summary>
    public const string Keys = "retired/name/";

    /// <summary>The most entries of a map.</summary>
    public const int Most = 20_000;

    /// <summary>The name of the entry of a pool, or of one of its namespaces.</summary>
    public static string KeyOf(string pool, string? inside) => Keys + pool + (inside is null ? "" : "/" + inside);

    /// <summary>The value of an entry after its name was given up.</summary>
    /// <param name="before">The value so far; null for none.</param>
    /// <param name="pool">The id of the pool that gives its name up; 0 for a namespace.</param>
    /// <param name="time">When.</param>
    public static string After(string? before, long pool, long time) =>
        string.Create(CultureInfo.InvariantCulture, $"{time} {pool} {(pool == 0 ? 0 : EndOfOthers(before, pool))}");

    /// <summary>The time in an entry's value; 0 for null.</summary>
    public static long TimeOf(string? value) => Parse(value).Time;

    /// <summary>Until when another pool or namespace had a name; 0 if none had.</summary>
    /// <param name="map">The map.</param>
    /// <param name="pool">The pool that has its name now. It may have had that name before.</param>
    /// <param name="inside">A namespace of it; null for the pool alone.</param>
    public static long EndOfFormerHolder(ClusterMap map, PoolInfo pool, string? inside) =>
        Math.Max(
            Math.Max(
                TimeOf(map.Configuration.GetValueOrDefault(Keys)),
                EndOfOthers(map.Configuration.GetValueOrDefault(KeyOf(pool.Name, null)), pool.Id)
            ),
            inside is null ? 0 : TimeOf(map.Configuration.GetValueOrDefault(KeyOf(pool.Name, inside)))
        );

    private static long EndOfOthers(string? value, long pool) =>
        Parse(value) is var entry && entry.Pool == pool ? entry.Earlier : entry.Time;

    private static (long Time, long Pool, long Earlier) Parse(string? value) =>
        value?.Split(' ') is [string time, string pool, string earlier, ..]
            ? (Number(time), Number(pool), Number(earlier))
            : default;

    private static long Number(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : 0;
}
