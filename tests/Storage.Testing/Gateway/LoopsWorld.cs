using System.Collections.Concurrent;
using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Tests.Kit.Client;
using Storage.Volumes;
using Xunit;

namespace Storage.Tests.Kit.Gateway;

/// <summary>A gateway with three real loops, before a cluster in memory. That cluster only counts who is fenced.
/// </summary>
internal sealed class LoopsWorld : IVolumeAuthority, IDisposable
{
    private readonly ConcurrentStack<LoopThread> _threads = new();
    private int _seeds;

    public LoopsWorld(double busyShare = 1.1, long memory = RequestMemory.DefaultBytes, IVolumeKeys? keys = null)
    {
        First = NewThread();
        Store = NewStore(First);
        var options = new GatewayOptions("gateway")
        {
            Address = "gateway",
            Keys = keys,
            RequestMemoryBytes = memory,
            Warn = Warnings.Enqueue,
        };
        Loops = Run(() => new GatewayLoops(First, NewStore(First), options, 3, Start) { BusyShare = busyShare });
    }

    public MemoryObjectClient Client { get; } = new();

    public LoopThread First { get; }

    /// <summary>An operator's, on the first loop.</summary>
    public VolumeStore Store { get; }

    public GatewayLoops Loops { get; }

    public GatewayCore Core => Loops.First.Core;

    public ConcurrentQueue<string> Warnings { get; } = new();

    public ConcurrentQueue<ulong> Fenced { get; } = new();

    /// <summary>The number of a loop that cannot start.</summary>
    public int BrokenLoop { get; set; }

    public static byte[] Pattern(int length, int seed)
    {
        byte[] bytes = new byte[length];
        new Random(seed).NextBytes(bytes);
        return bytes;
    }

    public static void Until(Func<bool> condition) => Assert.True(SpinWait.SpinUntil(condition, 30_000));

    public VolumeStore NewStore(LoopThread thread, GatewayCall? call = null) =>
        new(Client, thread.Loop.TimeProvider, new Random(Interlocked.Increment(ref _seeds)), this)
        {
            CallGateway = call,
            LockTimes = new() { Beat = TimeSpan.FromMilliseconds(20), Courtesy = TimeSpan.Zero },
        };

    public VolumeInfo Create(string name) => Run(() => Store.CreateAsync(VolumeName.Parse(name), 64 << 20).AsTask());

    /// <summary>Runs on the first loop.</summary>
    public T Run<T>(Func<Task<T>> work) =>
        First.InvokeAsync(work).WaitAsync(TimeSpan.FromSeconds(30)).GetAwaiter().GetResult();

    public T Run<T>(Func<T> work) => Run(() => Task.FromResult(work()));

    /// <summary>The values of a metric of the cores, or of a server, in the order of their labels.</summary>
    public double[] Metric(string name, Func<MetricPage, Task>? write = null) =>
        Run(async () =>
        {
            var page = new MetricPage();
            await (write ?? Loops.WriteMetricsAsync)(page);
            page.AddUp();
            return page.ToString()
                .Split('\n')
                .Where(line => line.Split('{', ' ')[0] == name)
                .Order(StringComparer.Ordinal)
                .Select(line => double.Parse(line.Split(' ')[^1], CultureInfo.InvariantCulture))
                .ToArray();
        });

    /// <summary>Stops the gateway, closes its servers, and checks that every volume has given its home up.</summary>
    public void Stop(params IDisposable[] servers)
    {
        Run(async () =>
        {
            Core.Stop();
            Array.ForEach(servers, server => server.Dispose());
            await Core.WhenIdleAsync();
            return true;
        });
        Until(() => Loops.Volumes == 0 && Core.Memory.Lent == 0);
    }

    public void Dispose()
    {
        while (_threads.TryPop(out LoopThread? thread))
        {
            thread.Dispose();
        }
    }

    ValueTask<ulong> IVolumeAuthority.CreateAsync(long pool, ulong request, CancellationToken cancellation) =>
        throw new NotSupportedException();

    ValueTask<Epoch> IVolumeAuthority.PublishAsync(long pool, CancellationToken cancellation) => new(Client.Map!.Epoch);

    ValueTask IVolumeAuthority.RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation) =>
        throw new NotSupportedException();

    ValueTask<Epoch> IVolumeAuthority.FenceAsync(ulong lockOwner, CancellationToken cancellation)
    {
        Fenced.Enqueue(lockOwner);
        return new(Client.Map!.Epoch);
    }

    private Task<(LoopThread, VolumeStore)> Start(int number)
    {
        LoopThread thread = number == BrokenLoop ? throw new IOException("too many open files") : NewThread();
        return Task.FromResult((thread, NewStore(thread)));
    }

    private LoopThread NewThread()
    {
        var thread = new LoopThread("loops-test", failure => Environment.FailFast("the event loop ended", failure));
        _threads.Push(thread);
        return thread;
    }
}
