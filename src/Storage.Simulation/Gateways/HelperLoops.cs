using Storage.Block;
using Storage.Client;
using Storage.Simulation.Clusters;
using Storage.Simulation.Processes;

namespace Storage.Simulation.Gateways;

/// <summary>The further loops of one life of a gateway, behind the real relay. The seed takes the place of their load:
/// it names another loop for each operation, and makes single loops stand still while the others go on.</summary>
internal sealed class HelperLoops
{
    private readonly SimulatedNode _node;
    private readonly Random _draws;
    private readonly List<(NodeLoop Loop, HelperLink Link)> _helpers = [];

    private HelperLoops(SimulatedNode node) => (_node, _draws) = (node, node.Cluster.NextRandom());

    /// <summary>Gives a gateway's store as many helpers as the scenario says.</summary>
    /// <returns>The store.</returns>
    public static VolumeStore AddTo(VolumeStore store, SimulatedNode node)
    {
        if (node.Cluster.Scenario.HelperLoops > 0)
        {
            var loops = new HelperLoops(node);
            store.Relay = new ObjectRelay(node.Loop!, store.DataClient, (_, _) => loops.Choose());
            for (int i = 0; i < node.Cluster.Scenario.HelperLoops; i++)
            {
                (NodeLoop loop, ObjectClient client) = node.StartFurtherLoop();
                loops._helpers.Add((loop, store.Relay.Add(loop, client)));
            }
        }

        return store;
    }

    private HelperLink? Choose()
    {
        if (_draws.Next(4) == 0)
        {
            return null;
        }

        (NodeLoop loop, HelperLink link) = _helpers[_draws.Next(_helpers.Count)];
        _node.Cluster.Coverage.Count("loops.helper_chosen");
        if (_draws.Next(50) == 0 && _node.Cluster.Scenario.FaultInterval > TimeSpan.Zero && !loop.IsPaused)
        {
            // It gets the operation after a forced detach, a change of the lock's owner or the end of a fence.
            _node.Cluster.Coverage.Count("loops.helper_stood_still");
            loop.Pause();
            _node.Cluster.Loop.Schedule(TimeSpan.FromSeconds(_draws.NextDouble() * 7), _ => loop.Resume(), null);
        }

        return link;
    }
}
