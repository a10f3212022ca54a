using Storage.Block;
using Storage.Cluster;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// Tells connected hosts' sessions of changes of their targets. While anything is watched, it reads one number from
/// each pool twice a second. Only when that number is another does it compare the watched records of that pool. Each
/// pool is polled by itself, so one that does not answer delays no other.
/// </summary>
/// <param name="store">The cluster's volumes.</param>
/// <param name="listOfHost">Lists the targets that a host may discover, and says whether all pools have answered.
/// </param>
/// <param name="warn">Takes a sentence about a failed poll.</param>
internal sealed class TargetWatcher(
    VolumeStore store,
    Func<string, Task<(List<TargetId> Targets, bool IsWhole)>> listOfHost,
    Action<string> warn
)
{
    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_afterFailure = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_discoveryPause = TimeSpan.FromSeconds(2);

    private readonly ChoreRunner _chores = new(store.Time, (line, _) => warn(line));
    private readonly Dictionary<TargetId, WatchedTarget> _targets = [];
    private readonly Dictionary<long, ulong> _changes = [];
    private readonly HashSet<long> _polled = [];
    private readonly List<WatchedHost> _hosts = [];
    private bool _isRunning;

    /// <summary>See <see cref="ITargetDirectory.Watch"/>.</summary>
    public IDisposable Watch(Target target, Action<Target?> changed)
    {
        TargetId id = TargetId.FromName(target.Protocol, target.Name)
            ?? throw new ArgumentException("This directory has not found the target.", nameof(target));
        if (!_targets.TryGetValue(id, out WatchedTarget? watched))
        {
            _targets[id] = watched = new WatchedTarget(id);
        }

        // The caller's copy may be older or newer than ours, so it is compared only with one that is read afterwards.
        var listener = new Listener(target, changed);
        watched.Listeners.Add(listener);
        watched.IsStale = true;
        Start();
        return new Subscription(() =>
        {
            if (watched.Listeners.Remove(listener) && watched.Listeners.Count == 0)
            {
                _targets.Remove(id);
            }
        });
    }

    /// <summary>See <see cref="ITargetDirectory.WatchDiscovery"/>. A null host can never have a target.</summary>
    public IDisposable WatchHost(string? host, Action changed)
    {
        if (host is null)
        {
            return new Subscription(static () => { });
        }

        var watched = new WatchedHost(host, changed);
        _hosts.Add(watched);
        RefreshAsync(watched).Watch();
        Start();
        return new Subscription(() => _hosts.Remove(watched));
    }

    private static bool AreEqual(Target? one, Target? other) =>
        one is null || other is null
            ? one == other
            : one with { Hosts = other.Hosts } == other && one.Hosts.SequenceEqual(other.Hosts);

    private void Start()
    {
        if (!_isRunning)
        {
            _isRunning = true;
            RunAsync().Watch();
        }
    }

    private async Task RunAsync()
    {
        ClusterMap? judgedBy = null;
        while (_targets.Count + _hosts.Count > 0)
        {
            await Task.Delay(s_period, store.Time);
            await GuardAsync("targets", async () =>
            {
                foreach (TargetTable table in await store.Targets.TablesAsync(default))
                {
                    if (_polled.Add(table.Pool))
                    {
                        PollAsync(table).Watch();
                    }
                }

                ClusterMap map = store.Client.Map!;
                foreach (WatchedTarget watched in _targets.Values.ToArray())
                {
                    watched.IsStale |= watched.Stored is { } stored && map.FindPool(stored.Volume.PoolId) is null;
                    if (map != judgedBy)
                    {
                        Notify(watched); // The identity that added a host may have lost its rights.
                    }

                    RefreshAsync(watched).Watch();
                }

                judgedBy = map;
                foreach (WatchedHost watched in _hosts.ToArray())
                {
                    RefreshAsync(watched).Watch();
                }
            });
        }

        _isRunning = false;
    }

    private async Task PollAsync(TargetTable table)
    {
        await GuardAsync($"the targets of pool {table.Pool}", async () =>
        {
            ulong change = await table.ReadChangeAsync(default);
            if (change == _changes.GetValueOrDefault(table.Pool))
            {
                return;
            }

            // A read that is under way may be older than this change, and the pool of its target may not be known yet.
            var known = new Dictionary<TargetId, TargetRecord>();
            foreach (WatchedTarget watched in _targets.Values)
            {
                watched.IsStale |= watched.IsReading || watched.Stored is null;
                if (watched is { IsStale: false, Stored: { } stored } && stored.Volume.PoolId == table.Pool)
                {
                    known[watched.Id] = stored.Record;
                }
            }

            foreach (TargetId id in known.Keys.Except(await table.FindUnchangedAsync(known, default)))
            {
                if (_targets.TryGetValue(id, out WatchedTarget? watched))
                {
                    watched.IsStale = true;
                    RefreshAsync(watched).Watch();
                }
            }

            _hosts.ForEach(watched => watched.IsStale = true);
            _changes[table.Pool] = change;
        });
        _polled.Remove(table.Pool);
    }

    private async Task RefreshAsync(WatchedTarget watched)
    {
        if (watched is not { IsStale: true, IsReading: false })
        {
            return;
        }

        (watched.IsStale, watched.IsReading) = (false, true);
        Listener[] earlier = [.. watched.Listeners];
        bool isRead = await GuardAsync($"target {watched.Id}", async () =>
        {
            watched.Stored = await FindUnlessDamagedAsync(watched.Id);
            Array.ForEach(earlier, listener => listener.IsCompared = true);
            Notify(watched);
        });
        watched.IsStale |= !isRead;
        watched.IsReading = false;
    }

    // A tenant can damage its own volume's header, and must not keep its hosts connected that way.
    private async ValueTask<StoredTarget?> FindUnlessDamagedAsync(TargetId id)
    {
        try
        {
            return await store.Targets.FindAsync(id, default);
        }
        catch (Wire.MalformedDataException e)
        {
            warn($"target {id} is not served any more: {e.Message}");
            return null;
        }
    }

    private async Task RefreshAsync(WatchedHost watched)
    {
        if (watched is not { IsStale: true, IsReading: false })
        {
            return;
        }

        (watched.IsStale, watched.IsReading) = (false, true);
        bool isRead = await GuardAsync($"the targets of host {watched.Name}", async () =>
        {
            HashSet<TargetId>? before = watched.Targets;
            (List<TargetId> listed, bool isWhole) = await listOfHost(watched.Name);

            // The targets of a pool that does not answer are not gone, and may change when it is back.
            watched.Targets = [.. listed, .. isWhole ? [] : before ?? []];
            watched.IsStale |= !isWhole;
            if (before is not null && !before.SetEquals(watched.Targets) && _hosts.Contains(watched))
            {
                watched.Changed();
            }
        });
        await Task.Delay(s_discoveryPause, store.Time);
        watched.IsStale |= !isRead;
        watched.IsReading = false;
    }

    private void Notify(WatchedTarget watched)
    {
        Target? now = watched.Stored is { } stored ? Target.Of(stored, store.Client.Map!) : null;
        foreach (Listener listener in watched.Listeners.Where(listener => listener.IsCompared).ToArray())
        {
            Target? its = now?.Protocol == listener.Protocol ? now : null;
            if (!AreEqual(listener.Known, its) && watched.Listeners.Contains(listener))
            {
                listener.Known = its;
                listener.Changed(its);
            }
        }
    }

    // If the watching ended, hosts that were removed would stay connected.
    private async Task<bool> GuardAsync(string what, Func<Task> work)
    {
        bool isDone = await _chores.TryAsync($"the watch of {what}", CancellationToken.None, work);
        await Task.Delay(isDone ? TimeSpan.Zero : s_afterFailure, store.Time);
        return isDone;
    }

    private sealed class WatchedTarget(TargetId id)
    {
        public TargetId Id => id;

        public List<Listener> Listeners { get; } = [];

        public StoredTarget? Stored { get; set; }

        public bool IsStale { get; set; }

        public bool IsReading { get; set; }
    }

    private sealed class Listener(Target target, Action<Target?> changed)
    {
        public TargetProtocol Protocol { get; } = target.Protocol;

        public Target? Known { get; set; } = target;

        public Action<Target?> Changed => changed;

        /// <summary>The target was read after this listener came.</summary>
        public bool IsCompared { get; set; }
    }

    private sealed class WatchedHost(string name, Action changed)
    {
        public string Name => name;

        public Action Changed => changed;

        public HashSet<TargetId>? Targets { get; set; }

        public bool IsStale { get; set; } = true;

        public bool IsReading { get; set; }
    }

    private sealed class Subscription(Action end) : IDisposable
    {
        public void Dispose() => end();
    }
}
