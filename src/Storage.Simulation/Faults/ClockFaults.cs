using System.Globalization;
using Storage.Cluster;
using Storage.Simulation.Checking;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Faults;

/// <summary>Sets wall clocks: that of one machine, or all together. A step that outlasts the other faults stays until
/// health has named it.</summary>
internal sealed class ClockFaults(SimulatedCluster cluster, IReadOnlyList<SimulatedNode> clients)
{
    private readonly List<(SimulatedNode[] Nodes, TimeSpan By)> _steps = [];
    private readonly List<(SimulatedNode Node, TimeSpan By)> _jumps = [];

    // The workloads of jobs and mirrors have machines that no other fault hits.
    private SimulatedNode[] Machines => [.. cluster.Daemons.Union(clients).Union(cluster.ObjectClients.Keys)];

    /// <summary>Injects a <see cref="FaultKind.ClockStep"/> or a <see cref="FaultKind.ClockLeap"/>.</summary>
    /// <returns>False before the monitors have recorded the time, which is when their protection is whole.</returns>
    public bool Inject(Fault fault, Action<TimeSpan, Action> after)
    {
        if (!cluster.Monitors.Any(monitor => monitor.Daemon?.HasRecordedTime == true))
        {
            return false;
        }

        SimulatedNode[] all = Machines;
        SimulatedNode[] nodes = fault.Kind == FaultKind.ClockLeap ? all : [all[fault.Targets[1] % all.Length]];
        var by = TimeSpan.FromDays((3 + (fault.Targets[2] % 400)) * (fault.Targets[3] % 2 == 0 ? 1 : -1));
        (SimulatedNode[], TimeSpan) step = (nodes, by);
        _steps.Add(step);
        Set(nodes, by);
        after(fault.Duration, () =>
        {
            _steps.Remove(step);
            Set(nodes, -by);
        });
        return true;
    }

    /// <summary>Makes a clock jump by up to an hour. It stays so until <see cref="End"/>.</summary>
    public void Jump(SimulatedNode node, TimeSpan by)
    {
        _jumps.Add((node, by));
        Set([node], by);
    }

    /// <summary>Waits until health names the clocks that are still days off, sets all clocks right, and waits until
    /// the monitors trust the time again. The other faults have ended.</summary>
    /// <exception cref="SimulationFailedException">Health hides a wrong clock, or the doubt stays.</exception>
    public void End(RunClock clock)
    {
        _jumps.ForEach(jump => Set([jump.Node], -jump.By));
        if (_steps.Count == 0)
        {
            return;
        }

        TimeSpan deadline = cluster.Loop.Now + cluster.Scenario.ConvergenceBound;
        clock.Await(() => FindUnnamed() is null, deadline, "health does not name a wrong clock", FindUnnamed);
        cluster.Coverage.Count("check.clock_named");
        _steps.ForEach(step => Set(step.Nodes, -step.By));
        clock.Await(
            () => cluster.Leader?.Daemon?.Clock.Judge() is { Doubt: null },
            deadline,
            "the monitors doubt the time, although all clocks are right again"
        );
    }

    private static bool IsOff(SimulatedNode node) => node.Clock.WallSkew.Duration() > ClockWatch.MostError;

    private static string NameOf(SimulatedNode node) =>
        node is MonitorNode or OsdNode ? node.Name : $"a client at {node.Host}";

    private string? FindUnnamed()
    {
        if (cluster.Leader?.Daemon is not { Map: { } map } leader)
        {
            return "no monitor leads";
        }

        MonitorNode[] voters = [.. cluster.Monitors.Where(node => map.Monitors.Any(one => one.Id == node.Info.Id))];
        ILookup<string, string> said = leader
            .Health()
            .Checks.SelectMany(check => check.Detail, (check, line) => (check.Code, line))
            .ToLookup(found => found.Code, found => found.line);
        if (2 * voters.Count(monitor => monitor.IsRunning && !IsOff(monitor)) <= voters.Length)
        {
            return said.Contains(HealthCodes.ClockLeap.Name) || said.Contains(HealthCodes.ClockDisputed.Name)
                ? null
                : "most monitors' clocks are wrong";
        }

        return Machines
            .Where(node => node.IsRunning && IsOff(node))
            .Where(node => node is OsdNode || voters.Contains(node) || cluster.ObjectClients.ContainsKey(node))
            .Select(node => $"the clock of {NameOf(node)} is")
            .FirstOrDefault(words =>
                !said[HealthCodes.ClockWrong.Name].Any(line => line.StartsWith(words, StringComparison.Ordinal))
            );
    }

    private void Set(SimulatedNode[] nodes, TimeSpan by)
    {
        Array.ForEach(nodes, node => node.Clock.WallSkew += by);
        string whose = nodes is [var one] ? $"{one.Name}'s wall clock" : "every wall clock";
        cluster.Trace.Add(
            TraceKind.Fault,
            "-",
            cluster.Loop.Now,
            string.Create(CultureInfo.InvariantCulture, $"{whose} jumps by {by.TotalSeconds} s")
        );
    }
}
