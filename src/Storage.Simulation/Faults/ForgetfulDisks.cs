using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Faults;

/// <summary>The faults in which a disk comes back without writes that it has confirmed.</summary>
/// <param name="cluster">The cluster.</param>
/// <param name="budget">Such a disk costs as much redundancy as a destroyed one.</param>
/// <param name="after">Runs something later, unless the faults are over by then.</param>
/// <param name="spend">Counts a disk as destroyed until the cluster is clean again.</param>
internal sealed class ForgetfulDisks(
    SimulatedCluster cluster,
    LossBudget budget,
    Action<TimeSpan, Action> after,
    Action<OsdNode> spend
)
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(37);

    /// <summary>Whether the disks of a scenario have to be able to go back.</summary>
    public static bool ArePartOf(Scenario scenario) =>
        scenario.OldDisksShare > 0
        || scenario.Faults.Keys.Concat(scenario.Plan?.Faults.Select(fault => fault.Kind) ?? []).Any(Forgets);

    /// <summary>Whether a kind of fault can be used with real stores. The others act on the memory store.</summary>
    public static bool SuitsRealStores(FaultKind kind) =>
        kind
            is not (
                FaultKind.FlipBit
                or FaultKind.ReadError
                or FaultKind.DamageCopies
                or FaultKind.WriteError
                or FaultKind.FullDisk
                or FaultKind.FullTier
                or FaultKind.Ambush
            );

    /// <summary>Takes a fault over if it is of these kinds. It strikes as soon as the pool can bear it.</summary>
    public bool TryInject(Fault fault)
    {
        bool isReal = cluster.Scenario.RealStores;
        if (!Forgets(fault.Kind) && !(isReal && fault.Kind == FaultKind.MisdirectedWrite))
        {
            return false;
        }

        if (cluster.Osds.Length > 0)
        {
            // The budget cannot see which blocks a real store has lost, so only one disk of such a run is faulty.
            OsdNode victim = cluster.Osds[isReal ? 0 : fault.Targets[0] % cluster.Osds.Length];
            WhenSpared(victim, () => Strike(fault, victim));
        }

        return true;
    }

    private static bool Forgets(FaultKind kind) => kind is FaultKind.LostWrites or FaultKind.OlderDisk;

    private void WhenSpared(OsdNode victim, Action action)
    {
        if (victim.IsRunning && budget.CountDestroyable(victim) > 0)
        {
            action();
        }
        else
        {
            after(s_poll, () => WhenSpared(victim, action));
        }
    }

    private void Strike(Fault fault, OsdNode victim)
    {
        cluster.Coverage.Count($"fault.{fault.Kind}");
        if (fault.Kind == FaultKind.MisdirectedWrite)
        {
            victim.MisdirectDeviceWrite();
            after(s_poll * (1 + (fault.Targets[1] % 8)), () => WhenSpared(victim, () => CutPower(fault, [victim])));
            return;
        }

        bool takesTwo = fault.Targets[1] / 16 % 2 == 1 && budget.SurvivesTwoOldDisks(victim);
        OsdNode[] victims = takesTwo ? [victim, cluster.Osds[(victim.Id.Value + 1) % cluster.Osds.Length]] : [victim];
        cluster.Coverage.Count("fault.two_disks_forget", takesTwo ? 1 : 0);
        foreach ((int index, OsdNode osd) in victims.Index())
        {
            if (fault.Kind == FaultKind.LostWrites)
            {
                osd.LoseWrites(fault.Targets[1] >> index);
            }
            else
            {
                osd.RestoreOlderDisk(fault.Targets[1] >> index);
            }
        }

        CutPower(fault, victims);
    }

    // Mostly all OSDs lose power, so that none remembers what was acknowledged. The victims are among the first to
    // return, and some others come so late that they are marked down before.
    private void CutPower(Fault fault, OsdNode[] victims)
    {
        TimeSpan late = fault.Duration + (cluster.Scenario.HeartbeatGrace * 2);
        cluster.Disturb(late * 2);
        Array.ForEach(victims, spend);
        foreach (OsdNode osd in fault.Targets[2] % 4 == 0 ? victims : cluster.Osds)
        {
            osd.Crash(power: fault.Targets[2] % 4 == 1);
            bool isLate = !victims.Contains(osd) && (fault.Targets[3] >> (2 * osd.Id.Value % 20) & 3) == 0;
            after(isLate ? late : fault.Duration, osd.Start);
        }
    }
}
