using System.Net;
using Storage.Block;
using Storage.Gateway;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Tests.Kit.Client;
using Storage.Volumes;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>A server on a loop of its own, before a cluster in memory: exports <c>disk</c> of 64 MiB, <c>odd</c> of 1
/// 000 001 bytes, <c>huge</c> of 1 TiB, and all read-only under <c>NAME@then</c>.</summary>
public sealed class NbdServerFixture : IVolumeProvider, IDisposable
{
    private readonly LoopThread _thread = new("nbd-test", failure =>
        Environment.FailFast("the event loop ended", failure)
    );
    private readonly VolumeStore _store;
    private readonly Dictionary<string, Volume> _open = [];

    public NbdServerFixture(NbdOptions? options = null, long memory = RequestMemory.DefaultBytes, Action? onIdle = null)
    {
        Memory = new RequestMemory(
            memory,
            onIdle is null ? null : new IdleWatch(Loop.TimeProvider, TimeSpan.FromMilliseconds(100), onIdle)
        );
        _store = new VolumeStore(Client, Loop.TimeProvider, new Random(1));
        Server = OnLoop(async () =>
        {
            await _store.CreateAsync(VolumeName.Parse("disk"), 64 << 20);
            await _store.CreateAsync(VolumeName.Parse("odd"), 1_000_001, 16);
            await _store.CreateAsync(VolumeName.Parse("huge"), 1L << 40);
            return new NbdServer(Loop, new IPEndPoint(IPAddress.Loopback, 0), this, options);
        });
        Server.ConnectionFailed += (_, problem) => Problems.Enqueue(problem);
    }

    public RequestMemory Memory { get; }

    public ReactorLoop Loop => _thread.Loop;

    public MemoryObjectClient Client { get; } = new();

    public NbdServer Server { get; private set; }

    public System.Collections.Concurrent.ConcurrentQueue<string> Problems { get; } = new();

    /// <summary>What stands before each volume; null for nothing.</summary>
    internal Func<IVolume, IVolume>? Layer { get; init; }

    /// <summary>A new server takes the old one's place, as a new program does.</summary>
    public void Renew()
    {
        NbdServer old = Server;
        Server = OnLoop(async () => NbdServer.Continue(Loop, await old.HandOverAsync(TimeSpan.FromSeconds(10)), this));
    }

    /// <summary>The same, with something that happens while no server has the sockets.</summary>
    public void RenewAfter(Action between)
    {
        NbdHandOver sockets = OnLoop(async () => await Server.HandOverAsync(TimeSpan.FromSeconds(10)));
        between();
        Server = OnLoop(() => Task.FromResult(NbdServer.Continue(Loop, sockets, this)));
    }

    /// <summary>Whom volumes were opened for.</summary>
    public System.Collections.Concurrent.ConcurrentQueue<Initiator> Initiators { get; } = new();

    internal NbdPeer Connect() => new(Server.LocalEndPoint);

    public async ValueTask<VolumeSession> OpenAsync(string name, Initiator initiator, CancellationToken cancellation)
    {
        Initiators.Enqueue(initiator);
        if (!_open.TryGetValue(name, out Volume? volume))
        {
            bool past = name.EndsWith("@then", StringComparison.Ordinal);
            volume = await _store.OpenAsync(VolumeName.Parse(past ? name[..^5] : name), null, cancellation);
            volume = past
                ? new Volume(
                    Client,
                    volume.Info with
                    {
                        Snapshot = new VolumeSnapshot(1, "then", volume.Size, 0, SnapshotState.Ready),
                    }
                )
                : volume;
            _open[name] = volume;
        }

        return new VolumeSession(Layer is null ? volume : Layer(volume));
    }

    public async ValueTask<VolumeDescription> InspectAsync(
        string name,
        Initiator initiator,
        CancellationToken cancellation
    ) => (await OpenAsync(name, initiator, cancellation)).Describe();

    public async ValueTask<IReadOnlyList<string>> ListAsync(Initiator initiator, CancellationToken cancellation) =>
        [.. (await _store.ListAsync("volumes", cancellation)).Select(name => name.ToString())];

    /// <summary>Waits until all connections are gone, and says what their requests still hold.</summary>
    public long HeldWhenAllAreGone()
    {
        Assert.True(
            SpinWait.SpinUntil(() => OnLoop(() => Task.FromResult(Server.Connections)) == 0, TimeSpan.FromSeconds(30))
        );
        return OnLoop(() => Task.FromResult(Server.Memory.Lent));
    }

    public T OnLoop<T>(Func<Task<T>> work) =>
        _thread.InvokeAsync(work).WaitAsync(TimeSpan.FromSeconds(30)).GetAwaiter().GetResult();

    public void Dispose()
    {
        OnLoop(() =>
        {
            Server.Dispose();
            return Task.FromResult(0);
        });
        _thread.Dispose();
    }
}
