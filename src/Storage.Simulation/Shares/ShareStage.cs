using Storage.Simulation.Clusters;
using Storage.Simulation.Gateways;
using Storage.Simulation.Histories;
using Storage.Simulation.Running;

namespace Storage.Simulation.Shares;

/// <summary>The part of a run in which clients of NFS 4 use one share. Faults hit the gateways and the cluster below
/// them; the clients and their operator run in one process that no fault hits.</summary>
internal sealed class ShareStage : IGatewayStage
{
    private const int OperatorNumber = 40; // of its client; no other one has it

    private readonly RunClock _clock;
    private readonly ClientNode _node;
    private readonly ShareModel _model;
    private readonly ShareOperator _operator;
    private readonly ShareUser[] _users;

    /// <summary>Creates the share, and starts the gateways, the clients and the operator.</summary>
    public ShareStage(SimulatedCluster cluster, History history, RunClock clock)
    {
        (_clock, _model) = (clock, new ShareModel(clock.OnBroken));
        _node = new ClientNode(cluster, OperatorNumber, history, clock.OnBroken, isIdle: true);
        _node.Start();
        _operator = new ShareOperator(_node, _model);
        _model.Evict = _operator.EvictAsync;
        clock.AwaitAll([_node.Do(_operator.CreateAsync)], TimeSpan.FromSeconds(30), "the share is not made");
        _model.Gateways.AddRange(
            Enumerable.Range(1, cluster.Scenario.BlockGateways).Select(i => new ShareNode(cluster, i, _model))
        );
        _model.Gateways.ForEach(gateway => gateway.Start());
        int common = cluster.Scenario.CommonPortClients;
        _users =
        [
            .. Enumerable
                .Range(0, cluster.Scenario.ShareClients)
                .Select(
                    ShareUser (i) =>
                        i % 2 == 0
                            ? new CountingUser(_node, _model, $"counter{i}", i < common)
                            : new FileUser(_node, _model, $"writer{i}", i < common)
                ),
        ];
        _node.Loop!.Run(
            _ =>
            {
                _operator.Start(clock.OnBroken);
                Array.ForEach(_users, user => user.Start(clock.OnBroken));
            },
            null
        );
    }

    public IReadOnlyList<SimulatedNode> Gateways => _model.Gateways;

    public void Stop()
    {
        _model.IsCalm = true;
        _operator.Stop();
    }

    public void Finish(TimeSpan deadline)
    {
        long count = _model.Count;
        _clock.Await(() => !_operator.IsRunning, deadline, "a share's operator without an answer");
        _clock.Await(() => _model.Count > count + 1, deadline, "the clients of the share do not count on");
        Array.ForEach(_users, user => user.Stop());
        _clock.Await(
            () => !_users.Any(user => user.IsRunning),
            _node.Loop!.TrueNow + TimeSpan.FromSeconds(60),
            "clients of the share without an answer"
        );
        _node.Loop.Run(_ => Array.ForEach(_users, user => user.Disconnect()), null);
        _clock.AwaitAll([_node.Do(_operator.FinishAsync)], TimeSpan.FromSeconds(60), "the share is not removed");
    }
}
