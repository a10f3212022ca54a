using System.Globalization;

namespace Storage.Cluster;

/// <summary>
/// What the monitors remember beside the <see cref="ShareRecord"/>s, from <see cref="FormatLevel.CommonSharePort"/> on:
/// <code>
/// shares/history/changed = EPOCH
/// shares/history/freed = PORT…
/// </code>
/// A client keeps a share's port in its mount line long after the share is gone. So the ports that shares have given up
/// are listed, the oldest first, and are given again as late as possible.
/// </summary>
public static class SharePortHistory
{
    /// <summary>The setting with the epoch in which a record last changed.</summary>
    public const string ChangedKey = Section + "changed";

    /// <summary>The setting with the ports that were given up.</summary>
    public const string FreedKey = Section + "freed";

    /// <summary>The most ports that are listed.</summary>
    public const int MostFreed = 2 * ShareRecord.MostShares;

    private const string Section = "shares/history/";

    /// <summary>Whether a setting is one of these.</summary>
    public static bool IsKey(string key) => key.StartsWith(Section, StringComparison.Ordinal);

    /// <summary>The epoch in which a share's record last changed; 0 if none is noted.</summary>
    public static uint LastChangeIn(ClusterMap map) =>
        uint.TryParse(map.Configuration.GetValueOrDefault(ChangedKey), CultureInfo.InvariantCulture, out uint epoch)
            ? epoch
            : 0;

    /// <summary>Adds a port at the end of the value of <see cref="FreedKey"/>, which may be null.</summary>
    public static string WithFreed(string? freed, int port) =>
        string.Join(' ', Read(freed).Where(other => other != port).Append(port).TakeLast(MostFreed));

    /// <summary>Chooses a port for a share: one that no share is known to have had, or else the one that has been free
    /// for the longest time.</summary>
    /// <param name="range">The first and the last port that may be chosen.</param>
    /// <param name="ofShares">The ports that shares have.</param>
    /// <param name="reserved">Other ports that may not be chosen.</param>
    /// <param name="freed">The value of <see cref="FreedKey"/>; may be null.</param>
    /// <returns>0 if none is free.</returns>
    public static int Choose((int First, int Last) range, int[] ofShares, IEnumerable<int> reserved, string? freed)
    {
        int[] listed = [.. Read(freed).Where(IsInRange)];

        // A gap below the highest port was probably a share's before the list began, or has dropped out of it.
        int highest = ofShares.Where(IsInRange).Concat(listed).DefaultIfEmpty().Max();
        return Enumerable
            .Range(range.First, Math.Max(0, range.Last - range.First + 1))
            .Except(listed)
            .OrderBy(port => port < highest)
            .Concat(listed)
            .Except(ofShares.Concat(reserved))
            .FirstOrDefault();

        bool IsInRange(int port) => port >= range.First && port <= range.Last;
    }

    private static IEnumerable<int> Read(string? ports) =>
        (ports ?? "")
            .Split(' ')
            .Select(text => ushort.TryParse(text, CultureInfo.InvariantCulture, out ushort port) ? (int)port : 0)
            .Where(port => port > 0);
}
