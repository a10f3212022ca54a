using Storage.Cluster;
using Storage.Monitor.Status;

namespace Storage.Monitor.Core;

/// <summary>Follows the pools of an OSD that the monitors keep down although it runs. Every PG of those pools counts:
/// the map alone does not tell which OSDs an inactive PG waits for.</summary>
internal sealed class AsideWatch
{
    // Longer than the peering after an OSD has stepped aside, and than a new leader waits for its first reports.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(8);

    private HashSet<long>? _pools; // null if this leader has not seen the OSD up: then all pools count
    private Dictionary<long, TimeSpan> _troubledSince = []; // by pool
    private HashSet<long> _needing = [];

    /// <summary>True while a PG does not serve all its objects.</summary>
    public bool IsTroubled => _troubledSince.Count > 0;

    /// <summary>True if a PG may need the OSD.</summary>
    public bool IsNeeded => _needing.Count > 0;

    /// <summary>True if the OSD can come up without getting a PG.</summary>
    public bool IsEmptied { get; private set; }

    /// <summary>True while a PG of a pool does not serve all its objects.</summary>
    public bool IsTroubledIn(long pool) => _troubledSince.ContainsKey(pool);

    /// <summary>True if a PG of a pool may need the OSD.</summary>
    public bool IsNeededIn(long pool) => _needing.Contains(pool);

    /// <summary>Judges anew.</summary>
    /// <param name="map">The newest map.</param>
    /// <param name="all">Every PG.</param>
    /// <param name="osd">The OSD.</param>
    /// <param name="leastMembers">With fewer members than this, a PG of a pool needs the OSD at once.</param>
    /// <param name="now">Time on the loop.</param>
    public void Judge(ClusterMap map, PgView[] all, OsdInfo osd, Func<PoolInfo, int> leastMembers, TimeSpan now)
    {
        if (osd.IsUp)
        {
            _pools ??= [];
            _pools.UnionWith(
                from view in all
                where
                    view.Mapping.Acting.Contains(osd.Id)
                    || (
                        map.IsLeftOut(osd.Id, view.Group.Pool)
                        && (!osd.IsIn || map.AssignedTo(view.Group).Contains(osd.Id))
                    )
                select view.Group.Pool
            );
        }

        PgView[] views = [.. all.Where(view => _pools?.Contains(view.Group.Pool) ?? true)];
        HashSet<long> lacking =
        [
            .. from view in views
            where view.Mapping.Acting.Length < leastMembers(map.FindPool(view.Group.Pool)!)
            select view.Group.Pool,
        ];
        _troubledSince = views
            .Where(view => !view.Is("active") || view.Is("stale") || view.Report is { UnfoundObjects: > 0 })
            .Select(view => view.Group.Pool)
            .Union(lacking)
            .ToDictionary(pool => pool, pool => _troubledSince.GetValueOrDefault(pool, now));
        _needing =
        [
            .. lacking,
            .. _troubledSince.Where(pool => now - pool.Value >= s_patience).Select(pool => pool.Key),
        ];

        // One that the monitors have marked out would be marked in by its boot.
        IsEmptied = osd is { IsIn: false, AutoOut: false } && views.All(view => view.Is("clean"));
    }
}
