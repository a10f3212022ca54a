using Storage.Cluster;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Faults;

// What befalls a whole site.
internal sealed partial class FaultDriver
{
    private static readonly TimeSpan s_longestPause = TimeSpan.FromSeconds(10);

    private int _injected;

    private void HurtSite(Fault fault, bool wasWell)
    {
        int site = fault.Targets[0] % 2,
            how = fault.Targets[1] % 4;
        SimulatedNode[] hit = SiteLayout.DaemonsAt(_cluster, site),
            others = [.. SiteLayout.DaemonsAt(_cluster, 1 - site), .. _cluster.Monitors.TakeLast(how == 1 ? 1 : 0)];
        Note(
            $"site {SiteLayout.SiteOf(site)} "
                + how switch
                {
                    0 => "loses power",
                    1 => "is cut off",
                    2 => "reaches only the tiebreaker",
                    _ => "is not heard by the other",
                }
        );
        foreach (SimulatedNode node in hit)
        {
            if (how == 0)
            {
                CrashFor(node, fault.Duration, power: true);
                continue;
            }

            foreach (SimulatedNode other in others)
            {
                _cluster.Network.Block(node.Host, other.Host);
                if (how != 3)
                {
                    _cluster.Network.Block(other.Host, node.Host);
                }

                After(fault.Duration, () => _cluster.Network.Heal(node.Host, other.Host));
            }
        }

        int number = _injected;
        if (
            wasWell
            && fault.Duration > s_longestPause
            && _cluster.Scenario.LeaseLength <= _cluster.Scenario.HeartbeatGrace
        )
        {
            After(s_longestPause, () => ExpectServing(number));
        }
    }

    private void ExpectServing(int injected)
    {
        ClusterMap map = _cluster.NewestMap!;
        for (uint seed = 0; injected == _injected && seed < Pool!.PgCount; seed++)
        {
            var id = new PgId(Pool.Id, seed);
            _cluster.Coverage.Count("site.pause_checked");
            if (
                map.Stretch!.Lost is null
                || !_cluster.Osds.Any(osd =>
                    map.IsUp(osd.Id)
                    && osd.FindGroup(id) is { } group
                    && map.Osds.All(lost => lost.IsUp || group.History.LastEpochStarted >= lost.DownAt)
                )
            )
            {
                _failed(
                    new SimulationFailedException(
                        $"pg {id} has not gone on {s_longestPause.TotalSeconds} s after the loss of a site"
                    )
                );
            }
        }
    }
}
