using System.Globalization;

namespace Storage.Cluster;

/// <summary>A namespace of volumes that has a tag.</summary>
/// <param name="Pool">The pool's id.</param>
/// <param name="Name">The namespace.</param>
/// <param name="Tag">The upper half of the ids of the volumes that are created in it. No other namespace of the cluster
/// has the same one.</param>
public sealed record TaggedNamespace(long Pool, string Name, uint Tag);

/// <summary>
/// Which namespace a volume belongs to, as OSDs and monitors can tell from its id. The monitors give each namespace a
/// random tag with the top bit set. The ids of its new volumes begin with the tag, and so do the numbers of their lock
/// owners. A volume that leaves its namespace keeps its id, so the map lists it as released.
/// </summary>
/// <remarks>
/// The entries are stored among the map's settings, which older releases keep without reading them. Numbers are
/// hexadecimal.
/// <code>
/// volumes/tag/POOL/NAMESPACE = TAG
/// volumes/released/ID        = POOL
/// volumes/snapshots/TAG      = ID ID …    the snapshots that the namespace's own identities have taken
/// </code>
/// </remarks>
public sealed class VolumeTenants
{
    /// <summary>How the monitors' entries about volumes in <see cref="ClusterMap.Configuration"/> begin. Each has a
    /// second slash, so no release lets an operator set or remove it.</summary>
    public const string Section = "volumes/";

    /// <summary>The most namespaces with a tag in a cluster.</summary>
    public const int MostTags = 20_000;

    /// <summary>The most snapshots that a namespace's own identities may have taken and not removed.</summary>
    public const int MostSnapshots = 1024;

    /// <summary>Set in the id of the hidden volume that holds a flattened clone's copy of its parent. The rest of that
    /// id is the clone's.</summary>
    public const ulong CopyBit = 1;

    /// <summary>How the name of a gateway begins whose identity has rights to namespaces. The identity and a slash
    /// follow.</summary>
    public const string GatewayMark = "identity:";

    private const string Tags = Section + "tag/";
    private const string Released = Section + "released/";
    private const string Snapshots = Section + "snapshots/";
    private const uint TopBit = 1U << 31;

    private readonly Dictionary<uint, TaggedNamespace> _byTag = [];
    private readonly Dictionary<(long Pool, string Name), TaggedNamespace> _byName = [];
    private readonly Dictionary<ulong, long> _released = [];

    /// <summary>Reads the entries of a map.</summary>
    internal VolumeTenants(IEnumerable<KeyValuePair<string, string>> configuration)
    {
        foreach ((string key, string value) in configuration)
        {
            if (key.StartsWith(Released, StringComparison.Ordinal))
            {
                _released[Number(key[Released.Length..])] = (long)Number(value);
            }
            else if (
                key.StartsWith(Tags, StringComparison.Ordinal)
                && key[Tags.Length..].Split('/') is [string pool, string name]
            )
            {
                var tagged = new TaggedNamespace((long)Number(pool), name, (uint)Number(value));
                _byTag[tagged.Tag] = _byName[(tagged.Pool, name)] = tagged;
            }
        }
    }

    /// <summary>All namespaces that have a tag.</summary>
    public IReadOnlyCollection<TaggedNamespace> All => _byTag.Values;

    /// <summary>The volumes that have left their namespaces, each with its pool.</summary>
    internal IReadOnlyDictionary<ulong, long> ReleasedVolumes => _released;

    /// <summary>The tag in a volume's id, a lock owner's number or the number of a request for a snapshot.</summary>
    public static uint TagOf(ulong number) => (uint)(number >> 32);

    /// <summary>Whether a number has the top bit, as all that begin with a tag have.</summary>
    public static bool MayBeTagged(ulong number) => TagOf(number) >= TopBit;

    /// <summary>Draws a tag. The caller checks that it is free.</summary>
    public static uint DrawTag(Random random) => TopBit | (uint)random.Next();

    /// <summary>Draws a number that begins with a tag.</summary>
    public static ulong DrawNumber(uint tag, Random random) => ((ulong)tag << 32) | (uint)random.NextInt64(1L << 32);

    /// <summary>The name of the entry with a namespace's tag.</summary>
    public static string TagKey(long pool, string name) => $"{Tags}{Text((ulong)pool)}/{name}";

    /// <summary>The name of the entry that says that a volume has left its namespace.</summary>
    public static string ReleasedKey(ulong volume) => Released + Text(volume & ~CopyBit);

    /// <summary>The name of the entry with the snapshots that a namespace's own identities have taken.</summary>
    public static string SnapshotsKey(uint tag) => Snapshots + Text(tag);

    /// <summary>A number as entries have it.</summary>
    public static string Text(ulong number) => number.ToString("x", CultureInfo.InvariantCulture);

    /// <summary>Reads the value of <see cref="SnapshotsKey"/>, which may be missing.</summary>
    public static ulong[] ParseSnapshots(string? value) => value is null ? [] : [.. value.Split(' ').Select(Number)];

    /// <summary>Writes the value of <see cref="SnapshotsKey"/>; null if there are none.</summary>
    public static string? FormatSnapshots(IEnumerable<ulong> snapshots) =>
        string.Join(' ', snapshots.Select(Text)) is { Length: > 0 } text ? text : null;

    /// <summary>The snapshots that a namespace's own identities have taken, oldest first.</summary>
    public static ulong[] SnapshotsOf(ClusterMap map, uint tag) =>
        ParseSnapshots(map.Configuration.GetValueOrDefault(SnapshotsKey(tag)));

    /// <summary>Finds a namespace; null if it has no tag.</summary>
    public TaggedNamespace? Find(long pool, string name) => _byName.GetValueOrDefault((pool, name));

    /// <summary>Finds the namespace that has a tag; null if none has.</summary>
    public TaggedNamespace? Find(uint tag) => _byTag.GetValueOrDefault(tag);

    /// <summary>The namespace in which a volume was created; null if its id has no tag.</summary>
    public TaggedNamespace? OriginOf(long pool, ulong volume) =>
        Find(TagOf(volume)) is { } tagged && tagged.Pool == pool ? tagged : null;

    /// <summary>The namespace whose identities may reach a volume's objects; null if there is none.</summary>
    public TaggedNamespace? OwnerOf(long pool, ulong volume) => IsReleased(volume) ? null : OriginOf(pool, volume);

    /// <summary>Whether a volume has left the namespace that its id names.</summary>
    public bool IsReleased(ulong volume) => _released.ContainsKey(volume & ~CopyBit);

    /// <summary>The names of all entries about a pool.</summary>
    public IEnumerable<string> KeysOf(long pool) =>
        All.Where(tagged => tagged.Pool == pool)
            .SelectMany(tagged => (string[])[TagKey(pool, tagged.Name), SnapshotsKey(tagged.Tag)])
            .Concat(_released.Where(entry => entry.Value == pool).Select(entry => ReleasedKey(entry.Key)));

    /// <summary>Whether an entry of this name is among what the constructor reads.</summary>
    internal static bool IsRead(string key) =>
        key.StartsWith(Tags, StringComparison.Ordinal) || key.StartsWith(Released, StringComparison.Ordinal);

    private static ulong Number(string text) =>
        ulong.TryParse(text, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out ulong number)
            ? number
            : 0;
}
