using Google.Protobuf;
using Storage.Consensus;
using Storage.Monitor;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Faults;

/// <summary>Plays <see cref="FaultKind.OldMonitors"/>. It is meant for runs without other faults: Raft cannot survive
/// that a disk forgets while the other holders of an entry are away.</summary>
internal sealed class MonitorRestore(SimulatedCluster cluster)
{
    /// <summary>Copies all monitors' disks, lets the map move on, and starts monitors from the copies.</summary>
    public async Task RunAsync(Fault fault)
    {
        MonitorNode[] members = [.. cluster.Members];
        Dictionary<MonitorNode, MemoryRaftStorage> copies = members.ToDictionary(
            node => node,
            node => node.Disk.Copy()
        );
        await cluster.CommandAsync("OsdSetFlag", new OsdFlagRequest { Flag = "noout" }, ChangeReply.Parser);
        await cluster.CommandAsync("OsdUnsetFlag", new OsdFlagRequest { Flag = "noout" }, ChangeReply.Parser);
        await WaitAsync(fault.Duration.TotalSeconds / 4);

        int count = 1 + (fault.Targets[0] % members.Length);
        MonitorNode[] old = [.. members.OrderBy(node => node == cluster.Leader).Take(count)];
        Array.ForEach(old, node => node.Crash());
        await WaitAsync(0.2);
        if (count < members.Length)
        {
            Array.ForEach(old, node => node.Restore(copies[node]));
        }
        else
        {
            await ForkAsync(copies, epochs: fault.Targets[1] % 3 * (fault.Targets[2] % 20));
        }

        Array.ForEach(old, node => node.Start());
    }

    // The old monitors are no members of the run, so its checks compare the OSDs' maps with the true history alone.
    // In the end the operator finds the newest folders again.
    private async Task ForkAsync(Dictionary<MonitorNode, MemoryRaftStorage> copies, int epochs)
    {
        Cluster.MonitorInfo[] founders = [.. copies.Keys.Select(node => node.Info)];
        MonitorNode[] forks = [.. founders.Select(info => new MonitorNode(cluster, info, founders))];
        cluster.Network.Partition(forks.Select(node => node.Host), cluster.Osds.Select(osd => osd.Host));
        foreach ((MonitorNode fork, MemoryRaftStorage copy) in forks.Zip(copies.Values))
        {
            fork.Restore(copy);
            fork.Start();
        }

        await WaitAsync(3);
        for (int i = 0; i < epochs; i++)
        {
            await AskAsync(forks[0], i % 2 == 0 ? "OsdSetFlag" : "OsdUnsetFlag", new OsdFlagRequest { Flag = "noin" });
        }

        cluster.Network.HealAll();
        await WaitAsync(6);
        try
        {
            await AskAsync(forks[0], "PoolCreate", new PoolCreateRequest { Name = "scratch" });
            throw new SimulationFailedException("monitors with old state have met the OSDs, and still change the map");
        }
        catch (RefusedException e) when (e.Message.Contains("mon rebuild", StringComparison.Ordinal))
        {
            cluster.Coverage.Count("mon.old_state_halted");
        }

        Array.ForEach(forks, fork => fork.Crash());
    }

    private Task<ReadOnlyMemory<byte>> AskAsync(MonitorNode monitor, string method, IMessage request) =>
        monitor.AskAsync(
            new AdminRequest(method, request.ToByteArray()),
            TimeSpan.FromSeconds(15),
            cluster.Operator.TimeProvider
        );

    private Task WaitAsync(double seconds) => Task.Delay(TimeSpan.FromSeconds(seconds), cluster.Operator.TimeProvider);
}
