using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Simulation.Clusters;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Rehearsals;

/// <summary>A client that keeps writing to each PG and reading back, and notes how long it has to wait.</summary>
internal sealed class ProbeNode(SimulatedCluster cluster)
    : SimulatedNode(cluster, EntityKind.Client, 1, "client.probe", "probe")
{
    private const int ObjectBytes = 8 << 10;
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(500);

    private readonly Dictionary<uint, TimeSpan> _waitingSince = [];

    /// <summary>An operation was answered: the seed of its PG, and when it began.</summary>
    public event Action<uint, TimeSpan>? Answered;

    /// <summary>Since when the operations that are under way have waited, by the PG's seed.</summary>
    public IReadOnlyDictionary<uint, TimeSpan> WaitingSince => _waitingSince;

    /// <summary>What went wrong other than a wait, such as a read of other bytes than were written.</summary>
    public Exception? Failure { get; private set; }

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        var options = new ClientOptions { MonitorAddresses = Cluster.MonitorAddresses, ClientId = instance };
        var client = new ObjectClient(loop, transport, options, Cluster.NextRandom());
        Cluster.ObjectClients[this] = client;
        for (uint seed = 0; seed < Cluster.Scenario.PgCount; seed++)
        {
            Workload.Watch(ProbeAsync(loop, client, seed, Cluster.NextRandom()), failure => Failure ??= failure);
        }
    }

    protected override void OnDead() => Cluster.ObjectClients.Remove(this);

    private async Task ProbeAsync(NodeLoop loop, ObjectClient client, uint seed, Random random)
    {
        PoolInfo pool = Cluster.NewestMap!.FindPool(Cluster.Pool)!;
        string name = Enumerable
            .Range(0, int.MaxValue)
            .Select(number => $"probe{number}")
            .First(one => ClusterMap.GroupOf(pool, Placement.HashName(one)).Seed == seed);
        byte[] bytes = new byte[ObjectBytes];
        while (true)
        {
            Filler.Fill(bytes, random);
            TimeSpan began = _waitingSince[seed] = Cluster.Loop.Now;
            ObjectOperation write = new ObjectOperation().AddData(OperationCode.WriteFull, 0, bytes);
            using (OperationResult written = await client.ExecuteAsync(pool.Id, name, write))
            {
                written.ThrowIfFailed("write a probe");
            }

            write.Clear();
            Answered?.Invoke(seed, began);
            _waitingSince.Remove(seed);
            await Task.Delay(s_pause, loop.TimeProvider);

            began = _waitingSince[seed] = Cluster.Loop.Now;
            ObjectOperation read = new ObjectOperation().Add(OperationCode.Read, 0, ObjectBytes);
            using OperationResult found = await client.ExecuteAsync(pool.Id, name, read);
            found.ThrowIfFailed("read a probe");
            Answered?.Invoke(seed, began);
            if (!found.DataOf(0).Span.SequenceEqual(bytes))
            {
                throw new SimulationFailedException($"{name} has other bytes than were written and acknowledged");
            }
        }
    }
}
