using System.Collections.Concurrent;
using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using Storage.Reactor;
using Storage.S3.Backend;
using Storage.S3.Buckets;

namespace Storage.S3.Replication;

/// <summary>A note that this gateway has put into a replication log.</summary>
/// <param name="Bucket">The bucket's name.</param>
/// <param name="Shard">The index shard.</param>
/// <param name="Name">The note's key there.</param>
/// <param name="Places">Where its version goes.</param>
internal sealed record LoggedChange(string Bucket, string Shard, byte[] Name, ReplicaPlace[] Places);

/// <summary>
/// Copies objects to the buckets that replication rules name. What is to be copied stands in the log of each index
/// shard (<see cref="BucketIndex"/>), where the change of the object itself has put it. Each pair of a bucket and a
/// destination has a task of its own while it has work, so a destination that is away or silent keeps no other waiting.
/// </summary>
internal sealed class Replicator(
    Pool pool,
    BucketIndex index,
    LocalReplicas here,
    RemoteReplicas elsewhere,
    TimeProvider time,
    ChoreRunner chores,
    ILogger logger
)
{
    private const int ShardsAtOnce = 4;

    // What changes meanwhile goes with the same pass.
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_pauseAfterFailure = TimeSpan.FromSeconds(5);

    // What other gateways noted and did not send, or was not taken.
    private static readonly TimeSpan s_round = TimeSpan.FromSeconds(30);

    private readonly ShardSender _shards = new(pool, new VersionSender(pool, index, here, elsewhere), time, logger);
    private readonly BucketNames _names = new(pool);
    private readonly Channel<Route> _wanted = Channel.CreateUnbounded<Route>();

    // Routes that have work, or a place to go on from. Also the lock of their work.
    private readonly Dictionary<(string Bucket, ReplicaPlace Place), Route> _routes = [];

    /// <summary>Tells that the log of a bucket has grown.</summary>
    internal void Wake(LoggedChange change)
    {
        lock (_routes)
        {
            foreach (ReplicaPlace place in change.Places)
            {
                Start(change.Bucket, place).AddFresh(change.Shard, change.Name);
            }
        }
    }

    /// <summary>Goes on until it is told to end.</summary>
    internal async Task RunAsync(CancellationToken cancellation)
    {
        HashSet<Task> running =
        [
            chores.RepeatAsync(
                "the search for objects to replicate",
                s_round,
                () => SearchAsync(cancellation),
                cancellation
            ),
        ];
        int tidyAt = 16;
        try
        {
            await foreach (Route route in _wanted.Reader.ReadAllAsync(cancellation))
            {
                running.Add(ServeAsync(route, cancellation));
                if (running.Count >= tidyAt)
                {
                    running.RemoveWhere(task => task.IsCompletedSuccessfully);
                    tidyAt = 16 + (running.Count * 2);
                }
            }
        }
        finally
        {
            await Task.WhenAll(running);
        }
    }

    /// <summary>Sends what the log of a bucket names.</summary>
    internal async ValueTask SendAsync(string name, CancellationToken cancellation)
    {
        if ((await _names.ReadAsync(name, cancellation)).Bucket is { } bucket)
        {
            await Task.WhenAll(
                PlacesOf(bucket).Select(place => PassAsync(bucket, new Route(name, place), null, cancellation))
            );
        }
    }

    private static IEnumerable<ReplicaPlace> PlacesOf(BucketRecord? bucket) =>
        bucket is null ? [] : ReplicationRule.Of(bucket.Settings).Select(rule => rule.Destination).Distinct();

    private Route Start(string bucket, ReplicaPlace place)
    {
        if (!_routes.TryGetValue((bucket, place), out Route? route))
        {
            _routes[(bucket, place)] = route = new Route(bucket, place);
        }

        if (!route.IsServed)
        {
            route.IsServed = true;
            _wanted.Writer.TryWrite(route);
        }

        return route;
    }

    private async Task SearchAsync(CancellationToken cancellation)
    {
        await foreach (string name in new WorkLists(pool).ListAsync(WorkLists.Replication, cancellation))
        {
            await chores.TryAsync($"the reading of the replication rules of {name}", cancellation, () =>
                StartAllAsync(name)
            );
        }

        // These end if their rule or their bucket has gone.
        lock (_routes)
        {
            foreach (Route route in _routes.Values.Where(route => !route.IsServed))
            {
                Start(route.Bucket, route.Place).WantsAll = true;
            }
        }

        async Task StartAllAsync(string name)
        {
            ReplicaPlace[] places = [.. PlacesOf((await _names.ReadAsync(name, cancellation)).Bucket)];
            lock (_routes)
            {
                Array.ForEach(places, place => Start(name, place).WantsAll = true);
            }
        }
    }

    private async Task ServeAsync(Route route, CancellationToken cancellation)
    {
        bool hasFailed = false;
        while (true)
        {
            await Task.Delay(hasFailed ? s_pauseAfterFailure : s_pause, time, cancellation);
            Dictionary<string, byte[]> fresh;
            bool wantsAll;
            lock (_routes)
            {
                (fresh, route.Fresh) = (route.Fresh, []);
                (wantsAll, route.WantsAll) = (route.WantsAll, false);
            }

            await chores.TryAsync($"the replication of bucket {route.Bucket}", cancellation, async () =>
            {
                BucketRecord? bucket = (await _names.ReadAsync(route.Bucket, cancellation)).Bucket;
                if (!PlacesOf(bucket).Contains(route.Place))
                {
                    route.Stops.Clear();
                    return;
                }

                hasFailed = !await PassAsync(bucket!, route, fresh, cancellation);
                hasFailed |= wantsAll && !await PassAsync(bucket!, route, null, cancellation);
            });
            lock (_routes)
            {
                if (!route.WantsAll && route.Fresh.Count == 0)
                {
                    route.IsServed = false;
                    if (route.Stops.IsEmpty)
                    {
                        _routes.Remove((route.Bucket, route.Place));
                    }

                    return;
                }
            }
        }
    }

    // Goes through the fresh notes of some shards, or through all notes of all. False if a pass gave up.
    private async Task<bool> PassAsync(
        BucketRecord bucket,
        Route route,
        Dictionary<string, byte[]>? fresh,
        CancellationToken cancellation
    )
    {
        bool hasFailed = false;
        IndexLayout layout = bucket.Layout;
        foreach (string gone in route.Stops.Keys.Where(shard => !layout.Has(shard)))
        {
            route.Stops.TryRemove(gone, out _);
        }

        await Parallel.ForEachAsync(
            fresh?.Keys.Where(layout.Has) ?? layout.AllShards,
            new ParallelOptions { MaxDegreeOfParallelism = ShardsAtOnce, CancellationToken = cancellation },
            async (shard, _) =>
            {
                if (await (fresh is null ? SendAllAsync(shard) : SendFreshAsync(shard)) == PassEnd.GaveUp)
                {
                    hasFailed = true;
                }
            }
        );
        return !hasFailed;

        async Task<PassEnd> SendFreshAsync(string shard)
        {
            (PassEnd end, byte[] next) = await _shards.SendAsync(
                bucket,
                shard,
                route.Place,
                fresh[shard],
                cancellation
            );
            if (end == PassEnd.Interrupted)
            {
                lock (_routes)
                {
                    route.AddFresh(shard, next);
                }
            }

            return end;
        }

        // A pass goes on where the last one gave up, so notes that always fail do not hide those behind them.
        async Task<PassEnd> SendAllAsync(string shard)
        {
            byte[] from = route.Stops.TryRemove(shard, out byte[]? stop) ? stop : [];
            (PassEnd end, byte[] next) = await _shards.SendAsync(bucket, shard, route.Place, from, cancellation);
            if (end == PassEnd.GaveUp)
            {
                route.Stops[shard] = next;
            }

            return end == PassEnd.Finished && from.Length > 0 ? await SendAllAsync(shard) : end;
        }
    }

    // One bucket and one of its destinations.
    private sealed class Route(string bucket, ReplicaPlace place)
    {
        internal string Bucket => bucket;

        internal ReplicaPlace Place => place;

        internal bool IsServed { get; set; }

        internal bool WantsAll { get; set; }

        /// <summary>By shard, the first of the notes that this gateway has written since the last pass.</summary>
        internal Dictionary<string, byte[]> Fresh { get; set; } = [];

        /// <summary>By shard, where the last pass through all notes gave up.</summary>
        internal ConcurrentDictionary<string, byte[]> Stops { get; } = new(StringComparer.Ordinal);

        internal void AddFresh(string shard, byte[] name)
        {
            if (!Fresh.TryGetValue(shard, out byte[]? first) || name.AsSpan().SequenceCompareTo(first) < 0)
            {
                Fresh[shard] = name;
            }
        }
    }
}
