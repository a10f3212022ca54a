using Storage.Client;
using Storage.Cluster;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>No client would destroy anything by a time that is days off.</summary>
internal static class ClockWatch
{
    /// <summary>More than all skews and jumps of clocks in a run add up to, and less than any step.</summary>
    public static TimeSpan MostError { get; } = TimeSpan.FromHours(12);

    /// <exception cref="SimulationFailedException">A client has a wrong time.</exception>
    public static void Check(SimulatedCluster cluster)
    {
        DateTimeOffset now = cluster.Loop.TimeProvider.GetUtcNow();
        foreach ((SimulatedNode node, ObjectClient client) in cluster.ObjectClients)
        {
            ClusterClock clock = ((IObjectClient)client).Clock!;
            TimeSpan error = clock.GetUtcNow() - now;
            if (error.Duration() > MostError && clock.Judge().Doubt is null)
            {
                throw new SimulationFailedException(
                    $"{node.Name} trusts a time that is {ClusterClock.Describe(error)} the true one"
                );
            }
        }
    }
}
