using System.Globalization;

namespace Storage.Cluster;

/// <summary>In which tier of its pool somebody wants an object to lie.</summary>
public enum TierWish : byte
{
    /// <summary>There is no wish: the object's heat decides.</summary>
    Auto,

    /// <summary>The fastest tier, as long as it has room.</summary>
    Fast,

    /// <summary>The slowest tier, however hot the object is.</summary>
    Slow,
}

/// <summary>What a <see cref="TierWish"/> is about. For a volume, the first kind that has a wish counts.</summary>
public enum WishKind : byte
{
    /// <summary>A volume, by its id.</summary>
    Volume,

    /// <summary>A volume, by its id, whose wish follows from something that OSDs cannot see: it has a guarantee, or it
    /// lies in a namespace whose tag its id does not have.</summary>
    Implied,

    /// <summary>The volumes that have the tag of a namespace, by the namespace's name.</summary>
    Namespace,

    /// <summary>A bucket, by its id. Its data may lie in any pool of S3, so its pool is 0.</summary>
    Bucket,
}

/// <summary>Names what may have a <see cref="TierWish"/>.</summary>
/// <param name="Kind">What it is.</param>
/// <param name="Pool">The id of the pool that users know; 0 for a bucket.</param>
/// <param name="Name">A namespace's name, or an id of 16 hexadecimal digits.</param>
public readonly record struct WishSubject(WishKind Kind, long Pool, string Name)
{
    private static readonly string[] s_kinds = ["volume", "implied", "namespace", "bucket"];

    /// <summary>The name of its entry in <see cref="ClusterMap.Configuration"/>.</summary>
    public string Key => $"{TierWishes.Section}{VolumeTenants.Text((ulong)Pool)}/{KindName}/{Name}";

    /// <summary>Its kind as the map and the admin API write it.</summary>
    public string KindName => s_kinds[(int)Kind];

    /// <summary>Reads a <see cref="KindName"/>; null for any other text.</summary>
    public static WishKind? ParseKind(string text) =>
        Array.IndexOf(s_kinds, text) is >= 0 and int index ? (WishKind)index : null;

    /// <summary>Reads a <see cref="Key"/>; null for any other text.</summary>
    public static WishSubject? Parse(string key) =>
        TierWishes.IsKey(key)
        && key.Split('/') is [_, string pool, string kind, string name]
        && long.TryParse(pool, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out long id)
        && ParseKind(kind) is { } known
            ? new WishSubject(known, id, name)
            : null;
}

/// <summary>
/// The wishes of volumes, namespaces and buckets, in a form in which an OSD finds them from an object's name.
/// Immutable. Only data objects have wishes; headers, object maps and indexes have none.
/// </summary>
/// <remarks>
/// The entries are stored among the map's settings, so an increment carries only those that change.
/// <code>
/// wishes/POOL/volume/ID      = fast | slow
/// wishes/POOL/implied/ID     = fast | slow
/// wishes/POOL/namespace/NAME = fast | slow
/// wishes/0/bucket/ID         = fast NAME | slow NAME
/// </code>
/// </remarks>
public sealed class TierWishes
{
    /// <summary>How the entries in <see cref="ClusterMap.Configuration"/> begin. Each has a second slash, so no release
    /// lets an operator set or remove it.</summary>
    public const string Section = "wishes/";

    /// <summary>The most wishes in a cluster.</summary>
    public const int MostWishes = 20_000;

    /// <summary>The most wishes that one request to the monitors changes.</summary>
    public const int MostAtOnce = 1000;

    /// <summary>The most wishes of one namespace's volumes to which its own identities may add another.</summary>
    public const int MostOfTenant = 256;

    /// <summary>How the names of buckets' data objects begin; the bucket's id and a dot follow.</summary>
    public const string BucketDataPrefix = "data.";

    private const int IdLength = 16;

    private readonly VolumeTenants _tenants;
    private readonly Dictionary<WishSubject, (TierWish Wish, string Label)> _all = [];
    private readonly Dictionary<(long Pool, ulong Id), TierWish> _volumes = [];
    private readonly Dictionary<(long Pool, uint Tag), TierWish> _namespaces = [];
    private readonly Dictionary<ulong, TierWish> _buckets = [];
    private readonly Dictionary<long, ulong> _stamps = [];

    /// <summary>Reads the entries of a map. It passes over those of a later release.</summary>
    internal TierWishes(IEnumerable<KeyValuePair<string, string>> configuration, VolumeTenants tenants)
    {
        _tenants = tenants;
        foreach ((string key, string value) in configuration)
        {
            if (
                WishSubject.Parse(key) is { } subject
                && value.Split(' ', 2) is var words
                && Parse(words[0]) is { } wish and not TierWish.Auto
            )
            {
                _all[subject] = (wish, words.ElementAtOrDefault(1) ?? "");
                Index(subject, wish);
            }
        }

        // A volume that leaves a namespace loses that namespace's wish.
        foreach ((ulong volume, long pool) in tenants.ReleasedVolumes)
        {
            if (_namespaces.ContainsKey((pool, VolumeTenants.TagOf(volume))))
            {
                Stamp(pool, VolumeTenants.ReleasedKey(volume));
            }
        }
    }

    /// <summary>Everything that has a wish, in no particular order.</summary>
    public IReadOnlyCollection<WishSubject> Subjects => _all.Keys;

    /// <summary>Whether an entry of the map's settings is a wish.</summary>
    public static bool IsKey(string key) => key.StartsWith(Section, StringComparison.Ordinal);

    /// <summary>A wish as users write it.</summary>
    public static string Text(TierWish wish) =>
        wish switch
        {
            TierWish.Fast => "fast",
            TierWish.Slow => "slow",
            _ => "auto",
        };

    /// <summary>Reads a wish as users write it; null if the text is none.</summary>
    public static TierWish? Parse(string text) =>
        text switch
        {
            "auto" => TierWish.Auto,
            "fast" => TierWish.Fast,
            "slow" => TierWish.Slow,
            _ => null,
        };

    /// <summary>The value of an entry; null for <see cref="TierWish.Auto"/>, which has no entry.</summary>
    public static string? ValueOf(TierWish wish, string label = "") =>
        wish == TierWish.Auto ? null : $"{Text(wish)} {label}".TrimEnd();

    /// <summary>Finds the wish that counts for an object. It allocates nothing, and is thread-safe.</summary>
    /// <param name="ownerPool">The id of the pool that users know, not that of a hidden tier.</param>
    /// <param name="objectName">The object.</param>
    public TierWish Find(long ownerPool, string objectName)
    {
        if (_all.Count == 0)
        {
            return TierWish.Auto;
        }

        if (VolumeObjects.TryParseData(objectName, out ulong volume))
        {
            return OfVolume(ownerPool, volume);
        }

        return
            objectName.Length > BucketDataPrefix.Length + IdLength
            && objectName.StartsWith(BucketDataPrefix, StringComparison.Ordinal)
            && VolumeObjects.TryParseId(objectName.AsSpan(BucketDataPrefix.Length, IdLength), out ulong bucket)
            ? _buckets.GetValueOrDefault(bucket)
            : TierWish.Auto;
    }

    /// <summary>The wish that counts for a volume's data: its own, else an implied one, else its namespace's.</summary>
    public TierWish OfVolume(long ownerPool, ulong volume)
    {
        if (_volumes.TryGetValue((ownerPool, volume), out TierWish wish) || !VolumeTenants.MayBeTagged(volume))
        {
            return wish;
        }

        // The hidden copy of a flattened clone's parent follows the clone.
        return
            _volumes.TryGetValue((ownerPool, volume & ~VolumeTenants.CopyBit), out wish) || _tenants.IsReleased(volume)
            ? wish
            : _namespaces.GetValueOrDefault((ownerPool, VolumeTenants.TagOf(volume)));
    }

    /// <summary>The wish that was entered for exactly this subject.</summary>
    public TierWish Of(WishSubject subject) => _all.GetValueOrDefault(subject).Wish;

    /// <summary>Whether the identities of a namespace may give one of its volumes a wish. Half of
    /// <see cref="MostWishes"/> stays free for operators.</summary>
    /// <param name="pool">The pool's id.</param>
    /// <param name="volume">The volume, whose id has the namespace's tag.</param>
    public bool HasRoomForTenant(long pool, ulong volume) =>
        _volumes.ContainsKey((pool, volume))
        || (
            _all.Count < MostWishes / 2
            && _volumes.Keys.Count(other => VolumeTenants.TagOf(other.Id) == VolumeTenants.TagOf(volume)) < MostOfTenant
        );

    /// <summary>The name of a bucket that has a wish; empty for any other subject.</summary>
    public string LabelOf(WishSubject subject) => _all.GetValueOrDefault(subject).Label ?? "";

    /// <summary>A digest of the wishes that may count in a pool; 0 if there are none. When it differs from an earlier
    /// one, <see cref="Find"/> may have another answer for some of the pool's objects. Equal wishes have the same
    /// digest in every process, so it may be stored.</summary>
    /// <param name="owner">The pool that users know.</param>
    public ulong StampOf(PoolInfo owner) =>
        _stamps.GetValueOrDefault(owner.Id) + (ProtectedPools.IsOfS3(owner) ? _stamps.GetValueOrDefault(0) : 0);

    private void Index(WishSubject subject, TierWish wish)
    {
        bool hasId = VolumeObjects.TryParseId(subject.Name, out ulong id);
        switch (subject.Kind)
        {
            case WishKind.Volume when hasId:
                _volumes[(subject.Pool, id)] = wish;
                break;
            case WishKind.Implied when hasId:
                _volumes.TryAdd((subject.Pool, id), wish);
                break;
            case WishKind.Namespace when _tenants.Find(subject.Pool, subject.Name) is { } tagged:
                _namespaces[(subject.Pool, tagged.Tag)] = wish;
                break;
            case WishKind.Bucket when hasId:
                _buckets[id] = wish;
                break;
            default:
                return;
        }

        Stamp(subject.Pool, Text(wish) + subject.Key);
    }

    // The sum of the entries' FNV-1a hashes, so that their order does not matter.
    private void Stamp(long pool, string entry)
    {
        ulong hash = 14695981039346656037;
        foreach (char c in entry)
        {
            hash = (hash ^ c) * 1099511628211;
        }

        _stamps[pool] = _stamps.GetValueOrDefault(pool) + (hash ^ (hash >> 29));
    }
}
