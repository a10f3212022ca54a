using Storage.Cluster;
using Storage.Monitor;
using Storage.Monitor.Status;
using Storage.ObjectStore.Device;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>Health is not OK while something is wrong, once the leading monitor has had the time to learn of it. It
/// has a cause for each OSD that is down. It names sick disks, which lead no PG, and it calls no sound disk sick.
/// </summary>
internal sealed class HealthWatch(SimulatedCluster cluster)
{
    /// <summary>The time in which a disk that crawls is named and relieved.</summary>
    public static readonly TimeSpan SlowDiskVerdict = TimeSpan.FromSeconds(55);

    private static readonly TimeSpan s_hungDiskVerdict = TimeSpan.FromSeconds(25);

    // Each is the leader's time limit for silence, with some seconds for messages and for clocks that drift.
    private static readonly TimeSpan s_monitorVerdict = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_groupVerdict = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan s_osdVerdict = TimeSpan.FromSeconds(40);

    private readonly HashSet<(OsdId Osd, int Strikes)> _setAside = [];
    private readonly HashSet<(OsdId Osd, int Strikes)> _leftOut = [];
    private readonly Dictionary<PgId, int> _wholeReports = [];
    private Dictionary<string, TimeSpan> _wrongSince = [];
    private MonitorDaemon? _leader;

    /// <summary>Compares the leader's health with the truth.</summary>
    /// <exception cref="SimulationFailedException">It hides something, or blames a sound disk.</exception>
    public void Check()
    {
        Dictionary<string, TimeSpan> before = cluster.Leader?.Daemon == _leader ? _wrongSince : [];
        (_leader, _wrongSince) = (cluster.Leader?.Daemon, []);
        if (_leader?.Map is not { } map)
        {
            return;
        }

        TimeSpan now = cluster.Loop.Now;
        foreach ((string wrong, TimeSpan verdict) in FindWrongs(map))
        {
            _wrongSince[wrong] = before.GetValueOrDefault(wrong, now);
            if (now - _wrongSince[wrong] > verdict)
            {
                cluster.Coverage.Count("check.health");

                Diagnosis health = _leader.Health();
                CheckCauses(health, map);

                // The simulated wall clocks always differ. That warning must not stand in for others, nor must those
                // of reported crashes and of drains.
                Require(
                    health.Checks.Any(finding =>
                        !finding.Code.Contains("CLOCK", StringComparison.Ordinal)
                        && !finding.Is(HealthCodes.DaemonCrashing, HealthCodes.HostDraining)
                    ),
                    $"health is OK, although for {verdict.TotalSeconds} s {wrong}"
                );
            }
        }

        foreach ((OsdId osd, SickMark mark) in map.SickMarks)
        {
            Require(
                mark.Cause is not (SickCause.BadLink or SickCause.BlockedLink) || cluster.Tolerance.HasHadBadLinks,
                $"{osd} is held to be sick, and no link was ever bad: {mark.Evidence}"
            );
            Require(
                mark.Cause is not (SickCause.HungDisk or SickCause.SlowDisk)
                    || cluster.Tolerance.HasHadSickDisk(osd)
                    || (cluster.Scenario.UpgradeShare > 0 && mark.Cause == SickCause.SlowDisk && HasHadErrors(osd)),
                $"{osd} is held to be sick, and its disk was never worse than the others: {mark.Evidence}"
            );
            Require(
                mark.Cause != SickCause.FailingDisk || HasHadErrors(osd) || cluster.Tolerance.HasHadSickDisk(osd),
                $"{osd} is held to be sick, and its disk has never failed: {mark.Evidence}"
            );
            if (map.IsUp(osd) && map.IsLeftOut(osd, cluster.Pool) && _leftOut.Add((osd, mark.Strikes)))
            {
                cluster.Coverage.Count("mon.set_aside_in_pools");
            }

            if (map.IsSick(osd) && !map.IsUp(osd) && _setAside.Add((osd, mark.Strikes)))
            {
                cluster.Coverage.Count("mon.set_aside");
            }
        }

        if (cluster.Tolerance is { Since: { } since, Victim: { IsRunning: true } victim })
        {
            CheckSickDisk(map, victim, now - since);
        }
    }

    /// <summary>An OSD reports to the monitors. A PG that is whole just then may be so only between two checks, and
    /// what is wrong with it afterwards is new.</summary>
    public void OnReporting(OsdNode osd)
    {
        foreach (PgId group in osd.Map is { } map ? cluster.Groups.In(map) : [])
        {
            if (osd.Map!.Locate(group).Primary == osd.Id && IsWhole(osd, group))
            {
                _wholeReports[group] = _wholeReports.GetValueOrDefault(group) + 1;
            }
        }
    }

    private static bool IsWhole(OsdNode primary, PgId group) =>
        primary.StateOf(group)?.Text.Split('+') is { } words
        && words.Contains("active")
        && !words.Any(word => word is "degraded" or "undersized" or "inconsistent");

    // Before the upgrade is finished, the mark of a disk that fails calls it slow.
    private bool HasHadErrors(OsdId osd) => cluster.Osds[osd.Value].HasHadDiskErrors;

    private static void Require(bool condition, string otherwise)
    {
        if (!condition)
        {
            throw new SimulationFailedException(otherwise);
        }
    }

    private static void CheckCauses(Diagnosis health, ClusterMap map)
    {
        foreach (OsdInfo osd in map.Osds.Where(osd => osd is { IsUp: false, IsIn: true }))
        {
            Require(
                health.Causes.Any(cause => cause.Daemons.Contains(osd.Id.ToString())),
                $"{osd.Id} is down, and no cause names it: {health.Headline}"
            );
        }
    }

    private IEnumerable<(string What, TimeSpan Verdict)> FindWrongs(ClusterMap map)
    {
        foreach (MonitorNode monitor in cluster.Monitors)
        {
            if (!monitor.IsRunning && map.Monitors.Any(member => member.Id == monitor.Info.Id))
            {
                yield return ($"{monitor.Name} has not run", s_monitorVerdict);
            }
        }

        foreach (OsdNode osd in cluster.Osds)
        {
            if ((!osd.IsRunning || osd.IsPaused) && map.FindOsd(osd.Id) is { IsIn: true } or { AutoOut: true })
            {
                yield return ($"{osd.Name} has not run", map.IsUp(osd.Id) ? s_osdVerdict : TimeSpan.Zero);
            }
        }

        foreach (PgId group in cluster.Groups.In(map))
        {
            OsdId primary = map.Locate(group).Primary;
            if (!primary.IsSome || !IsWhole(cluster.Osds[primary.Value], group))
            {
                int reports = _wholeReports.GetValueOrDefault(group);
                yield return (
                    $"pg {group}, whole in {reports} earlier reports, has not served with all its copies",
                    s_groupVerdict
                );
            }
        }
    }

    private void CheckSickDisk(ClusterMap map, OsdNode osd, TimeSpan lasted)
    {
        // A disk whose writes alone hang is found only by a write. The check of progress covers that.
        bool hangs = (osd.Disk.Hanging & BlockOperations.Reads) != 0 && lasted > s_hungDiskVerdict,
            crawls =
                osd.Disk.Delay > 20 * (cluster.Scenario.CommitLatency + cluster.Scenario.ReadLatency)
                && lasted > SlowDiskVerdict;
        if (!hangs && !crawls)
        {
            return;
        }

        cluster.Coverage.Count(hangs ? "check.hung_disk_named" : "check.slow_disk_named");
        string what = $"the disk of {osd.Name} has {(hangs ? "hung" : "crawled")} for {(int)lasted.TotalSeconds} s";
        Require(_leader!.Health().Checks.Any(Names), $"{what}, and health does not name it");
        Require(
            (crawls && map.Level < FormatLevel.SickDisks)
                || cluster.Groups.In(map).All(group => map.Locate(group).Primary != osd.Id),
            $"no progress: {what}, and it still leads a PG"
        );

        // Whatever other pools need, a pool that still survives the loss of a disk without it does not wait for it.
        Require(
            map.Level < FormatLevel.LeftPools
                || cluster
                    .Groups.In(map)
                    .All(group => !map.Locate(group).Acting.Contains(osd.Id) || !CanSpareOne(group)),
            $"no progress: {what}, and it still serves a pool that can spare it"
        );

        bool CanSpareOne(PgId group) =>
            map.FindPool(group.Pool) is { } pool
            && map.Locate(group).Acting.Length > Math.Max(pool.MinSize, (pool.Layout?.DataShards ?? 1) + 1);

        bool Names(HealthFinding finding) =>
            finding.Is(HealthCodes.OsdDiskHung, HealthCodes.OsdDiskSlow)
            && finding.Detail.Any(line => line.StartsWith(osd.Name + " ", StringComparison.Ordinal));
    }
}
