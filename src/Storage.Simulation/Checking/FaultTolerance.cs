using Storage.Cluster;
using Storage.ObjectStore.Device;
using Storage.Simulation.Clusters;
using Storage.Simulation.Faults;

namespace Storage.Simulation.Checking;

/// <summary>Knows from the injected faults, and not from the daemons' opinions, which disks are sick and whether the
/// cluster has to cope. It has to if it was clean, and since then only one OSD has had faults.</summary>
internal sealed class FaultTolerance(SimulatedCluster cluster)
{
    /// <summary>The time between two calls of <see cref="Update"/>.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);

    // A peer whose machine lost power is given up after 15 s only.
    private static readonly TimeSpan s_aftermath = TimeSpan.FromSeconds(17);

    // A report, the monitors' window of five seconds, and a proposal.
    private static readonly TimeSpan s_verdict = TimeSpan.FromSeconds(9);

    private readonly Dictionary<OsdId, (TimeSpan Total, TimeSpan Last)> _sickness = [];
    private TimeSpan _othersUntil;
    private int _life;

    /// <summary>Since when the cluster has had to cope with its present state; null if it need not.</summary>
    public TimeSpan? Since { get; private set; }

    /// <summary>The one OSD that has had faults since the cluster was clean; null if none has.</summary>
    public OsdNode? Victim { get; private set; }

    /// <summary>Whether a link has ever lost packets or frames, or has delayed messages as a loss does.</summary>
    public bool HasHadBadLinks { get; set; }

    /// <summary>Whether a kind of fault harms only the OSD that it has drawn, and destroys nothing.</summary>
    public static bool IsOfOneOsd(FaultKind kind) =>
        kind
            is FaultKind.CrashOsd
                or FaultKind.LongCrash
                or FaultKind.RestartOsd
                or FaultKind.WriteError
                or FaultKind.SlowDisk
                or FaultKind.HungDisk
                or FaultKind.CrawlingDisk
                or FaultKind.FailingReads;

    /// <summary>A fault begins.</summary>
    /// <param name="length">How long it lasts at most.</param>
    /// <param name="only">The OSD, for a fault <see cref="IsOfOneOsd">of one OSD</see>; else null.</param>
    public void OnFault(TimeSpan length, OsdNode? only)
    {
        TimeSpan now = cluster.Loop.Now;
        if (only is null && now + length + s_aftermath > _othersUntil)
        {
            _othersUntil = now + length + s_aftermath;
        }

        Since = Since is not null && only is not null && (Victim ?? only) == only ? now : null;
        (Victim, _life) = (only, only?.Starts ?? 0);
    }

    /// <summary>Whether an OSD's disk has ever hung, failed its reads, or been slower than another one.</summary>
    public bool HasHadSickDisk(OsdId osd) => _sickness.ContainsKey(osd);

    /// <summary>Whether the monitors may still set an OSD aside for what its disk has done until just now.</summary>
    public bool AwaitsVerdict(OsdId osd) =>
        _sickness.TryGetValue(osd, out (TimeSpan Total, TimeSpan Last) sick)
        && sick.Total >= s_verdict
        && cluster.Loop.Now - sick.Last < s_verdict;

    public void Update()
    {
        HasHadBadLinks =
            HasHadBadLinks
            || cluster.Network.Options.DelayProbability > 0
            || cluster.Osds.Any(from => cluster.Osds.Any(to => cluster.Network.IsBlocked(from.Host, to.Host)));
        TimeSpan now = cluster.Loop.Now,
            common = cluster.Osds.Select(osd => osd.Disk.Delay).DefaultIfEmpty().Min();
        foreach (OsdNode osd in cluster.Osds)
        {
            if (
                osd.Disk.Hanging != BlockOperations.None
                || osd.Disk.Slowness > 1
                || osd.Disk.Delay > common
                || osd.Disk.FailingReads > 0
            )
            {
                _sickness[osd.Id] = (_sickness.GetValueOrDefault(osd.Id).Total + Interval, now);
            }
        }

        if (now < _othersUntil || !IsTheRestSound())
        {
            Since = null;
        }
        else if ((Since is null || Victim is not null) && !cluster.Osds.Any(IsImpaired) && cluster.IsClean())
        {
            (Since, Victim) = (Since ?? now, null);
        }
        else if (Since is not null && Victim is not null && Victim.Starts != _life)
        {
            (Since, _life) = (now, Victim.Starts); // a new process has to find out about its disk anew
        }
    }

    private static bool IsImpaired(OsdNode osd) =>
        !osd.IsRunning || osd.IsPaused || osd.Disk.Slowness > 1 || SickDiskFaults.HasFault(osd.Disk);

    private bool IsTheRestSound() =>
        !cluster.Scenario.BeyondRedundancy
        && cluster.NewestMap is { Flags: ClusterFlags.None } map
        && map.Pools.All(pool => pool.Size > pool.MinSize)
        && cluster.Osds.All(osd => osd == Victim || !IsImpaired(osd))
        && cluster.Members.All(monitor => monitor is { IsRunning: true, IsPaused: false })
        && !cluster.HasDamage(name: null, but: null);
}
