using System.Globalization;

namespace Storage.Cluster;

/// <summary>What the monitors know of a gateway's process.</summary>
public enum GatewayState
{
    /// <summary>It reports to the monitors.</summary>
    Up,

    /// <summary>It has stopped reporting, and did not announce that.</summary>
    Down,

    /// <summary>It was stopped on purpose.</summary>
    Stopped,
}

/// <summary>
/// An NBD or S3 gateway as the cluster map knows it. Records are stored among the map's settings, which older releases
/// keep without reading them:
/// <code>
/// gateway/NAME = STATE SINCE INSTANCE OWNER HOST ADDRESS BUILD
///                [PORTAL-ID ISCSI NVME NVME-DISCOVERY PROBLEM OPENER [CONTENDED [DAMAGED-SHARES [UNSERVED-SHARES
///                [SHARED-ADDRESSES [SHARE-PORTS]]]]]]
/// </code>
/// The fields are percent-encoded and separated by one space. Without portals, all those between BUILD and
/// SHARED-ADDRESSES are empty. A reader ignores further fields.
/// </summary>
/// <param name="Name">As in <c>nbd.host1:10809</c>: the kind, a dot, the machine and the port. It stays the same when
/// the gateway is restarted.</param>
/// <param name="Host">The name of its machine.</param>
/// <param name="Address">HOST:PORT where it listens.</param>
/// <param name="Build">Version and commit of its program.</param>
public sealed record GatewayRecord(string Name, string Host, string Address, string Build)
{
    /// <summary>The most characters of a name, a host, an address or a build.</summary>
    public const int LongestText = 200;

    private const string Section = "gateway/";
    private const int PortalFields = 9;

    /// <summary>The kinds of gateways.</summary>
    public static IReadOnlyList<string> Kinds { get; } = ["nbd", "s3"];

    /// <summary>One of <see cref="Kinds"/>.</summary>
    public string Kind => Name[..Name.IndexOf('.', StringComparison.Ordinal)];

    /// <summary>Whether it runs.</summary>
    public GatewayState State { get; init; }

    /// <summary>When it entered <see cref="State"/> or was restarted, in milliseconds since 1970 UTC.</summary>
    public long SinceUnixMilliseconds { get; init; }

    /// <summary>Tells one run of the process from the others.</summary>
    public ulong Instance { get; init; }

    /// <summary>The identity that runs it; empty in a cluster without identities.</summary>
    public string Owner { get; init; } = "";

    /// <summary>Where it serves iSCSI and NVMe/TCP; null if it is not meant to serve either.</summary>
    public GatewayPortals? Portals { get; init; }

    /// <summary>The number by which hosts tell its <see cref="Portals"/> from those of other gateways. It stays for as
    /// long as the record does. It is 0 if the gateway has no portals, or if no id was free.</summary>
    public int PortalId { get; init; }

    /// <summary>The IP addresses that keepalived moves between this gateway and others, separated by spaces.</summary>
    public string SharedAddresses { get; init; } = "";

    /// <summary>Whether it listens on the ports of shares while it is up. All gateways with portals do.</summary>
    public bool ServesShares => Portals is not null && PortalId != 0;

    /// <summary>Whether a text can name a gateway.</summary>
    /// <param name="name">The text.</param>
    /// <returns>True for a kind, a dot, and letters, digits and <c>.-_:</c>, <see cref="LongestText"/> at
    /// most.</returns>
    public static bool IsName(string name) =>
        name.Length <= LongestText
        && name.Split('.', 2) is [var kind, { Length: > 0 } rest]
        && Kinds.Contains(kind)
        && rest.All(IsNameCharacter);

    /// <summary>Makes a valid name.</summary>
    /// <param name="kind">One of <see cref="Kinds"/>.</param>
    /// <param name="place">Where the gateway is; characters that a name cannot have are replaced.</param>
    /// <returns>The name.</returns>
    public static string NameOf(string kind, string place) =>
        $"{kind}."
        + string.Concat(place.TakeLast(LongestText / 2).Select(c => IsNameCharacter(c) ? c : '_').DefaultIfEmpty('_'));

    /// <summary>The setting that holds a gateway's record.</summary>
    /// <param name="name">The gateway's name.</param>
    /// <returns>The setting's name.</returns>
    public static string KeyOf(string name) => Section + name;

    /// <summary>Whether a setting holds a gateway's record.</summary>
    /// <param name="key">The setting's name, with its section.</param>
    /// <returns>False for what operators have set.</returns>
    public static bool IsKey(string key) =>
        key.StartsWith(Section, StringComparison.Ordinal) && IsName(key[Section.Length..]);

    /// <summary>Finds a gateway.</summary>
    /// <param name="map">The map.</param>
    /// <param name="name">The gateway's name.</param>
    /// <returns>Null if the map does not know it.</returns>
    public static GatewayRecord? Find(ClusterMap map, string name) =>
        Decode(name, map.Configuration.GetValueOrDefault(KeyOf(name)));

    /// <summary>All gateways of a map.</summary>
    /// <param name="map">The map.</param>
    /// <returns>The records, ordered by name.</returns>
    public static IEnumerable<GatewayRecord> AllOf(ClusterMap map) =>
        map.Configuration.Select(entry => OfSetting(entry.Key, entry.Value)).OfType<GatewayRecord>();

    /// <summary>Reads a setting of the map.</summary>
    /// <param name="key">The setting's name, with its section.</param>
    /// <param name="value">Its value, or null.</param>
    /// <returns>Null if the setting holds no gateway's record.</returns>
    public static GatewayRecord? OfSetting(string key, string? value) =>
        IsKey(key) ? Decode(key[Section.Length..], value) : null;

    /// <summary>Reads what <see cref="Encode"/> wrote.</summary>
    /// <param name="name">The gateway's name.</param>
    /// <param name="value">The setting's value, or null.</param>
    /// <returns>Null if the value is no record.</returns>
    public static GatewayRecord? Decode(string name, string? value) =>
        value?.Split(' ').Select(Uri.UnescapeDataString).ToArray()
            is [var state, var since, var instance, var owner, var host, var address, var build, .. var rest]
        && IsName(name)
        && Enum.TryParse(state, out GatewayState knownState)
        && long.TryParse(since, CultureInfo.InvariantCulture, out long milliseconds)
        && ulong.TryParse(instance, CultureInfo.InvariantCulture, out ulong number)
            ? new GatewayRecord(name, host, address, build)
            {
                State = knownState,
                SinceUnixMilliseconds = milliseconds,
                Instance = number,
                Owner = owner,
                SharedAddresses = rest.ElementAtOrDefault(PortalFields) ?? "",
            }.WithPortals(rest)
            : null;

    /// <summary>Writes the record as the value of its setting.</summary>
    /// <returns>The value.</returns>
    public string Encode()
    {
        string[] later = Portals is var (iscsi, nvme, discovery, problem)
            ?
            [
                PortalId.ToString(CultureInfo.InvariantCulture),
                iscsi,
                nvme,
                discovery,
                problem,
                Portals.OpenerName,
                .. Portals.LaterTexts(),
            ]
            : [];
        string[] ports = Portals is { SharePorts.Length: > 0 } ? [Portals.SharePorts] : [];
        if (SharedAddresses.Length + ports.Length > 0)
        {
            later = [.. later, .. Enumerable.Repeat("", PortalFields - later.Length), SharedAddresses, .. ports];
        }

        return string.Create(CultureInfo.InvariantCulture, $"{State} {SinceUnixMilliseconds} {Instance} ")
            + string.Join(' ', ((string[])[Owner, Host, Address, Build, .. later]).Select(Uri.EscapeDataString));
    }

    private GatewayRecord WithPortals(string[] fields) =>
        fields is [var id, var iscsi, var nvme, var discovery, var problem, var opener, .. var later]
        && byte.TryParse(id, CultureInfo.InvariantCulture, out byte portalId)
            ? this with
            {
                PortalId = portalId,
                Portals = new(iscsi, nvme, discovery, problem)
                {
                    OpenerName = opener,
                    Contended = later.FirstOrDefault(""),
                    DamagedShares = later.ElementAtOrDefault(1) ?? "",
                    UnservedShares = later.ElementAtOrDefault(2) ?? "",
                    SharePorts = fields.ElementAtOrDefault(PortalFields + 1) ?? "",
                },
            }
            : this;

    private static bool IsNameCharacter(char c) => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_' or ':';
}
