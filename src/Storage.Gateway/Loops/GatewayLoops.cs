using Storage.Block;
using Storage.Reactor;
using Storage.Reactor.Metrics;

namespace Storage.Gateway;

/// <summary>
/// The loops of a gateway, and the volumes' homes among them. A volume is open on one loop only, so its lock, cache and
/// limits need no other protection than they have with one loop. A volume without a home gets the loop that has the
/// fewest, and a loop starts when it is first needed. For any of the loops.
/// </summary>
public sealed class GatewayLoops
{
    /// <summary>The most loops that a gateway may have.</summary>
    public const int Most = 64;

    private readonly Lock _lock = new();
    private readonly Dictionary<Guid, (int Loop, int Claims)> _homes = [];
    private readonly Lazy<Task<GatewayLoop>>[] _loops;
    private readonly int[] _volumes; // by loop
    private readonly bool[] _hasFailed; // by loop
    private readonly Func<int, Task<(LoopThread Thread, VolumeStore Store)>> _start;
    private volatile GatewayLoop[] _others = [];
    private bool _isStopping;

    /// <summary>Creates the core of the first loop, on which this is called.</summary>
    /// <param name="thread">The first loop.</param>
    /// <param name="store">The cluster's volumes, with that loop's client.</param>
    /// <param name="options">The settings of the whole gateway. Its callbacks are called on all loops.</param>
    /// <param name="count">The loops that it may use, 1 to <see cref="Most"/>.</param>
    /// <param name="start">Starts the loop of a number from 1 on, with a client of its own. The caller owns it.</param>
    public GatewayLoops(
        LoopThread thread,
        VolumeStore store,
        GatewayOptions options,
        int count,
        Func<int, Task<(LoopThread Thread, VolumeStore Store)>> start
    )
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, Most);
        (_start, _volumes, _hasFailed) = (start, new int[count], new bool[count]);
        First = new GatewayLoop(this, 0, thread, store, options);
        _loops =
        [
            new(Task.FromResult(First)),
            .. Enumerable.Range(1, count - 1).Select(number => new Lazy<Task<GatewayLoop>>(() => StartAsync(number))),
        ];
    }

    /// <summary>The loop that listens, shows the gateway's signs of life and does its chores.</summary>
    public GatewayLoop First { get; }

    /// <summary>The other loops that have started.</summary>
    public IReadOnlyList<GatewayLoop> Others => _others;

    /// <summary>The loops that it may use.</summary>
    public int Count => _volumes.Length;

    /// <summary>The volumes that have a home at the moment.</summary>
    public int Volumes => _volumes.Sum();

    /// <summary>The share of a core, 0 to 1, from which a loop gives a part of its operations to others.</summary>
    public double BusyShare { get; init; } = LoopLoad.BusyShare;

    /// <summary>The first loop, and the others that have started.</summary>
    internal IEnumerable<GatewayLoop> Running => Others.Prepend(First);

    /// <summary>Adds the figures of all cores to a page of metrics, which is to be added up afterwards. Called on the
    /// first loop.</summary>
    public async Task WriteMetricsAsync(MetricPage page)
    {
        First.Core.WriteMetrics(page);
        page.Gauge("storage_gateway_loops", "Loops that it may use").Add(Count);
        foreach (GatewayLoop loop in Running)
        {
            await loop.Thread.InvokeAsync(() => loop.WriteMetrics(page));
        }
    }

    /// <summary>Finds a volume's home, or gives it one. The home stays until all claims are disposed of.</summary>
    /// <param name="volume">The volume's <see cref="VolumeInfo.Uuid"/>, which its snapshots share, and which neither a
    /// new name nor a move changes.</param>
    public VolumeHome Claim(Guid volume)
    {
        lock (_lock)
        {
            if (!_homes.TryGetValue(volume, out (int Loop, int Claims) home))
            {
                home.Loop = Enumerable.Range(0, Count).Where(loop => !_hasFailed[loop]).MinBy(loop => _volumes[loop]);
                _volumes[home.Loop]++;
            }

            _homes[volume] = (home.Loop, home.Claims + 1);
            return new VolumeHome(this, volume, home.Loop);
        }
    }

    /// <summary>The number of a volume's home; null if it has none, and so is open nowhere.</summary>
    internal int? HomeOf(Guid volume)
    {
        lock (_lock)
        {
            return _homes.TryGetValue(volume, out (int Loop, int Claims) home) ? home.Loop : null;
        }
    }

    internal void Release(Guid volume)
    {
        lock (_lock)
        {
            (int loop, int claims) = _homes[volume];
            if (claims > 1)
            {
                _homes[volume] = (loop, claims - 1);
            }
            else
            {
                _homes.Remove(volume);
                _volumes[loop]--;
            }
        }
    }

    /// <summary>A loop, which is started if it does not run yet.</summary>
    /// <exception cref="IOException">It cannot be started.</exception>
    internal Task<GatewayLoop> GetAsync(int number) => _loops[number].Value;

    /// <summary>Starts a loop that does not run yet, if there is one and no other is just starting.</summary>
    internal void StartOneMore()
    {
        if (Array.TrueForAll(_loops, loop => !loop.IsValueCreated || loop.Value.IsCompleted))
        {
            _ = Array.Find(_loops, loop => !loop.IsValueCreated)?.Value; // a failure is logged
        }
    }

    /// <summary>Stops the cores of the other loops, also of those that are just starting.</summary>
    internal void StopOthers()
    {
        lock (_lock)
        {
            _isStopping = true;
            Array.ForEach(_others, loop => loop.Send(loop.Core.Stop));
        }
    }

    private async Task<GatewayLoop> StartAsync(int number)
    {
        try
        {
            (LoopThread thread, VolumeStore store) = await _start(number);
            return await thread.InvokeAsync(() =>
                Task.FromResult(Add(new GatewayLoop(this, number, thread, store, First.Core.Options)))
            );
        }
        catch (Exception e)
        {
            lock (_lock)
            {
                _hasFailed[number] = true;
            }

            First.Core.Options.Warn($"loop {number} cannot start, and the gateway goes on without it: {e.Message}");
            throw new IOException($"loop {number} cannot start; the client may connect again", e);
        }
    }

    private GatewayLoop Add(GatewayLoop loop)
    {
        lock (_lock)
        {
            _others = [.. _others, loop];
            if (_isStopping)
            {
                loop.Core.Stop();
            }

            return loop;
        }
    }
}
