using System.Collections.Immutable;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using Storage.Crush;
using Storage.Wire;

namespace Storage.Cluster;

/// <summary>
/// Everything nodes agree on, at one epoch. Immutable: nodes hold a snapshot and swap the reference. Placement is
/// computed from it (<see cref="Locate"/>), never looked up elsewhere.
/// </summary>
public sealed class ClusterMap
{
    /// <summary>The largest OSD number.</summary>
    public const int LargestOsd = 1 << 20;

    private readonly OsdInfo?[] _osds;
    private readonly Dictionary<long, PoolInfo> _pools;
    private readonly Dictionary<long, PoolMappings?> _mappings; // the keys never change, so readers need no lock
    private readonly ClusterMap? _whole; // set in a map that hides the trash of that one
    private ClusterMap? _withoutTrash;
    private uint[]? _weights;
    private StrongBox<Stretch?>? _stretch;
    private VolumeTenants? _tenants;
    private TierWishes? _wishes;
    private Dictionary<OsdId, SickMark>? _sickMarks;

    private ClusterMap(ClusterMap? from, OsdInfo?[] osds, Dictionary<long, PoolInfo> pools, CrushMap crush)
    {
        _osds = osds;
        _pools = pools;
        Crush = crush;
        _mappings = pools.Keys.ToDictionary(id => id, _ => (PoolMappings?)null);

        if (from is not null)
        {
            Fsid = from.Fsid;
            CreatedUnixMilliseconds = from.CreatedUnixMilliseconds;
            Epoch = from.Epoch;
            Level = from.Level;
            ModifiedUnixMilliseconds = from.ModifiedUnixMilliseconds;
            Flags = from.Flags;
            Monitors = from.Monitors;
            PgTemp = from.PgTemp;
            UpmapItems = from.UpmapItems;
            UpmapPrimaries = from.UpmapPrimaries;
            Blocklist = from.Blocklist;
            EndedFences = from.EndedFences;
            Configuration = from.Configuration;
            Security = from.Security;
            Lineage = from.Lineage;
            LastPoolId = from.LastPoolId;
        }
    }

    // Both maps place the remaining pools alike, so they share what they have worked out.
    private ClusterMap(ClusterMap whole, Dictionary<long, PoolInfo> pools)
        : this(whole, whole._osds, pools, whole.Crush)
    {
        (_whole, _withoutTrash, _mappings) = (whole, this, whole._mappings);
        PgTemp = PgTemp.RemoveRange(PgTemp.Keys.Where(group => !pools.ContainsKey(group.Pool)));
        UpmapItems = UpmapItems.RemoveRange(UpmapItems.Keys.Where(group => !pools.ContainsKey(group.Pool)));
        UpmapPrimaries = UpmapPrimaries.RemoveRange(UpmapPrimaries.Keys.Where(group => !pools.ContainsKey(group.Pool)));
    }

    /// <summary>Identity of the cluster.</summary>
    public Guid Fsid { get; private init; }

    /// <summary>This map's version.</summary>
    public Epoch Epoch { get; private init; }

    /// <summary>The history that this map comes from.</summary>
    public MapLineage Lineage { get; private init; } = MapLineage.None;

    /// <summary>What tells this map from another one of the same epoch.</summary>
    public MapStamp Stamp => new(Epoch, ModifiedUnixMilliseconds, Lineage.Branch);

    /// <summary>Which formats daemons write: see <see cref="FormatLevel"/>.</summary>
    public byte Level { get; private init; } = FormatLevel.First;

    /// <summary>When the cluster was made, milliseconds since 1970 UTC.</summary>
    public long CreatedUnixMilliseconds { get; private init; }

    /// <summary>When this epoch was made, milliseconds since 1970 UTC.</summary>
    public long ModifiedUnixMilliseconds { get; private init; }

    /// <summary>Cluster-wide switches.</summary>
    public ClusterFlags Flags { get; private init; }

    /// <summary>Those of <see cref="Flags"/> that operators set and take back; <see cref="ClusterFlags.Full"/> is the
    /// monitors' own.</summary>
    public ClusterFlags OperatorFlags => Flags & ~ClusterFlags.Full;

    /// <summary>The monitors, ordered by id.</summary>
    public IReadOnlyList<MonitorInfo> Monitors { get; private init; } = [];

    /// <summary>The CRUSH map.</summary>
    public CrushMap Crush { get; }

    /// <summary>Acting sets set for the time being.</summary>
    public ImmutableDictionary<PgId, OsdId[]> PgTemp { get; private init; } = ImmutableDictionary<PgId, OsdId[]>.Empty;

    /// <summary>Exceptions to CRUSH.</summary>
    public ImmutableDictionary<PgId, (OsdId From, OsdId To)[]> UpmapItems { get; private init; } =
        ImmutableDictionary<PgId, (OsdId From, OsdId To)[]>.Empty;

    /// <summary>Exceptions to CRUSH's order: the member that comes first in a PG's up set. An entry has no effect while
    /// its OSD is not in that set.</summary>
    public ImmutableDictionary<PgId, OsdId> UpmapPrimaries { get; private init; } =
        ImmutableDictionary<PgId, OsdId>.Empty;

    /// <summary>Clients and owners of locks that are fenced. Entries end by the clock that the monitors keep in common:
    /// milliseconds since 1970 UTC as they counted them, whatever their machines' clocks said since.</summary>
    public ImmutableDictionary<ulong, Fence> Blocklist { get; private init; } = ImmutableDictionary<ulong, Fence>.Empty;

    /// <summary>What is remembered of the entries that have left <see cref="Blocklist"/>.</summary>
    public EndedFences EndedFences { get; private init; }

    /// <summary>Settings that operators changed.</summary>
    public ImmutableSortedDictionary<string, string> Configuration { get; private init; } =
        ImmutableSortedDictionary.Create<string, string>(StringComparer.Ordinal);

    /// <summary>Who may do what.</summary>
    public ClusterSecurity Security { get; private init; } = ClusterSecurity.None;

    /// <summary>Null unless the cluster is stretched over two sites.</summary>
    public Stretch? Stretch => (_stretch ??= new(Stretch.Read(Crush, Configuration.GetValueOrDefault))).Value;

    /// <summary>Which namespaces the volumes belong to.</summary>
    public VolumeTenants Tenants => _tenants ??= _whole?.Tenants ?? new VolumeTenants(Configuration);

    /// <summary>In which tiers volumes, namespaces and buckets want their data to lie.</summary>
    public TierWishes TierWishes => _wishes ??= _whole?.TierWishes ?? new TierWishes(Configuration, Tenants);

    /// <summary>All marks of sickness, also those whose OSD has been removed or has another disk by now.</summary>
    public IReadOnlyDictionary<OsdId, SickMark> SickMarks => _sickMarks ??= SickMark.ReadAll(Configuration);

    /// <summary>The highest pool id ever given out.</summary>
    public long LastPoolId { get; private init; }

    /// <summary>One more than the highest OSD number in the map.</summary>
    public int MaxOsd => _osds.Length;

    /// <summary>The OSDs that exist, in order of number.</summary>
    public IEnumerable<OsdInfo> Osds => _osds.Where(osd => osd is not null)!;

    /// <summary>The pools, in order of id; also the hidden ones that store tiers
    /// (<see cref="PoolInfo.TierOf"/>).</summary>
    public IEnumerable<PoolInfo> Pools => _pools.Values.OrderBy(pool => pool.Id);

    /// <summary>The pools that users know, in order of id: all but the hidden ones and the trash.</summary>
    public IEnumerable<PoolInfo> VisiblePools => Pools.Where(pool => pool is { TierOf: 0, Trash: null });

    /// <summary>The map as clients and operators see it: the pools in the trash are missing, as if they were gone.
    /// Applying a change to it, or packing it, works on the whole map.</summary>
    public ClusterMap WithoutTrash =>
        _withoutTrash ??= _pools.Values.Any(pool => pool.Trash is not null)
            ? new ClusterMap(this, _pools.Where(pool => pool.Value.Trash is null).ToDictionary())
            : this;

    /// <summary>The whole map, also if this one is <see cref="WithoutTrash"/>.</summary>
    public ClusterMap WithTrash => _whole ?? this;

    /// <summary>The removed pools that can be restored, without their hidden tiers, in order of id.</summary>
    public IEnumerable<PoolInfo> TrashedPools => WithTrash.Pools.Where(pool => pool is { TierOf: 0, Trash: not null });

    /// <summary>Makes the first map of a cluster, with epoch 1.</summary>
    /// <param name="fsid">The cluster's identity.</param>
    /// <param name="createdUnixMilliseconds">Now.</param>
    /// <param name="monitors">Its monitors.</param>
    /// <param name="crush">Its CRUSH map.</param>
    /// <param name="configuration">Settings that it begins with; null for none.</param>
    /// <param name="level">Which formats daemons write.</param>
    /// <returns>The map, without OSDs and pools.</returns>
    public static ClusterMap Create(
        Guid fsid,
        long createdUnixMilliseconds,
        IReadOnlyList<MonitorInfo> monitors,
        CrushMap crush,
        IReadOnlyDictionary<string, string>? configuration = null,
        byte level = FormatLevel.Newest
    ) =>
        new(null, [], [], crush)
        {
            Level = level,
            Configuration = (configuration ?? ImmutableDictionary<string, string>.Empty).ToImmutableSortedDictionary(
                StringComparer.Ordinal
            ),
            Fsid = fsid,
            Epoch = new Epoch(1),
            CreatedUnixMilliseconds = createdUnixMilliseconds,
            ModifiedUnixMilliseconds = createdUnixMilliseconds,
            Monitors = [.. monitors.OrderBy(monitor => monitor.Id)],
        };

    /// <summary>Whether another map is known to be neither this one nor its ancestor; false for a newer map.</summary>
    public bool Contradicts(MapStamp other) =>
        other.Epoch == Epoch
            ? other.WasNotMadeAt(ModifiedUnixMilliseconds)
            : other.Epoch < Epoch && Lineage.Excludes(other);

    /// <summary>Finds an OSD.</summary>
    /// <param name="id">Its number.</param>
    /// <returns>Its record, or null if the map has no such OSD.</returns>
    public OsdInfo? FindOsd(OsdId id) => (uint)id.Value < (uint)_osds.Length ? _osds[id.Value] : null;

    /// <summary>Whether an OSD is in the map and up.</summary>
    /// <param name="id">Its number.</param>
    /// <returns>True if up.</returns>
    public bool IsUp(OsdId id) => FindOsd(id) is { IsUp: true };

    /// <summary>The mark of an OSD's present disk; null if it has none.</summary>
    public SickMark? SickMarkOf(OsdId id) =>
        SickMarks.TryGetValue(id, out SickMark? mark) && mark.Uuid == FindOsd(id)?.Uuid ? mark : null;

    /// <summary>Whether other OSDs should lead and serve reads in place of this one.</summary>
    public bool IsSick(OsdId id) => SickMarkOf(id)?.State == SickState.Sick;

    /// <summary>Whether a pool does without a sick OSD, which other pools may still use. Such an OSD is in neither the
    /// up set nor the acting set of the pool's PGs. It keeps its copies, and answers questions about them.</summary>
    public bool IsLeftOut(OsdId id, long pool) => SickMarks.Count > 0 && PoolsWithout(id).Contains(pool);

    /// <summary>The ids of the pools of which an OSD <see cref="IsLeftOut"/>.</summary>
    public IReadOnlyList<long> PoolsWithout(OsdId id) =>
        Level >= FormatLevel.LeftPools && SickMarkOf(id) is { State: SickState.Sick } mark ? mark.LeftPools : [];

    /// <summary>Whether a PG may serve with these members: <see cref="PoolInfo.MinSizeToRead"/> of them, and one at
    /// each site that is required.</summary>
    public bool AreEnough(PoolInfo pool, OsdId[] members) =>
        members.Length >= pool.MinSizeToRead && Stretch?.FindLacking(members) is null;

    /// <summary>Finds a pool by id.</summary>
    /// <param name="id">The id.</param>
    /// <returns>The pool, or null.</returns>
    public PoolInfo? FindPool(long id) => _pools.GetValueOrDefault(id);

    /// <summary>Finds a pool by name; never a hidden one that stores a tier, nor one in the trash.</summary>
    /// <param name="name">The name.</param>
    /// <returns>The pool, or null.</returns>
    public PoolInfo? FindPool(string name)
    {
        foreach (PoolInfo pool in _pools.Values)
        {
            if (pool is { TierOf: 0, Trash: null } && string.Equals(pool.Name, name, StringComparison.Ordinal))
            {
                return pool;
            }
        }

        return null;
    }

    /// <summary>The pools whose PGs store a pool's objects, fastest first: the pool itself, unless it has
    /// tiers.</summary>
    /// <param name="pool">A pool of this map: an owner, or one of its tiers.</param>
    public IReadOnlyList<PoolInfo> TiersOf(PoolInfo pool) =>
        pool.Tiering is { } tiering ? [.. tiering.Tiers.Select(tier => _pools[tier.Pool])] : [pool];

    /// <summary>Whether a pool, or any of its tiers, is erasure-coded. The limits of codes then hold in all
    /// tiers.</summary>
    /// <param name="pool">A pool of this map: an owner, or one of its tiers.</param>
    public bool HasCodedTier(PoolInfo pool) =>
        pool.Layout is not null || (pool.Tiering is not null && TiersOf(pool).Any(tier => tier.Layout is not null));

    /// <summary>The same map for programs that know nothing of tiers, and list a pool PG by PG: a pool without PGs of
    /// its own shows those of its directory. Not for placing objects.</summary>
    public ClusterMap WithPgCountsOfDirectories() =>
        _pools.Values.All(pool => pool.PgCount > 0)
            ? this
            : new ClusterMap(
                this,
                _osds,
                _pools.ToDictionary(
                    one => one.Key,
                    one =>
                        one.Value.PgCount > 0 ? one.Value : one.Value with { PgCount = DirectoryOf(one.Value).PgCount }
                ),
                Crush
            );

    /// <summary>The pool whose PGs have the names of all of a pool's objects.</summary>
    /// <param name="pool">A pool of this map: an owner, or one of its tiers.</param>
    public PoolInfo DirectoryOf(PoolInfo pool) => pool.DirectoryId == pool.Id ? pool : _pools[pool.DirectoryId];

    /// <summary>The pool that users know: the one given, or the one of which it is a tier.</summary>
    /// <param name="pool">A pool of this map.</param>
    public PoolInfo OwnerOf(PoolInfo pool) => pool.TierOf == 0 ? pool : _pools[pool.TierOf];

    /// <summary>The PG that holds objects with a hash.</summary>
    /// <param name="pool">The pool.</param>
    /// <param name="hash">The object's hash.</param>
    /// <returns>The PG.</returns>
    public static PgId GroupOf(PoolInfo pool, uint hash) =>
        new(pool.Id, CrushHash.StableMod(hash, (uint)pool.PgCount, pool.PgMask));

    /// <summary>Computes where a PG lives; remembered, so asking again is cheap. Thread-safe.</summary>
    /// <param name="group">The PG; its pool must exist and its seed be below the pool's pg_num.</param>
    /// <returns>Its up and acting sets.</returns>
    public PgMapping Locate(PgId group)
    {
        PoolMappings known = _mappings[group.Pool] ?? Remember(group.Pool);
        return known.Groups[group.Seed] ??= Placement.Compute(this, _pools[group.Pool], known.Placement, group);
    }

    /// <summary>The OSDs that a PG would have if all were up, without regard to <see cref="UpmapPrimaries"/>.</summary>
    /// <param name="group">The PG; the map must contain it.</param>
    public OsdId[] AssignedTo(PgId group)
    {
        PoolPlacement placement = (_mappings[group.Pool] ?? Remember(group.Pool)).Placement;
        Span<int> raw = Placement.Assign(this, _pools[group.Pool], placement, group, new int[Placement.MostCopies]);
        return [.. raw.ToArray().Where(osd => osd != CrushMap.ItemNone).Select(osd => new OsdId(osd))];
    }

    private PoolMappings Remember(long pool)
    {
        ref PoolMappings? slot = ref System.Runtime.InteropServices.CollectionsMarshal.GetValueRefOrNullRef(
            _mappings,
            pool
        );
        return Interlocked.CompareExchange(
            ref slot,
            new PoolMappings(PoolPlacement.Unknown(_pools[pool]), new PgMapping?[_pools[pool].PgCount]),
            null
        ) ?? slot!;
    }

    /// <summary>Takes over what the map before this one had worked out and this one does not change.</summary>
    private ClusterMap Inherit(ClusterMap before, ClusterMapIncrement increment)
    {
        _tenants = increment.Configuration.Keys.Any(VolumeTenants.IsRead) ? null : before._tenants;
        _wishes = _tenants is null || increment.Configuration.Keys.Any(TierWishes.IsKey) ? null : before._wishes;
        _sickMarks = increment.Configuration.Keys.Any(SickMark.IsKey) ? null : before._sickMarks;
        if (increment.Crush is not null)
        {
            return this;
        }

        _stretch = increment.Configuration.Count == 0 ? before._stretch : null;

        // An OSD that weighs more may draw PGs from anywhere; one that weighs less only loses its own.
        var changed = new HashSet<int>();
        var lighter = new HashSet<int>();
        foreach (
            int id in increment.Osds.Select(osd => osd.Id.Value).Concat(increment.RemovedOsds.Select(osd => osd.Value))
        )
        {
            OsdInfo? then = before.FindOsd(new OsdId(id)),
                now = FindOsd(new OsdId(id));
            uint weight = now?.Weight ?? 0,
                was = then?.Weight ?? 0;
            if (weight > was)
            {
                return this;
            }

            if (weight < was)
            {
                lighter.Add(id);
            }

            if (then?.IsUp != now?.IsUp || weight != was)
            {
                changed.Add(id);
            }
        }

        if (increment.Configuration.Keys.Any(SickMark.IsKey) || increment.Osds.Count > 0)
        {
            changed.UnionWith(
                from osd in SickMarks.Keys.Concat(before.SickMarks.Keys)
                where !PoolsWithout(osd).SequenceEqual(before.PoolsWithout(osd))
                select osd.Value
            );
        }

        bool isAlike =
            changed.Count + increment.PgTemp.Count + increment.UpmapItems.Count + increment.UpmapPrimaries.Count == 0;
        foreach ((long id, PoolMappings? known) in before._mappings)
        {
            if (known is null || !_pools.TryGetValue(id, out PoolInfo? pool) || !known.Placement.Fits(pool))
            {
                continue;
            }

            if (isAlike)
            {
                _mappings[id] = known; // both maps go on filling it
                continue;
            }

            PoolPlacement placement = lighter.Count == 0 ? known.Placement : known.Placement.WithLess(lighter);
            var groups = (PgMapping?[])known.Groups.Clone();
            for (int seed = 0; changed.Count > 0 && seed < groups.Length; seed++)
            {
                if (groups[seed] is not null && !known.Placement.IsApart(seed, changed))
                {
                    groups[seed] = null;
                }
            }

            _mappings[id] = new PoolMappings(placement, groups);
        }

        if (isAlike)
        {
            return this;
        }

        // Exceptions may name any OSD; there are few of them.
        foreach (
            PgId group in before
                .PgTemp.Keys.Concat(PgTemp.Keys)
                .Concat(before.UpmapItems.Keys)
                .Concat(UpmapItems.Keys)
                .Concat(increment.UpmapPrimaries.Keys)
        )
        {
            if (
                _mappings.TryGetValue(group.Pool, out PoolMappings? known)
                && known is not null
                && group.Seed < (uint)known.Groups.Length
            )
            {
                known.Groups[group.Seed] = null;
            }
        }

        return this;
    }

    private sealed record PoolMappings(PoolPlacement Placement, PgMapping?[] Groups);

    /// <summary>Whether a PG exists: its pool does, and the seed is in range.</summary>
    /// <param name="group">The PG.</param>
    /// <returns>True if it exists.</returns>
    public bool Contains(PgId group) =>
        _pools.TryGetValue(group.Pool, out PoolInfo? pool) && group.Seed < (uint)pool.PgCount;

    /// <summary>OSD reweights by number, as CRUSH takes them.</summary>
    /// <returns>16.16 fixed point; 0 for OSDs that are out or do not exist.</returns>
    public ReadOnlySpan<uint> GetWeights()
    {
        if (_weights is null)
        {
            var weights = new uint[_osds.Length];
            for (int i = 0; i < weights.Length; i++)
            {
                weights[i] = _osds[i]?.Weight ?? 0;
            }

            _weights = weights;
        }

        return _weights;
    }

    /// <summary>Applies a change.</summary>
    /// <param name="increment">The change from this epoch to the next.</param>
    /// <returns>The next map.</returns>
    /// <exception cref="ArgumentException">The increment does not follow this epoch.</exception>
    public ClusterMap Apply(ClusterMapIncrement increment)
    {
        if (_whole is not null)
        {
            return _whole.Apply(increment);
        }

        if (increment.Epoch != Epoch.Next)
        {
            throw new ArgumentException($"increment {increment.Epoch} does not follow map {Epoch}", nameof(increment));
        }

        OsdInfo?[] osds = _osds;
        if (increment.Osds.Count > 0 || increment.RemovedOsds.Count > 0)
        {
            int max = Math.Max(osds.Length, increment.Osds.Select(osd => osd.Id.Value + 1).DefaultIfEmpty(0).Max());
            Array.Resize(ref osds, max);
            osds = ReferenceEquals(osds, _osds) ? (OsdInfo?[])osds.Clone() : osds;
            increment.Osds.ForEach(osd => osds[osd.Id.Value] = osd);
            increment.RemovedOsds.ForEach(osd => osds[osd.Value] = null);
        }

        Dictionary<long, PoolInfo> pools = _pools;
        if (increment.Pools.Count > 0 || increment.RemovedPools.Count > 0)
        {
            pools = new Dictionary<long, PoolInfo>(pools);
            foreach (PoolInfo pool in increment.Pools)
            {
                pools[pool.Id] = increment.Snapshots.TryGetValue(pool.Id, out SnapshotChange? change)
                    ? change.ApplyTo(pool, _pools.GetValueOrDefault(pool.Id))
                    : pool;
            }

            increment.RemovedPools.ForEach(pool => pools.Remove(pool));
            PoolTiering.Share(pools);
        }

        ImmutableDictionary<PgId, OsdId[]> temp = PgTemp
            .SetItems(increment.PgTemp.Where(entry => entry.Value.Length > 0))
            .RemoveRange(increment.PgTemp.Where(entry => entry.Value.Length == 0).Select(entry => entry.Key));
        ImmutableDictionary<PgId, (OsdId From, OsdId To)[]> upmap = UpmapItems
            .SetItems(increment.UpmapItems.Where(entry => entry.Value.Length > 0))
            .RemoveRange(increment.UpmapItems.Where(entry => entry.Value.Length == 0).Select(entry => entry.Key));
        ImmutableDictionary<PgId, OsdId> primaries = UpmapPrimaries
            .SetItems(increment.UpmapPrimaries.Where(entry => entry.Value.IsSome))
            .RemoveRange(increment.UpmapPrimaries.Where(entry => !entry.Value.IsSome).Select(entry => entry.Key));
        if (increment.RemovedPools.Count > 0 || increment.Pools.Exists(pool => pool.PgCount == 0))
        {
            bool IsGone(PgId group) => pools.GetValueOrDefault(group.Pool) is not { PgCount: > 0 };
            temp = temp.RemoveRange(temp.Keys.Where(IsGone));
            upmap = upmap.RemoveRange(upmap.Keys.Where(IsGone));
            primaries = primaries.RemoveRange(primaries.Keys.Where(IsGone));
        }

        ClusterMap next = new(this, osds, pools, increment.Crush is null ? Crush : CrushMap.Decode(increment.Crush))
        {
            Epoch = increment.Epoch,
            Level = Math.Max(Level, increment.Level),
            ModifiedUnixMilliseconds = increment.ModifiedUnixMilliseconds,
            Flags = increment.Flags ?? Flags,
            Monitors = increment.Monitors is null ? Monitors : [.. increment.Monitors.OrderBy(monitor => monitor.Id)],
            PgTemp = temp,
            UpmapItems = upmap,
            UpmapPrimaries = primaries,
            Blocklist = Blocklist.SetItems(increment.Blocklisted).RemoveRange(increment.Unblocklisted),
            EndedFences = EndedFences.After(
                Level >= FormatLevel.EndedFences ? increment.Unblocklisted.Count(Blocklist.ContainsKey) : 0,
                increment.Epoch
            ),
            Configuration = Configuration
                .SetItems(
                    increment
                        .Configuration.Where(entry => entry.Value is not null)
                        .Select(entry => KeyValuePair.Create(entry.Key, entry.Value!))
                )
                .RemoveRange(increment.Configuration.Where(entry => entry.Value is null).Select(entry => entry.Key)),
            Security = Security.Apply(increment.Security),
            Lineage = Lineage.After(increment),
            LastPoolId = increment.Pools.Select(pool => pool.Id).Append(LastPoolId).Max(),
        };
        return next.Inherit(this, increment);
    }

    /// <summary>Packs the whole map. Equal maps give equal bytes.</summary>
    /// <returns>The packed map.</returns>
    public byte[] Encode() => Encode(Level);

    /// <summary>Packs the whole map for a reader who may know less than the cluster's daemons.</summary>
    /// <param name="known">The newest level that it knows.</param>
    /// <returns>The packed map.</returns>
    public byte[] Encode(byte known)
    {
        if (_whole is not null)
        {
            return _whole.Encode(known);
        }

        byte form = Math.Min(known, Math.Min(Level, FormatLevel.Newest));
        var writer = new WireWriter(4096);
        MapCodec.WriteForm(writer, form);
        if (form >= FormatLevel.GrowingMap)
        {
            writer.WriteByte(Level);
        }

        Fsid.TryWriteBytes(writer.Reserve(16));
        writer.WriteUInt32(Epoch.Value);
        writer.WriteInt64(CreatedUnixMilliseconds);
        writer.WriteInt64(ModifiedUnixMilliseconds);
        writer.WriteInt32((int)Flags);
        writer.WriteInt64(LastPoolId);
        writer.WriteBytes(Crush.Encode());
        writer.WriteInt32(Monitors.Count);
        foreach (MonitorInfo monitor in Monitors)
        {
            monitor.Encode(writer, form);
        }

        writer.WriteInt32(_osds.Count(osd => osd is not null));
        foreach (OsdInfo osd in Osds)
        {
            osd.Encode(writer, form);
        }

        writer.WriteInt32(_pools.Count);
        foreach (PoolInfo pool in Pools)
        {
            pool.Encode(writer, form);
        }

        MapCodec.WritePgTemp(writer, form < FormatLevel.LeftPools ? Placement.SpellOut(this) : PgTemp);
        MapCodec.WriteUpmap(writer, UpmapItems);
        writer.WriteInt32(Blocklist.Count);
        foreach ((ulong client, Fence fence) in Blocklist.OrderBy(entry => entry.Key))
        {
            writer.WriteUInt64(client);
            writer.WriteInt64(fence.Pack());
        }

        writer.WriteInt32(Configuration.Count);
        foreach ((string name, string value) in Configuration)
        {
            writer.WriteString(name);
            writer.WriteString(value);
        }

        if (form >= FormatLevel.Identities)
        {
            writer.WriteBytes(Security.ChangesSince(ClusterSecurity.None));
        }

        if (form >= FormatLevel.SickDisks)
        {
            Lineage.Encode(writer);
        }

        if (form >= FormatLevel.EndedFences)
        {
            writer.WriteUInt32(EndedFences.Last.Value);
            writer.WriteUInt32(EndedFences.Count);
        }

        if (form >= FormatLevel.UpmapPrimaries)
        {
            MapCodec.WritePrimaries(writer, UpmapPrimaries);
        }

        return writer.ToArray();
    }

    /// <summary>Reads a packed map.</summary>
    /// <param name="data">What <see cref="Encode()"/> made.</param>
    /// <returns>The map.</returns>
    /// <exception cref="MalformedDataException">The bytes are no map.</exception>
    [SuppressMessage("Style", "IDE0017", Justification = "Fields are read in the order they were written.")]
    public static ClusterMap Decode(ReadOnlySpan<byte> data)
    {
        var reader = new WireReader(data);
        byte form = MapCodec.ReadForm(ref reader, "cluster map");
        byte level = form >= FormatLevel.GrowingMap ? reader.ReadByte() : FormatLevel.First;
        var fsid = new Guid(reader.ReadRaw(16));
        var epoch = new Epoch(reader.ReadUInt32());
        long created = reader.ReadInt64();
        long modified = reader.ReadInt64();
        ClusterFlags flags = MapCodec.ReadFlags(ref reader);
        long lastPool = reader.ReadInt64();
        CrushMap crush = CrushMap.Decode(reader.ReadBytes());
        MonitorInfo[] monitors = MapCodec.ReadMonitors(ref reader, form);
        var osdList = new List<OsdInfo>();
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            osdList.Add(OsdInfo.Decode(ref reader, form));
        }

        var osds = new OsdInfo?[osdList.Select(osd => osd.Id.Value + 1).DefaultIfEmpty(0).Max()];
        osdList.ForEach(osd => osds[osd.Id.Value] = osd);
        var pools = new Dictionary<long, PoolInfo>();
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            PoolInfo pool = PoolInfo.Decode(ref reader, form);
            pools[pool.Id] = pool;
        }

        var temp = new Dictionary<PgId, OsdId[]>();
        MapCodec.ReadPgTemp(ref reader, temp);
        var upmap = new Dictionary<PgId, (OsdId From, OsdId To)[]>();
        MapCodec.ReadUpmap(ref reader, upmap);
        var blocklist = ImmutableDictionary.CreateBuilder<ulong, Fence>();
        for (int i = reader.ReadCount(16); i > 0; i--)
        {
            blocklist[reader.ReadUInt64()] = Fence.Unpack(reader.ReadInt64());
        }

        var configuration = ImmutableSortedDictionary.CreateBuilder<string, string>(StringComparer.Ordinal);
        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            string name = reader.ReadString();
            configuration[name] = reader.ReadString();
        }

        ClusterSecurity security = ClusterSecurity.None.Apply(form >= FormatLevel.Identities ? reader.ReadBytes() : []);
        MapLineage lineage = form >= FormatLevel.SickDisks ? MapLineage.Decode(ref reader) : MapLineage.None;
        EndedFences ended =
            form >= FormatLevel.EndedFences ? new(new Epoch(reader.ReadUInt32()), reader.ReadUInt32()) : default;
        var primaries = new Dictionary<PgId, OsdId>();
        if (form >= FormatLevel.UpmapPrimaries)
        {
            MapCodec.ReadPrimaries(ref reader, primaries);
        }

        MapCodec.ExpectEnd(in reader, form);

        return new ClusterMap(null, osds, pools, crush)
        {
            Level = level,
            Fsid = fsid,
            Epoch = epoch,
            CreatedUnixMilliseconds = created,
            ModifiedUnixMilliseconds = modified,
            Flags = flags,
            LastPoolId = lastPool,
            Security = security,
            Lineage = lineage,
            Monitors = monitors,
            PgTemp = temp.ToImmutableDictionary(),
            UpmapItems = upmap.ToImmutableDictionary(),
            UpmapPrimaries = primaries.ToImmutableDictionary(),
            Blocklist = blocklist.ToImmutable(),
            EndedFences = ended,
            Configuration = configuration.ToImmutable(),
        };
    }
}
