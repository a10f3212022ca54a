using System.Globalization;

namespace Storage.Cluster;

/// <summary>
/// Which hosts are in maintenance. The marks are entries of the map's settings:
/// <code>
/// maintenance/host/NAME = SINCE       in milliseconds since 1970 UTC
/// maintenance/pool/ID   = MIN-SIZE    which the pool gets back when no host is in maintenance any more
/// </code>
/// </summary>
public static class HostMaintenance
{
    internal const string Section = "maintenance/";
    private const string Hosts = Section + "host/";
    private const string Pools = Section + "pool/";

    /// <summary>Whether an entry of the settings is such a mark, or that of a <see cref="HostDrain"/>.</summary>
    public static bool IsKey(string key) => key.StartsWith(Section, StringComparison.Ordinal);

    /// <summary>The name of a host's entry.</summary>
    public static string KeyOf(string host) => Hosts + host;

    /// <summary>The name of the entry of a pool whose <c>min_size</c> was lowered.</summary>
    public static string KeyOf(long pool) => Pools + pool.ToString(CultureInfo.InvariantCulture);

    /// <summary>Whether the host of an OSD is in maintenance.</summary>
    public static bool Covers(ClusterMap map, OsdId osd) =>
        HostsOf(map).Any(entry => entry.Host == map.Crush.GetFailureDomain(osd.Value, "host"));

    /// <summary>The hosts in maintenance, in the order of their names.</summary>
    public static IEnumerable<(string Host, long SinceUnixMilliseconds)> HostsOf(ClusterMap map) =>
        from entry in map.Configuration
        where entry.Key.StartsWith(Hosts, StringComparison.Ordinal)
        select (entry.Key[Hosts.Length..], NumberIn(entry.Value));

    /// <summary>The ids of the pools whose <c>min_size</c> was lowered, with the value that they had.</summary>
    public static IEnumerable<(long Pool, int MinSize)> LoweredPoolsOf(ClusterMap map) =>
        from entry in map.Configuration
        where entry.Key.StartsWith(Pools, StringComparison.Ordinal)
        select (NumberIn(entry.Key[Pools.Length..]), (int)NumberIn(entry.Value));

    internal static long NumberIn(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : 0;
}
