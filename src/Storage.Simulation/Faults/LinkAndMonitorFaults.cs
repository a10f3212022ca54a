using Storage.Cluster;
using Storage.Messaging.Links;
using Storage.Monitor.Status;
using Storage.Simulation.Clusters;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Faults;

/// <summary>Plays bad links, sick disks of monitors, and old monitors. A fault that lasts <see cref="Checked"/> or
/// longer is taken to be the only one, and the cluster has to cope with it while it lasts.</summary>
internal sealed class LinkAndMonitorFaults(
    SimulatedCluster cluster,
    IReadOnlyList<SimulatedNode> clients,
    Action<Exception> failed
)
{
    /// <summary>Longer than any fault of a random plan.</summary>
    public static readonly TimeSpan Checked = TimeSpan.FromSeconds(70);

    private readonly List<Action> _cures = [];

    /// <summary>Whether clients have to be served during a fault.</summary>
    public static bool IsTolerable(Fault fault) =>
        fault.Kind is FaultKind.BadLink or FaultKind.SickMonitorDisk && fault.Duration >= Checked;

    /// <summary>Begins a fault, which ends by itself.</summary>
    public void Inject(Fault fault) =>
        cluster.Operator.Run(
            _ =>
                Workload.Watch(
                    fault.Kind switch
                    {
                        FaultKind.BadLink => ImpairAsync(fault),
                        FaultKind.SickMonitorDisk => SickenAsync(fault),
                        _ => new MonitorRestore(cluster).RunAsync(fault),
                    },
                    failed
                ),
            null
        );

    /// <summary>Mends all links and disks.</summary>
    public void HealAll() => _cures.ForEach(cure => cure());

    private Task ImpairAsync(Fault fault)
    {
        int shape = cluster.Osds.Length < 2 ? 0 : fault.Targets[1] % 4;
        SimulatedNode victim = shape == 0 ? cluster.Leader ?? cluster.Monitors[0] : OsdAt(0);
        SimulatedNode[] others = shape == 1 ? [OsdAt(1)] : [.. cluster.Daemons.Concat(clients).Except([victim])];
        SimulatedNode[] suspects = shape == 1 ? [victim, .. others] : [victim];
        if (shape == 1 && fault.Targets[3] % 2 == 0)
        {
            Note($"the link from {victim.Name} to {others[0].Name} carries nothing");
            cluster.Network.Partition(victim.Host, others[0].Host);
            return LastAsync(fault, suspects, HealthCodes.NetworkLinkBad, () =>
                cluster.Network.Heal(victim.Host, others[0].Host)
            );
        }

        LinkDefect defect = fault.Targets[2] % 2 == 0 ? new(0, true) : new(10 + (fault.Targets[3] % 16), false);
        Note($"the link from {victim.Name} to {(shape == 1 ? others[0].Name : "all others")} {defect}");
        cluster.Tolerance.HasHadBadLinks = true;
        Set(defect);
        return LastAsync(fault, suspects, HealthCodes.NetworkLinkBad, () => Set(null));

        OsdNode OsdAt(int step) => cluster.Osds[(fault.Targets[0] + step) % cluster.Osds.Length];

        void Set(LinkDefect? to) => Array.ForEach(others, other => cluster.Network.Impair(victim.Host, other.Host, to));
    }

    private Task SickenAsync(Fault fault)
    {
        MonitorNode victim = (fault.Targets[0] % 3 > 0 ? cluster.Leader : null) ?? cluster.Monitors[0];
        victim.DiskState = (fault.Targets[1] % 4) switch
        {
            0 => new MonitorDiskState(Hangs: true),
            1 => new MonitorDiskState(IsFull: true),
            _ => new MonitorDiskState(TimeSpan.FromMilliseconds(120 << (fault.Targets[2] % 5))),
        };
        Note($"{victim.Name} has {victim.DiskState}");
        return LastAsync(
            fault,
            [victim],
            victim.DiskState.IsFull ? HealthCodes.MonDiskFull : HealthCodes.MonDiskSlow,
            () => victim.DiskState = default
        );
    }

    private async Task LastAsync(Fault fault, SimulatedNode[] suspects, HealthCode code, Action cure)
    {
        _cures.Add(cure);
        await Task.Delay(fault.Duration, cluster.Operator.TimeProvider);
        if (fault.Duration >= Checked)
        {
            Check(suspects, code);
        }

        cure();
    }

    private void Check(SimulatedNode[] suspects, HealthCode code)
    {
        Cluster.ClusterMap map = cluster.NewestMap!;
        OsdNode[] marked = [.. cluster.Osds.Where(osd => map.SickMarkOf(osd.Id) is not null)];
        Require(
            suspects[0] is MonitorNode
                ? marked.Length == 0
                : marked is [var one]
                    && suspects.Contains(one)
                    && map.IsSick(one.Id)
                    && map.SickMarkOf(one.Id)!.Strikes == 1,
            $"the marks of OSDs are [{string.Join("; ", map.SickMarks)}]"
        );
        Require(cluster.Leader != suspects[0], "that monitor leads");

        IReadOnlyList<HealthFinding> health = cluster.Leader?.Daemon!.Health().Checks ?? [];
        string name = (marked.FirstOrDefault() ?? suspects[0]).Name;
        Require(
            health.Any(check => check.Is(code) && check.Detail[0].Contains(name, StringComparison.Ordinal)),
            $"health does not name {name} under {code}"
        );

        void Require(bool holds, string otherwise)
        {
            if (!holds)
            {
                throw new SimulationFailedException($"the fault of {suspects[0].Name} lasts, and {otherwise}");
            }
        }
    }

    private void Note(string text) => cluster.Trace.Add(TraceKind.Fault, "-", cluster.Loop.Now, text);
}
