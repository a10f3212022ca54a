using Storage.Cluster;

namespace Storage.Osd;

/// <summary>The PGs of tiered pools whose primary this OSD is.</summary>
internal sealed class LedGroups(OsdState state, HostedGroups groups, PendingSplits splits, HeatClock clock)
{
    private readonly Dictionary<PgId, LedGroup> _groups = [];

    /// <summary>As of the last <see cref="Refresh"/>.</summary>
    public List<LedGroup> All { get; } = [];

    /// <summary>Finds a PG in its present interval; null if this OSD does not lead it, or its pool has no
    /// tiers.</summary>
    public LedGroup? Find(PgId id)
    {
        if (_groups.TryGetValue(id, out LedGroup? known) && known.IsCurrent)
        {
            return known;
        }

        if (groups.Find(id) is not { IsPrimary: true, State: { IsRemoved: false, Pool.Tiering: not null } } group)
        {
            return null;
        }

        return _groups[id] = new LedGroup(group, splits, known?.Since ?? clock.Now);
    }

    /// <summary>Finds the PG of an object in one tier.</summary>
    public LedGroup? Find(PoolInfo pool, uint hash) => pool.PgCount > 0 ? Find(ClusterMap.GroupOf(pool, hash)) : null;

    public void Refresh()
    {
        All.Clear();
        foreach (PlacementGroup group in groups.All)
        {
            if (state.IsUp && group.State.Pool.Tiering is not null && Find(group.Id) is { } led)
            {
                All.Add(led);
            }
        }

        if (_groups.Count > All.Count)
        {
            _groups.Clear();
            All.ForEach(led => _groups.Add(led.State.Id, led));
        }
    }
}
