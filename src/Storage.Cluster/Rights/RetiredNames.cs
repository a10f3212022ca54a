using System.Globalization;

namespace Storage.Cluster;

/// <summary>
/// When the names of pools and namespaces were last given up. Backups lie outside of the cluster under such names, so
/// these moments tell the backups of a name's present holder from those of an earlier one.
/// </summary>
/// <remarks>
/// The entries are stored among the map's settings, which older releases keep without reading them. Times are
/// milliseconds since 1970 UTC. From <see cref="FormatLevel.BackupEpochs"/> on, the epochs of TIME and EARLIER follow
/// as two further numbers; one that is 0 or missing stands for a moment before that level.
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
    public static string After(string? before, long pool, long time) => After(before, pool, time, Epoch.None);

    /// <summary>The same with the epoch, which is none below <see cref="FormatLevel.BackupEpochs"/>.</summary>
    public static string After(string? before, long pool, long time, Epoch epoch)
    {
        Retirement earlier = pool == 0 ? default : EndOfOthers(before, pool);
        return string.Create(CultureInfo.InvariantCulture, $"{time} {pool} {earlier.Time}")
            + (
                epoch == default
                    ? ""
                    : string.Create(CultureInfo.InvariantCulture, $" {epoch.Value} {earlier.Epoch.Value}")
            );
    }

    /// <summary>The time in an entry's value; 0 for null.</summary>
    public static long TimeOf(string? value) => Parse(value).Last.Time;

    /// <summary>The value of the entry <see cref="Keys"/> after another entry was dropped.</summary>
    public static string Merge(string? before, string? dropped)
    {
        Retirement end = Parse(before).Last.OrLater(Parse(dropped).Last);
        return After(null, 0, end.Time, end.Epoch);
    }

    /// <summary>The time of <see cref="OfFormerHolder"/>.</summary>
    public static long EndOfFormerHolder(ClusterMap map, PoolInfo pool, string? inside) =>
        OfFormerHolder(map, pool, inside).Time;

    /// <summary>Until when another pool or namespace had a name; the default if none had.</summary>
    /// <param name="map">The map.</param>
    /// <param name="pool">The pool that has its name now. It may have had that name before.</param>
    /// <param name="inside">A namespace of it; null for the pool alone.</param>
    public static Retirement OfFormerHolder(ClusterMap map, PoolInfo pool, string? inside) =>
        Parse(map.Configuration.GetValueOrDefault(Keys))
            .Last.OrLater(EndOfOthers(map.Configuration.GetValueOrDefault(KeyOf(pool.Name, null)), pool.Id))
            .OrLater(
                inside is null ? default : Parse(map.Configuration.GetValueOrDefault(KeyOf(pool.Name, inside))).Last
            );

    private static Retirement EndOfOthers(string? value, long pool) =>
        Parse(value) is var entry && entry.Pool == pool ? entry.Earlier : entry.Last;

    private static (Retirement Last, long Pool, Retirement Earlier) Parse(string? value)
    {
        string[] words = value?.Split(' ') ?? [];
        return words.Length < 3 ? default : (MomentAt(0, 3), NumberAt(1), MomentAt(2, 4));

        Retirement MomentAt(int time, int epoch) => new(NumberAt(time), new Epoch((uint)NumberAt(epoch)));

        long NumberAt(int index) =>
            long.TryParse(
                words.ElementAtOrDefault(index),
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out long number
            )
                ? number
                : 0;
    }
}

/// <summary>The moment at which a name was given up.</summary>
/// <param name="Time">Milliseconds since 1970 UTC.</param>
/// <param name="Epoch">The first map without the former holder; none below <see cref="FormatLevel.BackupEpochs"/>.
/// </param>
public readonly record struct Retirement(long Time, Epoch Epoch)
{
    /// <summary>The later time and the later epoch of two.</summary>
    public Retirement OrLater(Retirement other) =>
        new(Math.Max(Time, other.Time), new Epoch(Math.Max(Epoch.Value, other.Epoch.Value)));
}
