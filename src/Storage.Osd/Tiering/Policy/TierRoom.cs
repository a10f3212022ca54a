using Storage.Cluster;

namespace Storage.Osd;

/// <summary>How full the disks of a PG are, against the marks of <see cref="TierFill"/>. It goes by the disks and not
/// by the pool, so pools that share the disks share the headroom. A tier that shares them with a slower one has a
/// budget too.</summary>
internal sealed class TierRoom(OsdState state, DiskSpace space, TierBudgets budgets)
{
    // Other OSDs tell of their disks once a second, and other primaries move objects meanwhile too. Without counting
    // the last moves twice, all of them together would go far beyond a mark of a small disk.
    private const double HalfLifeSeconds = 0.5;
    private const int Caution = 2;

    private double _arriving;
    private double _leaving;

    public TierFill Marks => new(state.Options.NearFullRatio);

    /// <summary>The used share of a PG's fullest disk, if an object were added.</summary>
    public double FillWith(GroupState group, long bytes) => FillOf(group, bytes + (long)_arriving);

    /// <summary>Whether objects have to leave a PG's tier.</summary>
    public bool IsPressed(GroupState group) => AreDisksPressed(group) || IsOverBudget(group);

    /// <summary>Whether this OSD leads more data of a PG's tier than its budget allows.</summary>
    public bool IsOverBudget(GroupState group) => budgets.UseOf(group.Pool.Id, -_leaving * Caution) > 1;

    /// <summary>Whether objects have to leave one of a PG's disks.</summary>
    public bool AreDisksPressed(GroupState group) => FillOf(group, -(long)(_leaving * Caution)) > Marks.Target;

    /// <summary>The use of the budget of a PG's tier, if an object were added. It is scaled like the fill of a disk:
    /// the whole budget is <see cref="TierFill.Target"/>.</summary>
    public double BudgetFillWith(GroupState group, long bytes) =>
        budgets.UseOf(group.Pool.Id, bytes + _arriving) * Marks.Target;

    /// <summary>Whether a PG's disks have no headroom left for new objects.</summary>
    public bool LacksHeadroom(GroupState group) => FillOf(group, 0) > Marks.Ceiling;

    /// <summary>The coldest objects of which the other members of a PG have told.</summary>
    public ColdestObjects ColdestOfOthers(GroupState group) =>
        new(group.Acting.Min(osd => space.ColdestOf(osd).Any), group.Acting.Min(osd => space.ColdestOf(osd).Pressed));

    /// <summary>Tells the other OSDs with the next heartbeats.</summary>
    public void Tell(ColdestObjects own) => space.OwnColdest = own;

    /// <summary>An object begins to arrive.</summary>
    public void OnArriving(long bytes) => _arriving += bytes;

    /// <summary>An object begins to leave.</summary>
    public void OnLeaving(long bytes) => _leaving += bytes;

    public void Tick(TimeSpan elapsed)
    {
        double decay = double.Exp2(-elapsed.TotalSeconds / HalfLifeSeconds);
        (_arriving, _leaving) = (_arriving * decay, _leaving * decay);
        budgets.Refresh();
    }

    private double FillOf(GroupState group, long added)
    {
        double fullest = 0;
        foreach (OsdId osd in group.Acting)
        {
            fullest = Math.Max(fullest, space.FillOf(osd, added / group.DataShards));
        }

        return fullest;
    }
}
