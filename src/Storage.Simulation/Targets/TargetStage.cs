using Storage.Simulation.Clusters;
using Storage.Simulation.Gateways;
using Storage.Simulation.Histories;
using Storage.Simulation.Running;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Targets;

/// <summary>The part of a run in which multipath hosts share one target. Faults hit the gateways; the hosts and their
/// operator run in one process that no fault hits.</summary>
internal sealed class TargetStage : IGatewayStage
{
    private const int OperatorNumber = 40; // of its client; no other one has it
    private const int SettledStreak = 40;

    private readonly RunClock _clock;
    private readonly ClientNode _node;
    private readonly TargetModel _model;
    private readonly TargetOperator _operator;
    private readonly Multipath[] _paths;
    private readonly Workload[] _workloads;

    /// <summary>Exports the volume, and starts the gateways, the hosts and the operator. The seed decides how hosts
    /// share the volume, and whether one of three or more gateways is left out.</summary>
    public TargetStage(SimulatedCluster cluster, History history, RunClock clock)
    {
        Random draws = cluster.NextRandom();
        _clock = clock;
        _model = new TargetModel(
            draws.GetItems(Enum.GetValues<SharingMode>(), 1)[0],
            draws.Next(2) == 0
                ? ReservationType.WriteExclusiveRegistrantsOnly
                : ReservationType.WriteExclusiveAllRegistrants,
            cluster.Scenario.TargetHosts
        );
        cluster.Coverage.Count($"target.shared_by_{_model.Mode}");
        _node = new ClientNode(cluster, OperatorNumber, history, clock.OnBroken, isIdle: true);
        _node.Start();
        _operator = new TargetOperator(_node, _model);
        clock.AwaitAll([_node.Do(_operator.CreateAsync)], TimeSpan.FromSeconds(30), "the target is not made");

        int count = cluster.Scenario.BlockGateways;
        var gateways = new TargetNode[count > 2 ? count - draws.Next(2) : count];
        for (int i = 0; i < gateways.Length; i++)
        {
            gateways[i] = new TargetNode(cluster, (ushort)(i + 1), gateways, clock.OnBroken);
        }

        Array.ForEach(gateways, gateway => gateway.Start());
        Gateways = gateways;
        _paths = [.. _model.Hosts.Select(host => new Multipath(_node, gateways, _model, host))];
        _workloads =
        [
            _operator,
            .. _paths,
            .. _model.Hosts.Select(host => new HostWorkload(_node, _paths[host.Number], _model, host)),
        ];
        _node.Loop!.Run(_ => Array.ForEach(_workloads, workload => workload.Start(clock.OnBroken)), null);
    }

    public IReadOnlyList<SimulatedNode> Gateways { get; }

    private TargetLink[] Links => [.. _paths.SelectMany(paths => paths.Links)];

    public void Stop()
    {
        _model.IsCalm = true;
        _operator.Stop();
    }

    public void Finish(TimeSpan deadline)
    {
        long count = _model.Counter.Count;
        _clock.Await(() => !_operator.IsRunning, deadline, "a target's operator without an answer");
        _clock.Await(() => _model.Counter.Count > count + 1, deadline, "the hosts do not count on");
        _clock.Await(
            IsSettled,
            _node.Loop!.TrueNow + TimeSpan.FromSeconds(30),
            "the hosts do not settle on one path",
            () =>
                string.Join(
                    ", ",
                    Links.Select(link => $"{link.Gateway.Name}: {link.OptimizedPortal}, {link.Size} bytes")
                )
        );
        Array.ForEach(_workloads, workload => workload.Stop());
        _clock.Await(
            () => !_workloads.Any(workload => workload.IsRunning),
            _node.Loop.TrueNow + TimeSpan.FromSeconds(30),
            "hosts without an answer"
        );
        _clock.AwaitAll([_node.Do(_operator.FinishAsync)], TimeSpan.FromSeconds(60), "the target is not removed");
    }

    // Every host has all its paths, and each path tells the same portal and the newest size.
    private bool IsSettled()
    {
        TargetLink[] links = Links;
        return _model.Streak >= SettledStreak
            && links.Length == _paths.Length * Gateways.Count
            && links.All(link => link.OptimizedPortal == links[0].OptimizedPortal && link.Size == _model.Size);
    }
}
