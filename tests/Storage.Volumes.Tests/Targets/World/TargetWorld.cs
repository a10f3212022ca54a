using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Storage.Volumes;

namespace Storage.Targets.Tests;

/// <summary>Gateways on real OSDs in virtual time. A test can kill them, freeze them, and cut their network.</summary>
public sealed class TargetWorld : TargetSite
{
    private readonly Dictionary<TestGateway, (string Host, Freezer Freezer)> _machines = [];
    private readonly HashSet<TestGateway> _killed = [];
    private readonly HashSet<TestGateway> _cutOff = [];
    private readonly Random _random = new(5);
    private readonly ClusterAuthority _authority;

    public TargetWorld(int gateways = 2, StripeLayout? layout = null, IVolumeKeys? keys = null)
    {
        Cluster = VolumeClusters.Create(pgCount: 4, layout: layout);
        _authority = new ClusterAuthority(Cluster);
        Cluster.WaitClean();
        Store = new VolumeStore(Cluster.NewClient(100), Cluster.Loop.TimeProvider, _random, _authority);
        while (_machines.Count < gateways)
        {
            Start(newStore => AddGateway(newStore, keys));
        }
    }

    public OsdCluster Cluster { get; }

    public override VolumeStore Store { get; }

    public TimeSpan Now => Cluster.Loop.Now;

    /// <summary>What each operation of a gateway waits for, by its object's name.</summary>
    public Func<string, ObjectOperation, Task>? Gate { get; set; }

    /// <summary>How often gateways have called each other. Each call is a connection.</summary>
    public int Calls { get; private set; }

    protected override string Pool => "pool";

    public void Run(Func<Task> test) => Cluster.Loop.Run(test, TimeSpan.FromMinutes(10));

    public Task WaitAsync(double seconds) => Task.Delay(TimeSpan.FromSeconds(seconds), Cluster.Loop.TimeProvider);

    /// <summary>The number of operations that a gateway has sent to the cluster.</summary>
    public long OperationsOf(TestGateway gateway) => _machines[gateway].Freezer.Operations;

    /// <summary>The gateway's process ends: it does nothing more, and its port refuses connections.</summary>
    public void Kill(TestGateway gateway)
    {
        _killed.Add(gateway);
        Freeze(gateway);
    }

    /// <summary>Starts a gateway again that was killed.</summary>
    public Task RestartAsync(TestGateway killed) =>
        Start(newStore => ReplaceGateway(killed, newStore)).Core.ResumeAsync();

    public void Freeze(TestGateway gateway) => _machines[gateway].Freezer.Freeze();

    /// <summary>Freezes a gateway together with its clocks.</summary>
    public void Pause(TestGateway gateway) => _machines[gateway].Freezer.Pause();

    public void Thaw(TestGateway gateway) => _machines[gateway].Freezer.Thaw();

    /// <summary>The gateway runs on, but reaches no OSD, and no other gateway reaches it.</summary>
    public void CutOff(TestGateway gateway)
    {
        _cutOff.Add(gateway);
        Cluster.Network.Partition(
            [_machines[gateway].Host],
            Cluster.Monitor.Map.Osds.Select(osd => $"host{osd.Id.Value}")
        );
    }

    /// <summary>What the gateway sends to OSDs arrives, but their answers do not.</summary>
    public void Deafen(TestGateway gateway)
    {
        foreach (OsdInfo osd in Cluster.Monitor.Map.Osds)
        {
            Cluster.Network.Block($"host{osd.Id.Value}", _machines[gateway].Host);
        }
    }

    public void HealNetwork()
    {
        _cutOff.Clear();
        Cluster.Network.HealAll();
    }

    protected override async ValueTask<bool> AnswerCallAsync(TestGateway called, VolumeName volume)
    {
        Calls++;
        if (_killed.Contains(called))
        {
            return false;
        }

        // A call gives up after a second, and then does not know that nobody is there.
        bool isSilent = _machines[called].Freezer.IsFrozen || _cutOff.Contains(called);
        await Task.WhenAny([WaitAsync(1), .. isSilent ? [] : (Task[])[base.AnswerCallAsync(called, volume).AsTask()]]);
        return true;
    }

    private TestGateway Start(Func<Func<GatewayCall, VolumeStore>, TestGateway> create)
    {
        ulong id = 101 + (ulong)_machines.Count;
        var freezer = new Freezer(Cluster.Loop.TimeProvider);
        IObjectClient client = freezer.Wrap(Cluster.NewClient(id), (name, operation) =>
            Gate?.Invoke(name, operation) ?? Task.CompletedTask
        );
        TestGateway gateway = create(call => new(client, freezer, _random, _authority) { CallGateway = call });
        _machines.Add(gateway, ($"client{id}", freezer));
        return gateway;
    }
}
