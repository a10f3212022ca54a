using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Storage.Reactor;
using Storage.S3.Backend;

namespace Storage.S3.Buckets;

/// <summary>
/// Cuts ranges of ascending keys within seconds after they are full (<see cref="Resharder"/>). The collector would do
/// that too, but between two of its rounds a range can get many times the keys that it should have. Only ranges that
/// this gateway changes often are checked, so the work follows the writes and not the number of buckets.
/// </summary>
internal sealed partial class BusyRanges(Pool pool, S3Options options, TimeProvider time, ILogger logger)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(2);

    // A range of eight shards is checked some 128 times while it fills.
    private readonly int _changesPerCheck = Math.Max(1, options.MostShardEntries / 16);
    private readonly ConcurrentDictionary<string, string> _busy = new(StringComparer.Ordinal);

    // Full ranges whose keys do not ascend, and when that was found. Finding it out reads a whole shard.
    private readonly Dictionary<(string Bucket, int Generation), long> _leftToCollector = [];
    private long _changes;

    /// <summary>Counts a change of a shard. Safe for use from any thread.</summary>
    internal void OnChanged(string shard, string bucketName)
    {
        if (Interlocked.Increment(ref _changes) % _changesPerCheck == 0)
        {
            _busy[shard] = bucketName;
        }
    }

    /// <summary>Goes on until it is told to end.</summary>
    internal Task RunAsync(ChoreRunner chores, CancellationToken cancellation) =>
        chores.RepeatAsync(
            "the check of busy indexes",
            s_period,
            () => RunOnceAsync(chores, cancellation),
            cancellation
        );

    /// <summary>Checks the ranges that were busy since the last call, which must have ended.</summary>
    internal async Task RunOnceAsync(ChoreRunner chores, CancellationToken cancellation)
    {
        foreach (((string, int) range, long since) in _leftToCollector)
        {
            if (time.GetElapsedTime(since) > options.GarbageInterval)
            {
                _leftToCollector.Remove(range);
            }
        }

        var ranges = new HashSet<(string Bucket, int Generation)>();
        foreach (string shard in _busy.Keys.Order(StringComparer.Ordinal))
        {
            _busy.TryRemove(shard, out string? name);
            ranges.Add((name!, IndexLayout.GenerationOf(shard)));
        }

        foreach ((string name, int generation) in ranges.Where(range => !_leftToCollector.ContainsKey(range)))
        {
            var resharder = new Resharder(pool, options, time)
            {
                Cut = () => LogCut(logger, name),
                CopyNeeded = () => _leftToCollector[(name, generation)] = time.GetTimestamp(),
            };
            await chores.TryAsync($"the check of the index of bucket {name}", cancellation, () =>
                resharder.CheckAsync(name, cancellation, new HashSet<int> { generation }).AsTask()
            );
        }
    }

    [LoggerMessage(40, LogLevel.Information, "Bucket {Name} has a new range of index shards for its ascending keys")]
    internal static partial void LogCut(ILogger logger, string name);
}
