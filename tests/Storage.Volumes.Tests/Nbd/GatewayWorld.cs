using Storage.Block;
using Storage.Client;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Osd;
using Storage.Volumes;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>Gateways on real OSDs in virtual time, whose operations on volumes' data a test may hold up or
/// refuse.</summary>
internal sealed class GatewayWorld
{
    private readonly OsdCluster _cluster = VolumeClusters.Create(pgCount: 4);
    private readonly Random _random = new(5);
    private readonly ClusterAuthority _authority;
    private ulong _clients = 100;

    public GatewayWorld()
    {
        _authority = new ClusterAuthority(_cluster);
        _cluster.WaitClean();
        Store = new VolumeStore(_cluster.NewClient(++_clients), _cluster.Loop.TimeProvider, _random, _authority);
    }

    /// <summary>An operator's.</summary>
    public VolumeStore Store { get; }

    public TimeSpan Now => _cluster.Loop.Now;

    /// <summary>Asked before each operation of a gateway on data; anything but Ok is its answer.</summary>
    public Func<ObjectOperation, Task<ResultCode>>? Gate { get; set; }

    public Task WaitAsync(double seconds) => Task.Delay(TimeSpan.FromSeconds(seconds), _cluster.Loop.TimeProvider);

    public Gateway NewGateway(string name)
    {
        ObjectClient inner = _cluster.NewClient(++_clients);
        var client = new GatedClient(inner, this);
        var store = new VolumeStore(client, _cluster.Loop.TimeProvider, _random, _authority);
        var core = new GatewayCore(store, new(name));
        return new Gateway(core, core.Registry.CacheMemory, inner.Dispose);
    }

    public void Run(Func<Task> test) =>
        Assert.True(
            _cluster.Loop.Run(
                async () =>
                {
                    await test();
                    return true;
                },
                TimeSpan.FromMinutes(10)
            )
        );

    internal sealed record Gateway(GatewayCore Volumes, CacheMemory Memory, Action Kill)
    {
        public Task<VolumeSession> OpenAsync(VolumeName name) =>
            Volumes.OpenAsync(name.ToString(), new Initiator("guest:1", []), default).AsTask();
    }

    private sealed class GatedClient(IObjectClient inner, GatewayWorld world) : PassingClient(inner)
    {
        public override async ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        ) =>
            objectName.StartsWith(VolumeInfo.DataPrefix, StringComparison.Ordinal)
            && world.Gate is { } gate
            && await gate(operation) is not ResultCode.Ok and ResultCode refusal
                ? OperationResult.Create(refusal)
                : await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
    }
}
