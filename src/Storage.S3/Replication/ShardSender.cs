using System.Collections.Concurrent;
using System.Text;
using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.S3.Replication;

/// <summary>How a pass through the log of a shard has ended.</summary>
internal enum PassEnd
{
    /// <summary>It has tried every note.</summary>
    Finished,

    /// <summary>It has to be repeated: another gateway has the shard, or the bucket's settings have changed.</summary>
    Interrupted,

    /// <summary>Too many notes have failed.</summary>
    GaveUp,
}

/// <summary>Goes through the log of one index shard for one destination.</summary>
internal sealed partial class ShardSender(Pool pool, VersionSender versions, TimeProvider time, ILogger logger)
{
    private const int PageSize = 100;

    // A pass gives up after so many notes in a row for which the destination did not answer, or so many refusals.
    private const int MostOutages = 3;
    private const int MostRefusals = 100;

    // Passes at a time for each other store, and for this cluster. A silent store takes only its own.
    private const int PassesPerStore = 32;

    private static readonly byte[] s_log = Encoding.UTF8.GetBytes(IndexNames.Changes);

    private readonly SharedLeases _leases = new(new WorkLease(pool, ReplicationLog.Lease, time), time);
    private readonly ConcurrentDictionary<string, SemaphoreSlim> _turns = new(StringComparer.Ordinal);

    /// <summary>Sends what a destination is owed by the notes from some key on.</summary>
    /// <param name="bucket">The bucket.</param>
    /// <param name="shard">One of its shards.</param>
    /// <param name="place">The destination.</param>
    /// <param name="from">The first note's key; empty for the beginning.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>How it ended, and the key from which a later pass can go on.</returns>
    internal async Task<(PassEnd End, byte[] Next)> SendAsync(
        BucketRecord bucket,
        string shard,
        ReplicaPlace place,
        byte[] from,
        CancellationToken cancellation
    )
    {
        SemaphoreSlim turns = _turns.GetOrAdd(place.Remote, _ => new SemaphoreSlim(PassesPerStore));
        SharedLeases.Hold? lease = null;
        var failures = new Failures();
        try
        {
            for (bool hasMore = true; hasMore; )
            {
                await turns.WaitAsync(cancellation);
                try
                {
                    OmapPage? page = await pool.ListOmapAsync(shard, from, s_log, PageSize, cancellation);
                    KeyValuePair<byte[], byte[]>[] notes =
                    [
                        .. page?.Entries.Where(note => Concerns(bucket, note.Value, place)) ?? [],
                    ];
                    if (notes.Length > 0 && lease is null)
                    {
                        // The page is read again: the gateway that had the lease may have sent it meanwhile.
                        if ((lease = await _leases.TryTakeAsync(shard, cancellation)) is null)
                        {
                            return (PassEnd.Interrupted, from);
                        }

                        continue;
                    }

                    foreach ((byte[] name, byte[] value) in notes)
                    {
                        if (
                            !lease!.IsHeld
                            || !await TrySendAsync(bucket, shard, name, value, place, failures, cancellation)
                        )
                        {
                            return (PassEnd.Interrupted, name);
                        }

                        if (failures.Outages == MostOutages || failures.Refusals == MostRefusals)
                        {
                            return (PassEnd.GaveUp, [.. name, 0]);
                        }
                    }

                    hasMore = page is { More: true };
                    from = page?.NextKey() ?? [];
                }
                finally
                {
                    turns.Release();
                }
            }

            return (PassEnd.Finished, []);
        }
        catch (Exception error) when (!cancellation.IsCancellationRequested)
        {
            LogNotRead(logger, bucket.Name, error);
            return (PassEnd.GaveUp, from);
        }
        finally
        {
            if (lease is not null)
            {
                await lease.DisposeAsync();
            }
        }
    }

    // A note that only other destinations can be waiting for is passed over without reading its version.
    private static bool Concerns(BucketRecord bucket, byte[] value, ReplicaPlace place)
    {
        try
        {
            ChangeRecord note = Json.Read(value, RecordContext.Default.ChangeRecord);
            ReplicaPlace[] waiting =
            [
                .. ReplicationRule
                    .Of(bucket.Settings)
                    .Where(rule => rule.Covers(note.Key) && note.Served?.Contains(rule.Destination.ToString()) != true)
                    .Select(rule => rule.Destination),
            ];
            return waiting.Length == 0 || waiting.Contains(place);
        }
        catch (MalformedDataException)
        {
            return true; // sending it reports that, and goes on with the next
        }
    }

    // False if the bucket has changed.
    private async ValueTask<bool> TrySendAsync(
        BucketRecord bucket,
        string shard,
        byte[] name,
        byte[] value,
        ReplicaPlace place,
        Failures failures,
        CancellationToken cancellation
    )
    {
        try
        {
            await versions.SendAsync(bucket, shard, name, value, place, cancellation);
            failures.Outages = 0;
        }
        catch (StaleBucketException stale) when (stale.Bucket.Id == bucket.Id)
        {
            return false;
        }
        catch (Exception error) when (!cancellation.IsCancellationRequested)
        {
            if (!failures.IsLogged)
            {
                failures.IsLogged = true;
                LogNotSent(logger, bucket.Name, Encoding.UTF8.GetString(value), place, error.Message);
            }

            bool isRefusal =
                error
                is MalformedDataException
                    or S3Exception { Error: { Status: (< 500 and not 429) or 501, Code: not "NoSuchBucket" } };
            failures.Refusals += isRefusal ? 1 : 0;
            failures.Outages = isRefusal ? 0 : failures.Outages + 1;
        }

        return true;
    }

    [LoggerMessage(
        31,
        LogLevel.Warning,
        "Versions of {Bucket} wait for {Place}, and will be tried again: {Reason} The first is {Note}"
    )]
    private static partial void LogNotSent(
        ILogger logger,
        string bucket,
        string note,
        ReplicaPlace place,
        string reason
    );

    [LoggerMessage(32, LogLevel.Warning, "A part of the replication log of {Bucket} waits for the next round")]
    private static partial void LogNotRead(ILogger logger, string bucket, Exception error);

    private sealed class Failures
    {
        internal int Outages { get; set; }

        internal int Refusals { get; set; }

        internal bool IsLogged { get; set; }
    }
}
