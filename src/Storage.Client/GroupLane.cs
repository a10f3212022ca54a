using Storage.Cluster;

namespace Storage.Client;

/// <summary>
/// The operations on one PG, which leave in the order of issue: while one of them must be sent (again), later ones wait
/// behind it. It outlives them until the next map, which spares the next one looking the PG up.
/// </summary>
internal sealed class GroupLane
{
    // A copy that has refused a read has no share of the lease yet, or others write to the PG.
    private static readonly TimeSpan s_afterRefusal = TimeSpan.FromMilliseconds(100);

    private PgMapping? _mapping;
    private OsdId _nearCopy;
    private TimeSpan _nearCopyFrom;
    private PgVersion _committed;
    private int _size;
    private int _minSize;
    private ulong _primaryInstance;
    private Epoch _primaryUpFrom;
    private NodeAddress _primaryAddress;
    private Epoch _fenceEnded;

    public PgId Group { get; set; }

    /// <summary>Pool's pg_num when the operations were given to PGs.</summary>
    public int PgCount { get; private set; }

    /// <summary>The PG's pool, by the newest map that has the PG.</summary>
    public PoolInfo Pool { get; private set; } = null!;

    /// <summary>Whether the PG has the shards to serve reads, and too few to take writes.</summary>
    public bool IsReadOnly => _mapping!.Acting.Length < _minSize && _mapping.Acting.Length >= Pool.MinSizeToRead;

    public OsdId Primary { get; private set; }

    /// <summary>Session with the primary; null if there is none.</summary>
    public OsdSession? Session { get; set; }

    /// <summary>Who holds the PG's shards; null in a pool of copies.</summary>
    public ShardHint? Shards { get; private set; }

    /// <summary>The newest write to the PG that was acknowledged to this client. Members hear only later that a write
    /// is committed, so a direct read tells them.</summary>
    public PgVersion Committed => Shards?.Committed ?? _committed;

    /// <summary>Operations in the lane.</summary>
    public int Operations { get; set; }

    /// <summary>Those of them that must be sent.</summary>
    public int Unsent { get; set; }

    /// <summary>Nothing is sent before this map is there: an OSD has it and refused by it.</summary>
    public Epoch WaitFor { get; set; }

    /// <summary>Nothing is sent until a short pause is over, or the map changes.</summary>
    public bool Held { get; set; }

    /// <summary>What the maps followed since the last <see cref="BeginUpdate"/> do to the operations.</summary>
    public LaneFate Fate { get; private set; }

    public void Reset(PgId group)
    {
        Group = group;
        _mapping = null;
        Session = null;
        Shards = null;
        (_nearCopy, _nearCopyFrom, _committed) = (OsdId.None, TimeSpan.Zero, PgVersion.Zero);
        Operations = 0;
        Unsent = 0;
        WaitFor = Epoch.None;
        Held = false;
        Fate = LaneFate.Same;
    }

    /// <summary>The member of a PG of copies that is nearer than the primary, or <see cref="OsdId.None"/>.</summary>
    public OsdId NearCopy(TimeSpan now) => now >= _nearCopyFrom ? _nearCopy : OsdId.None;

    /// <summary>A member has sent a direct read back.</summary>
    public void OnRefused(TimeSpan now, bool isStretched)
    {
        Shards?.OnRefused(now);
        _nearCopyFrom = isStretched ? now : now + s_afterRefusal; // the other site is too far away for a pause
    }

    public void OnAcknowledged(PgVersion write)
    {
        Shards?.OnAcknowledged(write);
        _committed = write > _committed ? write : _committed;
    }

    /// <summary>New maps come. Each of them has to be followed: one in which the primary was another one made it drop
    /// what waited, also if the last one looks like the first.</summary>
    /// <param name="skips">The maps in between are not known.</param>
    public void BeginUpdate(bool skips) => Fate = skips ? LaneFate.NewInterval : LaneFate.Same;

    /// <summary>Looks the PG up in the next map, and adds to <see cref="Fate"/> what that means for operations that
    /// were sent by the map before.</summary>
    public void Follow(ClusterMap map, ShardHints hints, NearOsds near)
    {
        if (map.FindPool(Group.Pool) is not { PgCount: > 0 } pool)
        {
            Fate = LaneFate.PoolGone;
            return;
        }

        // A pool that was gone in an earlier map of this update has been restored.
        if (Fate is LaneFate.Regroup or LaneFate.PoolGone || (_mapping is not null && pool.PgCount != PgCount))
        {
            Fate = LaneFate.Regroup;
            return;
        }

        PgMapping mapping = map.Locate(Group);
        OsdInfo? primary = map.FindOsd(mapping.Primary);
        bool same =
            _mapping is not null
            && mapping.Up.AsSpan().SequenceEqual(_mapping.Up)
            && mapping.Acting.AsSpan().SequenceEqual(_mapping.Acting)
            && pool.Size == _size
            && pool.MinSize == _minSize
            && pool.Tiering?.Changed == Pool.Tiering?.Changed
            && (primary?.Instance ?? 0) == _primaryInstance
            && (primary?.UpFrom ?? Epoch.None) == _primaryUpFrom
            && (primary?.Address ?? default) == _primaryAddress;
        _mapping = mapping;
        _size = pool.Size;
        _minSize = pool.MinSize;
        Pool = pool;
        _primaryInstance = primary?.Instance ?? 0;
        _primaryUpFrom = primary?.UpFrom ?? Epoch.None;
        _primaryAddress = primary?.Address ?? default;
        PgCount = pool.PgCount;
        Primary = mapping.Primary;
        Shards = pool.Layout is { } layout ? hints.For(Group, layout, mapping.Acting) : null;
        _nearCopy = Shards is null ? near.ChooseCopy(map, mapping.Acting) : OsdId.None;
        _committed = same ? _committed : PgVersion.Zero;
        Fate = same && map.EndedFences.Last == _fenceEnded ? Fate : LaneFate.NewInterval;
        _fenceEnded = map.EndedFences.Last;
    }
}

/// <summary>What a map change does to a PG's operations.</summary>
internal enum LaneFate
{
    /// <summary>Nothing.</summary>
    Same,

    /// <summary>They are sent again: the members, the primary's process or the pool's tiers changed, or a fence has
    /// ended, and OSDs drop what waited.</summary>
    NewInterval,

    /// <summary>pg_num changed, or the pool is back: their PGs are looked up anew.</summary>
    Regroup,

    /// <summary>They fail, unless the pool was only a tier.</summary>
    PoolGone,
}
