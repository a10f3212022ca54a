using System.Globalization;
using System.Net;

namespace Storage.Cluster;

/// <summary>
/// At which port gateways serve a share, and to whom. Records are stored among the map's settings, so gateways are told
/// of each change, and only the monitors write them:
/// <code>
/// shares/volume/UUID = PORT POOL ID served|paused [NETWORK,ro|rw,root|squash[,all|each,UID,GID,looked-up|told]]…
/// </code>
/// The key has a second slash, so no release lets an operator set it. Monitors cannot read volumes, so they judge a
/// record by its <see cref="Place"/>. A gateway therefore finds the volume with <c>VolumeShares.FindAsync</c>, which
/// compares that place.
/// </summary>
/// <param name="Volume">The volume's UUID.</param>
/// <param name="Port">The TCP port at every block gateway. No other share has it.</param>
/// <param name="Rules">Who is admitted; each network stands once.</param>
public sealed record ShareRecord(Guid Volume, int Port, IReadOnlyList<ShareRule> Rules)
{
    /// <summary>The most records in a cluster.</summary>
    public const int MostShares = 1000;

    /// <summary>The most records of one namespace to which its own identities may add another.</summary>
    public const int MostOfTenant = 100;

    /// <summary>The most rules of one share.</summary>
    public const int MostRules = 64;

    /// <summary>The lowest port: gateways may not listen below it.</summary>
    public const int LowestPort = 1024;

    private const string Section = "shares/volume/";

    /// <summary>The pool and id that the volume has now. They differ from those in its UUID after a move.</summary>
    public (long Pool, ulong Id) Place { get; init; } = VolumeObjects.OriginOf(Volume) ?? default;

    /// <summary>It is not served, because its volume is in the trash or on its way there. It keeps its port.</summary>
    public bool IsPaused { get; init; }

    /// <summary>The setting that holds a share's record.</summary>
    public static string KeyOf(Guid volume) => $"{Section}{volume}";

    /// <summary>Whether a setting holds a share's record.</summary>
    public static bool IsKey(string key) => key.StartsWith(Section, StringComparison.Ordinal);

    /// <summary>The shares that gateways serve: those that are not paused, and whose pool is not removed.</summary>
    public static IEnumerable<ShareRecord> AllOf(ClusterMap map) => StoredIn(map).Where(one => one.IsServedIn(map));

    /// <summary>Finds one of <see cref="AllOf"/>; null if the volume is not served.</summary>
    public static ShareRecord? Find(ClusterMap map, Guid volume) =>
        FindStored(map, volume) is { } found && found.IsServedIn(map) ? found : null;

    /// <summary>All records of a map, also of shares that are not served now.</summary>
    public static IEnumerable<ShareRecord> StoredIn(ClusterMap map) =>
        map.Configuration.Select(entry => OfSetting(entry.Key, entry.Value)).OfType<ShareRecord>();

    /// <summary>Finds one of <see cref="StoredIn"/>; null if the volume has no record.</summary>
    public static ShareRecord? FindStored(ClusterMap map, Guid volume) =>
        Decode(volume, map.Configuration.GetValueOrDefault(KeyOf(volume)));

    /// <summary>The port at which gateways serve all shares by their names; null if they do not. Older gateways could
    /// not serve its clients, and a share that has the port for itself keeps it.</summary>
    public static int? CommonPortOf(ClusterMap map) =>
        map.Level >= FormatLevel.CommonSharePort
        && KnownSettings.SharePort.In(map) is > 0 and var port
        && !StoredIn(map).Any(share => share.Port == port)
            ? port
            : null;

    /// <summary>Reads a setting of the map; null if it holds no share's record.</summary>
    public static ShareRecord? OfSetting(string key, string? value) =>
        IsKey(key) && Guid.TryParse(key.AsSpan(Section.Length), out Guid volume) ? Decode(volume, value) : null;

    /// <summary>Reads what <see cref="Encode"/> wrote; null for anything else. A rule that cannot be read spoils the
    /// whole record, since a wider rule would otherwise count in its place.</summary>
    public static ShareRecord? Decode(Guid volume, string? value)
    {
        if (
            value?.Split(' ') is not [var port, var pool, var id, ("served" or "paused") and var state, .. var rest]
            || !ushort.TryParse(port, NumberStyles.None, CultureInfo.InvariantCulture, out ushort number)
            || !long.TryParse(pool, NumberStyles.None, CultureInfo.InvariantCulture, out long poolId)
            || !VolumeObjects.TryParseId(id, out ulong volumeId)
        )
        {
            return null;
        }

        ShareRule[] rules = [.. rest.Select(ShareRule.Decode).OfType<ShareRule>()];
        return rules.Length == rest.Length
            ? new ShareRecord(volume, number, rules) { Place = (poolId, volumeId), IsPaused = state == "paused" }
            : null;
    }

    /// <summary>Whether the identities of a namespace may give one more of its volumes a record. A tenth of
    /// <see cref="MostShares"/> stays free for operators.</summary>
    /// <param name="map">The map.</param>
    /// <param name="volume">The id of the volume, which has the namespace's tag.</param>
    public static bool HasRoomForTenant(ClusterMap map, ulong volume)
    {
        uint[] tags = [.. StoredIn(map).Select(one => VolumeTenants.TagOf(one.Place.Id))];
        return tags.Length < MostShares - (MostShares / 10)
            && tags.Count(tag => tag == VolumeTenants.TagOf(volume)) < MostOfTenant;
    }

    /// <summary>The rule with the longest prefix that has an address; null if the client is not admitted.</summary>
    /// <param name="client">Its address. An IPv4 address that is mapped to IPv6 counts as IPv4.</param>
    public ShareRule? RuleFor(IPAddress client)
    {
        IPAddress address = client.IsIPv4MappedToIPv6 ? client.MapToIPv4() : client;
        return Rules.Where(rule => rule.Network.Contains(address)).MaxBy(rule => rule.Network.PrefixLength);
    }

    /// <summary>Writes the record as the value of its setting.</summary>
    public string Encode() =>
        string.Create(CultureInfo.InvariantCulture, $"{Port} {Place.Pool} {VolumeObjects.IdOf(Place.Id)} ")
        + (IsPaused ? "paused" : "served")
        + string.Concat(Rules.Select(rule => $" {rule.Encode()}"));

    /// <summary>Whether both say the same.</summary>
    public bool Equals(ShareRecord? other) =>
        other is not null
        && (Volume, Port, Place, IsPaused) == (other.Volume, other.Port, other.Place, other.IsPaused)
        && Rules.SequenceEqual(other.Rules);

    /// <inheritdoc/>
    public override int GetHashCode() => Port;

    private bool IsServedIn(ClusterMap map) => !IsPaused && map.FindPool(Place.Pool)?.Trash is null;
}
