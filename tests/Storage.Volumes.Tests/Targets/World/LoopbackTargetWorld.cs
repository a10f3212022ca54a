using Storage.Block;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;

namespace Storage.Targets.Tests;

/// <summary>Two gateways on one real loop, before a cluster in memory, for servers with real sockets. That cluster has
/// no snapshots and fences nobody; <see cref="TargetWorld"/> does both. Use the members of <see cref="TargetSite"/>
/// within <see cref="OnLoop{T}(Func{Task{T}})"/>.</summary>
public sealed class LoopbackTargetWorld : TargetSite, IDisposable
{
    private readonly LoopThread _thread = new("target-test", failure =>
        Environment.FailFast("the event loop ended", failure)
    );

    public LoopbackTargetWorld()
    {
        var authority = new MemoryAuthority(Client);
        Store = new VolumeStore(Client, Loop.TimeProvider, new Random(1), authority);
        foreach (int seed in (int[])[2, 3])
        {
            OnLoop(() =>
                AddGateway(call => new VolumeStore(Client, Loop.TimeProvider, new Random(seed), authority)
                {
                    CallGateway = call,
                })
            );
        }
    }

    public ReactorLoop Loop => _thread.Loop;

    /// <summary>The cluster. Its gate and its faults hold operations up or refuse them.</summary>
    public MemoryObjectClient Client { get; } = new();

    public override VolumeStore Store { get; }

    protected override string Pool => "volumes";

    public T OnLoop<T>(Func<Task<T>> work) =>
        _thread.InvokeAsync(work).WaitAsync(TimeSpan.FromSeconds(30)).GetAwaiter().GetResult();

    public T OnLoop<T>(Func<T> work) => OnLoop(() => Task.FromResult(work()));

    public void OnLoop(Action work) =>
        OnLoop(() =>
        {
            work();
            return true;
        });

    public void Dispose()
    {
        OnLoop(() => Gateways.ToList().ForEach(gateway => gateway.Targets.Dispose()));
        _thread.Dispose();
    }
}
