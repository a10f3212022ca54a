using Storage.Simulation.Clusters;
using Storage.Simulation.Histories;
using Storage.Simulation.Running;

namespace Storage.Simulation.Gateways;

/// <summary>The part of a run in which block gateways serve one volume to guests, while an operator attaches and
/// detaches it.</summary>
internal sealed class GatewayStage : IGatewayStage
{
    private const int OperatorNumber = 40; // of its client; no other one has it

    private readonly RunClock _clock;
    private readonly ClientNode _node;
    private readonly GatewayOperator _operator;

    /// <summary>Creates the volume, and starts the gateways and the operator.</summary>
    public GatewayStage(SimulatedCluster cluster, History history, RunClock clock)
    {
        var model = new DiskModel();
        _clock = clock;
        _node = new ClientNode(cluster, OperatorNumber, history, clock.OnBroken, isIdle: true);
        _node.Start();
        _operator = new GatewayOperator(_node, model);
        clock.AwaitAll([_node.Do(_operator.CreateAsync)], TimeSpan.FromSeconds(30), "the served volume is not made");
        Gateways =
        [
            .. Enumerable
                .Range(0, cluster.Scenario.BlockGateways)
                .Select(i => new GatewayNode(cluster, i, model, clock.OnBroken)),
        ];
        Array.ForEach(Gateways, gateway => gateway.Start());
        _node.Loop!.Run(_ => _operator.Start(clock.OnBroken), null);
    }

    public GatewayNode[] Gateways { get; }

    IReadOnlyList<SimulatedNode> IGatewayStage.Gateways => Gateways;

    /// <summary>Guests and the operator begin nothing new.</summary>
    public void Stop()
    {
        _operator.Stop();
        Array.ForEach(Gateways, gateway => gateway.Guests?.Stop());
    }

    /// <summary>Waits for them to end, then checks and removes the volume.</summary>
    public void Finish(TimeSpan deadline)
    {
        _clock.Await(
            () => !_operator.IsRunning && Gateways.All(gateway => gateway.Guests is not { IsRunning: true }),
            deadline,
            "guests of gateways, or their operator, without an answer"
        );
        _clock.AwaitAll(
            [_node.Do(_operator.FinishAsync)],
            TimeSpan.FromSeconds(60),
            "the served volume is not removed"
        );
    }
}
