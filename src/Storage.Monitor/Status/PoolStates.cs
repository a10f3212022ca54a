using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>Judges how PGs and pools are for their clients at one moment.</summary>
internal sealed class PoolStates
{
    private readonly ClusterMap _map;
    private readonly PgView[] _views;
    private readonly HashSet<OsdId> _silent;
    private readonly Dictionary<long, bool> _hasWayOut = [];
    private readonly Dictionary<long, DataState> _pools = [];
    private readonly HashSet<long> _damaged = [];

    public PoolStates(ClusterMap map, ClusterStatistics statistics, PgView[] views, double fullRatio)
    {
        (_map, _views) = (map, views);
        FullOsds = statistics.FindFull(map, fullRatio);
        _silent =
        [
            .. statistics
                .Sick.All.Where(sick => sick is { IsAcute: true, Cause: SickCause.HungDisk or SickCause.BlockedLink })
                .Select(sick => sick.Osd),
        ];
        Groups = Array.ConvertAll(views, view => (view, Judge(view)));
        foreach ((PgView view, DataState state) in Groups)
        {
            long owner = OwnerOf(view);
            _pools[owner] = state.Or(_pools.GetValueOrDefault(owner));
            if (
                view.Report
                is { LostObjects: > 0 }
                    or { UnfoundObjects: > 0 }
                    or { LostLog.IsOpen: true }
                    or { OutdatedObjects: > 0 }
            )
            {
                _damaged.Add(owner);
            }
        }

        Dictionary<long, PoolUsage> usage = PoolUsage.ByOwner(map, views);
        AtQuota = [.. map.Pools.Where(pool => usage.GetValueOrDefault(pool.Id).IsAtQuota(pool, 1))];
        foreach (PoolInfo pool in AtQuota)
        {
            _pools[pool.OwnerId] = DataState.Full.Or(_pools.GetValueOrDefault(pool.OwnerId));
        }
    }

    /// <summary>See <see cref="ClusterStatistics.FindFull"/>.</summary>
    public OsdId[] FullOsds { get; }

    /// <summary>Whether the flag <c>pause</c> holds up all requests. PGs report nothing of that.</summary>
    public bool IsPaused => _map.Flags.HasFlag(ClusterFlags.Pause);

    /// <summary>The pools that have reached their quota.</summary>
    public PoolInfo[] AtQuota { get; }

    /// <summary>Every PG, with how it serves. Damage and quotas do not count here.</summary>
    public (PgView View, DataState State)[] Groups { get; }

    /// <summary>Whether a pool has objects that lack acknowledged writes, and none that cannot be read.</summary>
    public bool IsOnlyOutdated(long pool) =>
        _damaged.Contains(pool)
        && !Groups.Any(group =>
            OwnerOf(group.View) == pool
            && group.View.Report is { LostObjects: > 0 } or { UnfoundObjects: > 0 } or { LostLog.IsOpen: true }
        );

    /// <summary>The pools that have bytes which cannot be read.</summary>
    public IReadOnlySet<long> Damaged => _damaged;

    /// <summary>The pool that users know a PG by.</summary>
    public long OwnerOf(PgView view) => _map.FindPool(view.Group.Pool)!.OwnerId;

    /// <summary>How a pool with all its tiers serves. Damage does not count, as it hits only some of its data.
    /// </summary>
    public DataState ServiceOf(long pool) => IsPaused ? DataState.Unavailable : _pools.GetValueOrDefault(pool);

    /// <summary>How a pool with all its tiers is.</summary>
    public DataState Of(long pool) => ServiceOf(pool).Or(_damaged.Contains(pool) ? DataState.Damaged : default);

    private DataState Judge(PgView view)
    {
        PoolInfo store = _map.FindPool(view.Group.Pool)!;
        OsdId[] acting = view.Mapping.Acting;
        if (view.State == "unknown")
        {
            // Without a primary no report will ever come.
            return acting.Length == 0 ? DataState.Unavailable : DataState.Unknown;
        }

        if (view.PeersBriefly)
        {
            return DataState.Unknown;
        }

        if (view.Is("stale") || !view.Is("active"))
        {
            return view.Is("readonly") && !view.Is("stale") ? DataState.ReadOnly : DataState.Unavailable;
        }

        // Every member confirms each write, also one that hangs and that its PG cannot spare.
        return acting.Any(_silent.Contains) ? DataState.ReadOnly
            : acting.Any(FullOsds.Contains) && !HasWayOut(store) ? DataState.Full
            : view.Is("degraded") || view.Is("undersized") || view.Is("inconsistent") ? DataState.Degraded
            : DataState.Healthy;
    }

    private bool HasWayOut(PoolInfo store) =>
        _hasWayOut.TryGetValue(store.Id, out bool known)
            ? known
            : _hasWayOut[store.Id] = Tiers.TierHealth.HasWayOut(store, _views, FullOsds);
}
