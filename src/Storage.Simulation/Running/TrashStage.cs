using Google.Protobuf;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Running;

/// <summary>
/// An operator removes the pool that the workloads have filled, and restores it. The leader dies during each command,
/// other daemons lose power after it, and the pool's data has to move while it is in the trash. The run's final reads
/// and comparisons come afterwards, so they judge the restored pool.
/// </summary>
internal sealed class TrashStage(SimulatedCluster cluster, RunClock clock)
{
    private const string Probe = "trash-probe";
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(90);

    private readonly Random _random = cluster.NextRandom();
    private bool _isProbing;

    private Cluster.PoolInfo? Pool => cluster.NewestMap?.FindPool(cluster.Pool);

    /// <summary>Removes the pool and restores it, twice.</summary>
    /// <param name="client">An idle client, which has to go on working with the restored pool.</param>
    public void RemoveAndRestore(ClientNode client)
    {
        _isProbing = true;
        Task probing = client.Do(() => ProbeAsync(client));
        Workload.Watch(probing, clock.OnBroken);

        // The client misses both changes, and later gets them together while a read of it is under way.
        Cut(client, cluster.Daemons, () =>
        {
            Remove();
            Restore();
        });
        clock.RunFor(TimeSpan.FromSeconds(3));

        // A client that has not heard of the removal is stopped by the OSDs.
        _isProbing = false;
        clock.AwaitAll([probing], s_patience, "a read beside the removal has no answer");
        Cut(client, cluster.Monitors, () =>
        {
            Remove();
            Epoch removed = cluster.NewestMap!.Epoch;
            Await(() => cluster.Osds.All(osd => osd.Map?.Epoch >= removed), "OSDs have not learned of the removal");
        });
        clock.AwaitAll([client.Do(() => RequireShutOutAsync(client))], s_patience, "a removed pool lets a client wait");

        MoveData();
        Restore();
        Await(cluster.IsClean, "the restored pool is not clean");
        cluster.Coverage.Count("trash.restored");
    }

    /// <summary>Removes the pool and purges it.</summary>
    public void RemoveAndPurge()
    {
        Remove();
        var request = new PoolTrashPurgeRequest { Pool = SimulatedCluster.PoolName };
        Step("PoolTrashPurge", request, () => cluster.NewestMap is not null && Pool is null);
        cluster.Coverage.Count("trash.purged");
    }

    private void Remove() =>
        Step("PoolRemove", new PoolRemoveRequest { Name = SimulatedCluster.PoolName, Confirmed = true }, () =>
            Pool is { Trash: not null }
        );

    private void Restore() =>
        Step("PoolTrashRestore", new PoolTrashRestoreRequest { Pool = SimulatedCluster.PoolName }, () =>
            Pool is { Trash: null }
        );

    private void Step(string method, IMessage request, Func<bool> isDone)
    {
        cluster.Disturb(TimeSpan.FromSeconds(5));
        cluster.Leader?.CrashAfter(_random.Next(12));
        Task reply = cluster.CommandAsync(method, request, ChangeReply.Parser);
        clock.RunFor(TimeSpan.FromSeconds(0.5));
        StartAll();
        Await(() => reply.IsCompleted, $"{method} has no answer");

        // The dead leader may have carried it out, and the operator's second try then finds no such pool.
        if (reply.Exception?.InnerException is not RefusedException { Reason: RefusalReason.NotFound })
        {
            reply.GetAwaiter().GetResult();
        }

        cluster.Disturb(TimeSpan.FromSeconds(5));
        bool all = _random.Next(3) == 0;
        foreach (SimulatedNode daemon in cluster.Daemons.Where(_ => all || _random.Next(3) == 0))
        {
            daemon.Crash(power: true);
        }

        clock.RunFor(TimeSpan.FromMilliseconds(_random.Next(1, 1000)));
        StartAll();
        Await(() => cluster.Leader is not null && isDone(), $"{method} was answered, but is not in the map");
    }

    private void MoveData()
    {
        if (cluster.SpareOsds > 0)
        {
            var one = new OsdIdsRequest { Osds = { _random.Next(cluster.Osds.Length) }, Confirmed = true };
            cluster.Disturb(TimeSpan.FromSeconds(5));
            cluster.Command("OsdOut", one, OsdIdsReply.Parser);
            clock.RunFor(TimeSpan.FromSeconds(3));
            cluster.Command("OsdIn", one, OsdIdsReply.Parser);
            cluster.Coverage.Count("trash.moved");
        }

        Await(cluster.IsClean, "the pool does not heal in the trash");
    }

    private void Cut(ClientNode client, IEnumerable<SimulatedNode> from, Action meanwhile)
    {
        string[] hosts = [.. from.Select(node => node.Host)];
        cluster.Network.Partition([client.Host], hosts);
        meanwhile();
        Array.ForEach(hosts, host => cluster.Network.Heal(client.Host, host));
    }

    private void StartAll()
    {
        foreach (SimulatedNode daemon in cluster.Daemons)
        {
            daemon.Disarm();
            daemon.Start();
        }
    }

    private void Await(Func<bool> condition, string otherwise) =>
        clock.Await(condition, cluster.Loop.Now + s_patience, otherwise, cluster.WhyNotClean);

    private async Task ProbeAsync(ClientNode client)
    {
        while (_isProbing)
        {
            ObjectOperation read = new ObjectOperation().Add(OperationCode.Read, 0, 1);
            using (OperationResult result = await client.Client!.ExecuteAsync(cluster.Pool, Probe, read))
            {
                if (result.Result is not (ResultCode.NotFound or ResultCode.NoSuchPool))
                {
                    throw new SimulationFailedException($"a read beside the removal has ended with {result.Result}");
                }
            }

            await Task.Delay(TimeSpan.FromMilliseconds(100), client.Loop!.TimeProvider);
        }
    }

    private async Task RequireShutOutAsync(ClientNode client)
    {
        ObjectOperation write = new ObjectOperation().AddData(OperationCode.WriteFull, 0, new byte[1]);
        using OperationResult result = await client.Client!.ExecuteAsync(cluster.Pool, Probe, write);
        write.Clear();
        if (result.Result != ResultCode.NoSuchPool)
        {
            throw new SimulationFailedException($"a write to the removed pool has ended with {result.Result}");
        }
    }
}
