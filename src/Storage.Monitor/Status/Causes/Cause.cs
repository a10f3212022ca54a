using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>One thing that is wrong, with all the health checks that it raises.</summary>
/// <param name="id">Names it while it lasts, as in <c>host/host3</c>, <c>osd.1</c> or a check's code.</param>
/// <param name="what">A sentence without a capital letter and a full stop.</param>
/// <param name="nextStep">What to do, in the same form.</param>
public sealed class Cause(string id, string what, string nextStep)
{
    /// <summary>Names it while it lasts.</summary>
    public string Id => id;

    /// <summary>What is wrong.</summary>
    public string What => what;

    /// <summary>What to do.</summary>
    public string NextStep { get; internal set; } = nextStep;

    /// <summary>Since when, in milliseconds since 1970 UTC; 0 if that is not known.</summary>
    public long Since { get; init; }

    /// <summary>The daemons that it is about, as in <c>osd.1</c> and <c>mon.a</c>.</summary>
    public IReadOnlyList<string> Daemons { get; init; } = [];

    /// <summary>Of a cause that is one check: the first of the disks, pools, jobs or volumes that it names.</summary>
    public IReadOnlyList<string> Things { get; init; } = [];

    /// <summary>What it does to the pool that it harms most.</summary>
    public DataState Harm => Pools.Values.DefaultIfEmpty().Max();

    /// <summary>The worst level of its checks.</summary>
    public HealthLevel Level => Checks.Max(check => check.Level);

    /// <summary>The checks that show the cause itself, and then those that follow from it.</summary>
    public IEnumerable<HealthFinding> Checks => Own.Union(Consequences);

    /// <summary>Whether an operator has muted it as a whole, and it is no worse than it was then.</summary>
    public bool HasMute => MuteEnd is not null;

    /// <summary>When that mute ends, in Unix milliseconds; 0 for never, and null without one.</summary>
    public long? MuteEnd { get; internal set; }

    /// <summary>Whether it has a mute; or the checks that show it are muted, and clients do not suffer.</summary>
    public bool IsMuted => HasMute || (Own.TrueForAll(check => check.IsMuted) && Harm < DataState.Damaged);

    /// <summary>Whether it is an error, or harms clients.</summary>
    public bool IsCritical => Level == HealthLevel.Error || Harm >= DataState.Damaged;

    /// <summary>Whether it is about a host or a site, whose daemons are missed one after the other.</summary>
    internal bool IsWholePlace =>
        Id.StartsWith("host/", StringComparison.Ordinal)
        || Id.StartsWith("site/", StringComparison.Ordinal)
        || Id.StartsWith(Maintenance.MaintenanceHealth.CausePrefix, StringComparison.Ordinal);

    /// <summary>Who suffers; empty if nobody does.</summary>
    public string Effect { get; internal set; } = "";

    /// <summary>The OSDs whose PGs it harms.</summary>
    internal IReadOnlyList<OsdId> Osds { get; init; } = [];

    /// <summary>Of a disk that spoils data: the cause of the inconsistent PGs, if some of them have a copy on it.
    /// </summary>
    internal Cause? SuspectedOf { get; set; }

    internal List<HealthFinding> Own { get; init; } = [];

    internal List<HealthFinding> Consequences { get; } = [];

    /// <summary>What it does to each pool, by the pool's id.</summary>
    internal SortedDictionary<long, DataState> Pools { get; } = [];

    internal void Harms(long pool, DataState state) => Pools[pool] = state.Or(Pools.GetValueOrDefault(pool));

    /// <summary>Marks its checks as muted, except those of some codes.</summary>
    internal void MuteChecksExcept(HashSet<string> codes)
    {
        foreach (List<HealthFinding> checks in (List<HealthFinding>[])[Own, Consequences])
        {
            for (int i = 0; i < checks.Count; i++)
            {
                checks[i] = codes.Contains(checks[i].Code) ? checks[i] : checks[i] with { IsMuted = true };
            }
        }
    }

    /// <summary>Puts a check below this cause, if it is raised.</summary>
    internal void Explains(HealthFinding? check)
    {
        if (check is not null && !Consequences.Contains(check))
        {
            Consequences.Add(check);
        }
    }
}
