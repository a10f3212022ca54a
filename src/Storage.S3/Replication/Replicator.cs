using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.S3.Replication;

/// <summary>
/// Copies objects to the buckets that replication rules name. What is to be copied stands in the log of each index
/// shard (<see cref="BucketIndex"/>), where the change of the object itself has put it; an entry goes when its object
/// has arrived. Versions of a key go in their order.
/// </summary>
internal sealed partial class Replicator(
    Pool pool,
    BucketIndex index,
    LocalReplicas here,
    RemoteReplicas elsewhere,
    TimeProvider time,
    ILogger logger
)
{
    private const int AtOnce = 4;
    private const int MostFailures = 10;
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);

    // What other gateways noted and did not send, or was not taken.
    private static readonly TimeSpan s_round = TimeSpan.FromSeconds(30);

    private readonly ConcurrentDictionary<string, bool> _changed = new(StringComparer.Ordinal);
    private readonly WorkLease _lease = new(pool, ReplicationLog.Lease, time);
    private readonly BucketNames _names = new(pool);
    private volatile TaskCompletionSource _woken = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Tells that the log of a bucket has grown.</summary>
    internal void Wake(string bucket)
    {
        _changed[bucket] = true;
        _woken.TrySetResult();
    }

    /// <summary>Goes on until it is told to end.</summary>
    internal async Task RunAsync(CancellationToken cancellation)
    {
        long round = time.GetTimestamp();
        while (true)
        {
            await WaitForWorkAsync(s_round - time.GetElapsedTime(round), cancellation);
            try
            {
                bool isRound = time.GetElapsedTime(round) >= s_round;
                List<string> names = isRound
                    ? await pool.ListNamesAsync(BucketNames.Prefix, cancellation)
                    : [.. _changed.Keys];
                round = isRound ? time.GetTimestamp() : round;
                foreach (string name in names)
                {
                    _changed.TryRemove(name, out _);
                    await SendAsync(name, cancellation);
                }
            }
            catch (Exception error) when (error is not OperationCanceledException)
            {
                LogFailed(logger, error);
            }
        }
    }

    private async Task WaitForWorkAsync(TimeSpan longest, CancellationToken cancellation)
    {
        _woken = new(TaskCreationOptions.RunContinuationsAsynchronously);
        if (_changed.IsEmpty && longest > TimeSpan.Zero)
        {
            await _woken.Task.WaitAsync(longest, time, cancellation).Ended();
        }

        await Task.Delay(s_pause, time, cancellation); // what changes meanwhile goes with it
    }

    /// <summary>Sends what the log of a bucket names.</summary>
    internal async ValueTask SendAsync(string name, CancellationToken cancellation)
    {
        if (
            (await _names.ReadAsync(name, cancellation)).Bucket is not { } bucket
            || ReplicationRule.Of(bucket.Settings).Length == 0
        )
        {
            return;
        }

        await Parallel.ForEachAsync(
            Enumerable.Range(0, bucket.Shards),
            new ParallelOptions { MaxDegreeOfParallelism = AtOnce, CancellationToken = cancellation },
            async (shard, stop) => await SendAsync(bucket, BucketShards.ShardName(bucket, shard), stop)
        );
    }

    private async ValueTask SendAsync(BucketRecord bucket, string shard, CancellationToken cancellation)
    {
        bool isTaken = false;
        var failed = new HashSet<string>(StringComparer.Ordinal);
        try
        {
            await foreach (
                (byte[] name, byte[] value) in pool.EnumerateOmapAsync(shard, IndexNames.Changes, 100, cancellation)
            )
            {
                if (
                    isTaken
                        ? !await _lease.RenewAsync(shard, cancellation)
                        : !await _lease.TryTakeAsync(shard, cancellation)
                )
                {
                    return;
                }

                isTaken = true;
                ChangeRecord change = Json.Read(value, RecordContext.Default.ChangeRecord);
                if (failed.Contains(change.Key))
                {
                    continue; // its versions go in their order
                }

                if (await TrySendAsync(bucket, change, cancellation))
                {
                    // Unless it was changed once more.
                    await pool.ExecuteAsync(
                        shard,
                        new ObjectOperation()
                            .Add(OperationCode.CompareOmap, key: name, value: value)
                            .Add(OperationCode.RemoveOmap, key: name),
                        cancellation,
                        evenIfFull: true
                    );
                }
                else if (failed.Add(change.Key) && failed.Count == MostFailures)
                {
                    return; // as a rule the destination is away
                }
            }
        }
        finally
        {
            if (isTaken)
            {
                await _lease.ReleaseAsync(shard, cancellation);
            }
        }
    }

    private async ValueTask<bool> TrySendAsync(BucketRecord bucket, ChangeRecord change, CancellationToken cancellation)
    {
        try
        {
            BucketRecord now = bucket with { };
            ObjectEntry? entry = await index.FindWholeAsync(now, change.Key, change.VersionId, cancellation);
            if (now.Generation != bucket.Generation)
            {
                return false; // its note is in the new index
            }

            if (entry is null)
            {
                return true; // removed since
            }

            foreach (ReplicaPlace place in ReplicationRule.PlacesOf(bucket.Settings, change.Key, entry))
            {
                if (place.Remote.Length == 0)
                {
                    await here.CopyAsync(bucket, change.Key, entry, place.Bucket, cancellation);
                }
                else if (!change.MayBeSent || !await IsOvertakenAsync(bucket, change.Key, entry, place, cancellation))
                {
                    await elsewhere.CopyAsync(bucket, change.Key, entry, place, cancellation);
                }
            }

            return true;
        }
        catch (Exception error)
            when (error
                    is S3Exception
                        or StaleBucketException
                        or MalformedDataException
                        or HttpRequestException
                        or IOException
            )
        {
            LogNotSent(logger, bucket.Name, change.Key, error.Message);
            return false;
        }
    }

    // Whether a newer version has arrived. Another store would take this one for the newest if it came again.
    private async ValueTask<bool> IsOvertakenAsync(
        BucketRecord bucket,
        string key,
        ObjectEntry entry,
        ReplicaPlace place,
        CancellationToken cancellation
    ) =>
        await index.FindVersionAsync(
            bucket,
            key,
            other =>
                other.VersionId is not null && ReplicationRule.PlacesOf(bucket.Settings, key, other).Contains(place),
            cancellation
        )
            is { } newest
        && newest.Order > entry.Order
        && !await index.HasAsync(bucket, key, IndexNames.Change(newest), cancellation);

    [LoggerMessage(30, LogLevel.Warning, "Replication stopped; it goes on at the next round")]
    private static partial void LogFailed(ILogger logger, Exception error);

    [LoggerMessage(31, LogLevel.Warning, "{Bucket}/{Key} was not replicated, and will be tried again: {Reason}")]
    private static partial void LogNotSent(ILogger logger, string bucket, string key, string reason);
}
