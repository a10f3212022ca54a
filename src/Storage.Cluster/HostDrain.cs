using System.Globalization;

namespace Storage.Cluster;

/// <summary>
/// A host whose removal has begun. The mark is an entry of the map's settings, and keeps what a cancellation gives
/// back:
/// <code>
/// maintenance/drain/NAME = SINCE OSD:CRUSH-WEIGHT:REWEIGHT …
/// </code>
/// </summary>
/// <param name="Host">Its name.</param>
/// <param name="SinceUnixMilliseconds">When the drain began.</param>
/// <param name="Osds">Its OSDs as they were before.</param>
public sealed record HostDrain(string Host, long SinceUnixMilliseconds, IReadOnlyList<HostDrain.Weights> Osds)
{
    private const string Keys = HostMaintenance.Section + "drain/";

    /// <summary>The name of a host's entry.</summary>
    public static string KeyOf(string host) => Keys + host;

    /// <summary>The drain of a host; null if it has none.</summary>
    public static HostDrain? Find(ClusterMap map, string host) =>
        map.Configuration.TryGetValue(KeyOf(host), out string? value) ? Decode(host, value) : null;

    /// <summary>All drains, in the order of their hosts' names.</summary>
    public static IEnumerable<HostDrain> AllOf(ClusterMap map) =>
        from entry in map.Configuration
        where entry.Key.StartsWith(Keys, StringComparison.Ordinal)
        select Decode(entry.Key[Keys.Length..], entry.Value);

    /// <summary>The entry's value.</summary>
    public string Encode() =>
        SinceUnixMilliseconds.ToString(CultureInfo.InvariantCulture)
        + string.Concat(
            Osds.Select(one => FormattableString.Invariant($" {one.Osd.Value}:{one.Crush}:{one.Reweight}"))
        );

    private static HostDrain Decode(string host, string value)
    {
        long[][] words =
        [
            .. value.Split(' ').Select(word => Array.ConvertAll(word.Split(':'), HostMaintenance.NumberIn)),
        ];
        return new HostDrain(
            host,
            words[0][0],
            [
                .. from word in words
                where word.Length >= 3
                select new Weights(new OsdId((int)word[0]), (uint)word[1], (uint)word[2]),
            ]
        );
    }

    /// <summary>The weights that an OSD had.</summary>
    /// <param name="Osd">The OSD.</param>
    /// <param name="Crush">Its CRUSH weight, in 16.16 fixed point.</param>
    /// <param name="Reweight">Its <see cref="OsdInfo.Weight"/> while it runs; 0 if it was marked out by hand.</param>
    public readonly record struct Weights(OsdId Osd, uint Crush, uint Reweight);
}
