using Storage.Block;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Shares;

/// <summary>What the clients of a run know of their share, and the count that they keep under a lock.</summary>
/// <param name="failed">Is told of what no client expects.</param>
internal sealed class ShareModel(Action<Exception> failed)
{
    private long _attempted;
    private int _turn;

    /// <summary>Short, so that a run has clients whose lease runs out.</summary>
    public static TimeSpan Lease => TimeSpan.FromSeconds(4);

    public static VolumeName Name { get; } = new(SimulatedCluster.PoolName, "shared");

    public Action<Exception> Failed => failed;

    public Guid Uuid { get; set; }

    public List<ShareNode> Gateways { get; } = [];

    /// <summary>Has the operator evict a client by its name. When the task has ended, that can no longer take effect
    /// later.</summary>
    public Func<string, Task> Evict { get; set; } = null!;

    /// <summary>The faults have ended, so no client falls silent any more.</summary>
    public bool IsCalm { get; set; }

    /// <summary>The highest count that was acknowledged or read.</summary>
    public long Count { get; private set; }

    /// <summary>A client has got the lock, and read the count.</summary>
    /// <returns>The number of its turn.</returns>
    public int BeginTurn(string client, long count)
    {
        Expect(client, count, Count);
        (Count, _attempted) = (count, count + 1);
        return ++_turn;
    }

    /// <summary>The server has acknowledged the next count, and so has taken the client for the lock's
    /// holder.</summary>
    public void EndTurn(string client, int turn) =>
        Count =
            turn == _turn
                ? Count + 1
                : throw new SimulationFailedException(
                    $"{client} has counted under a lock that another client had meanwhile"
                );

    /// <summary>Checks a count that was read after another one was acknowledged.</summary>
    public void Expect(string reader, long count, long least)
    {
        if (count < least || count > _attempted)
        {
            throw new SimulationFailedException(
                $"{reader} has read the count {count}, which has to be {least} to {_attempted}"
            );
        }
    }
}
