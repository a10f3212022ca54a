using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Events;
using Storage.S3.Import;
using Storage.S3.Protocol;
using Storage.S3.Users;

namespace Storage.S3.Objects;

/// <summary>
/// Removes data that no object refers to any more, once its time has come. An entry is claimed (renamed from <c>g:</c>
/// to <c>d:</c>) before its data goes, so an upload that is committed at the same moment either keeps its data or
/// fails. Every step may be repeated: gateways may collect side by side and die anywhere. They share the shards of each
/// round. A round goes through the shards in the <see cref="GarbageList"/>. In every sixth, one gateway asks each
/// shard in the <see cref="WorkLists"/> whether it has work, for what commands, older gateways and the last seconds of
/// a killed one have not listed.
/// </summary>
internal sealed partial class GarbageCollector(
    Pool index,
    Pool data,
    S3Options options,
    TimeProvider time,
    ChoreRunner chores,
    ILogger logger
)
{
    private const int RoundsPerSweep = 6;

    // Of one bucket in one round, so that garbage does not wait for long.
    private const int MostReshardings = 16;

    // What slow readers have of deleted data while there is no room.
    private static readonly TimeSpan s_shortDelay = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_shortInterval = TimeSpan.FromSeconds(10);

    private readonly GarbageList _list = new(index, time);
    private readonly CollectorUrgency _urgency = new(options, time);

    /// <summary>Shards that may have garbage, with their buckets' names: <see
    /// cref="BucketIndex.ChangedShards"/>.</summary>
    internal ConcurrentDictionary<string, string> Changed { get; init; } = new(StringComparer.Ordinal);

    // Where days are shortened, space has to follow them.
    private bool Hurries =>
        _urgency.IsUrgent
        || Cluster.KnownSettings.LifecycleDay.In(index.Client.Map, TimeSpan.MaxValue) < options.GarbageDelay;

    // Data goes so long before it is due.
    private TimeSpan Advance =>
        Hurries && options.GarbageDelay > s_shortDelay ? options.GarbageDelay - s_shortDelay : default;

    private TimeSpan LongestDelay =>
        options.GarbageDelay > options.AbandonedUploadDelay ? options.GarbageDelay : options.AbandonedUploadDelay;

    /// <summary>A request has found no room. For some minutes, who deletes objects to make some gets it soon.</summary>
    internal void Hurry() => _urgency.OnRefused();

    internal Task RunAsync(TimeSpan interval, CancellationToken cancellation)
    {
        long last = time.GetTimestamp();
        TimeSpan pause = interval < s_shortInterval ? interval : s_shortInterval;
        return chores.RepeatAsync("the collection of garbage", pause, RoundAsync, cancellation);

        async Task RoundAsync()
        {
            await TryAsync("the pools' room", cancellation, () => _urgency.PollAsync(!Changed.IsEmpty, cancellation));
            if (!Hurries && time.GetElapsedTime(last) < interval)
            {
                await ListChangedAsync(cancellation);
                return;
            }

            last = time.GetTimestamp();
            TimeSpan? period = Hurries ? null : interval * 0.9;
            await TryAsync("the buckets", cancellation, async () =>
            {
                long removed = await TryTakeSweepAsync(interval, cancellation)
                    ? await CollectAsync(cancellation, period)
                    : await CollectChangedAsync(period, cancellation);
                if (removed > 0)
                {
                    LogCollected(logger, removed);
                }
            });
        }
    }

    /// <summary>Goes through all buckets once.</summary>
    /// <param name="cancellation">Gives up; what is left is done in the next round.</param>
    /// <param name="period">Leaves out shards that another gateway has taken, and takes others for so long. Without it
    /// all are worked off.</param>
    /// <returns>Data objects removed.</returns>
    internal async ValueTask<long> CollectAsync(CancellationToken cancellation, TimeSpan? period = null)
    {
        List<string> all = await new WorkLists(index).ListObjectsAsync(cancellation);
        var users = new UserStore(index.Client, options, time);
        foreach (string key in Named(UserStore.KeyPrefix))
        {
            await TryAsync($"access key {key}", cancellation, () =>
                users.CheckKeyAsync(key, options.AbandonedUploadDelay, cancellation)
            );
        }

        long removed = await CollectAsync(
            Named(BucketNames.Prefix),
            all.FindAll(name => name.StartsWith(IndexLayout.Prefix, StringComparison.Ordinal)),
            period,
            cancellation
        );
        var sources = new ImportSources(index, time);
        foreach (string bucketId in Named(ImportSources.Prefix))
        {
            await TryAsync($"the import into {bucketId}", cancellation, () =>
                sources.CheckAsync(bucketId, cancellation)
            );
        }

        var orphans = new OrphanedData(index);
        await TryAsync("the data of lost keys", cancellation, async () =>
            removed += await orphans.CollectAsync(data, cancellation)
        );
        return removed;

        List<string> Named(string prefix) =>
            [
                .. all.Where(name => name.StartsWith(prefix, StringComparison.Ordinal))
                    .Select(name => name[prefix.Length..]),
            ];
    }

    /// <summary>Goes once through the shards that any gateway has changed of late, or that still have
    /// garbage.</summary>
    /// <param name="period">Leaves out shards that another gateway has taken, and takes others for so long. Without it
    /// all are worked off.</param>
    /// <param name="cancellation">Gives up; what is left is done in the next round.</param>
    /// <returns>Data objects removed.</returns>
    internal async ValueTask<long> CollectChangedAsync(TimeSpan? period, CancellationToken cancellation)
    {
        await ListChangedAsync(cancellation);
        List<GarbageList.Entry> listed = [];
        await TryAsync("its list", cancellation, async () =>
            listed = await _list.ListAsync(cancellation).ToListAsync(cancellation)
        );

        // What the list did not take is collected all the same.
        KeyValuePair<string, string>[] unlisted = Changed.ToArray();
        long removed = await CollectAsync(
            [.. listed.Select(entry => entry.Bucket).Union(unlisted.Select(shard => shard.Value))],
            [.. listed.Select(entry => entry.Shard).Union(unlisted.Select(shard => shard.Key))],
            period,
            cancellation
        );
        foreach (GarbageList.Entry entry in listed)
        {
            await TryAsync($"the list's entry of {entry.Shard}", cancellation, () =>
                _list.TidyAsync(entry, cancellation)
            );
        }

        return removed;
    }

    private ValueTask ListChangedAsync(CancellationToken cancellation) =>
        TryAsync("the additions to its list", cancellation, () =>
            _list.TakeAsync(Changed, options.GarbageInterval, cancellation)
        );

    // Without room, garbage that is in no list must not wait for an hour. Gateways of release 1.3 list none.
    private async ValueTask<bool> TryTakeSweepAsync(TimeSpan interval, CancellationToken cancellation)
    {
        (string turn, TimeSpan period) =
            !Hurries ? ("collector", interval * RoundsPerSweep)
            : index.Client.Map?.Level >= FormatLevel.Gateways ? ("collector-full", interval)
            : ("collector-full", s_shortInterval);
        bool isTaken = false;
        var turns = new ShardTurns(index, turn, time);
        await TryAsync("the pool", cancellation, async () =>
            isTaken =
                time.Judge().Doubt is null && await turns.TryTakeAsync(WorkLists.ObjectName, period * 0.9, cancellation)
        );
        return isTaken;
    }

    private async ValueTask<long> CollectAsync(
        List<string> names,
        List<string> shards,
        TimeSpan? period,
        CancellationToken cancellation
    )
    {
        long removed = 0;
        var remains = new BucketRemains(index, options, time);
        foreach (string name in names)
        {
            await TryAsync($"bucket {name}", cancellation, () => remains.CheckNameAsync(name, cancellation));
        }

        ILookup<string, int> ranges = shards.ToLookup(IndexLayout.BucketIdOf, IndexLayout.GenerationOf);
        long began = time.GetTimestamp();
        var feeds = new FeedKeeper(index, new BucketStore(index, options, time), time);
        foreach (BucketRecord bucket in remains.Living)
        {
            foreach (FeedMark mark in FeedMark.AllOf(bucket.Settings))
            {
                await TryAsync($"a feed of {bucket.Name}", cancellation, () =>
                    feeds.TrimAsync(bucket, mark, cancellation)
                );
            }

            await TryAsync($"the shards of {bucket.Name}", cancellation, () =>
                ReshardAsync(bucket.Name, [.. ranges[bucket.Id]], began, cancellation)
            );
        }

        var turns = new ShardTurns(index, "collector", time);
        foreach (string shard in shards)
        {
            await TryAsync(shard, cancellation, async () =>
            {
                if (
                    time.Judge().Doubt is null // else the turn is left to a gateway with a right clock
                    && !await remains.IsTidyAsync(shard, cancellation)
                    && !await remains.IsOlderAsync(shard, cancellation)
                    && (period is not { } length || await turns.TryTakeAsync(shard, length, cancellation))
                )
                {
                    await ExpireUploadsAsync(shard, remains, cancellation);
                    removed += await CollectShardAsync(shard, cancellation);
                    await ForgetChangesAsync(shard, remains, cancellation);
                    await remains.CheckShardAsync(shard, cancellation);
                }
            });
        }

        await TryAsync("the index", cancellation, () => remains.FinishAsync(cancellation));
        return removed;
    }

    private async ValueTask ReshardAsync(
        string name,
        HashSet<int> ranges,
        long roundBegan,
        CancellationToken cancellation
    )
    {
        var resharder = new Resharder(index, options, time)
        {
            Begun = () => LogResharding(logger, name),
            Copied = () => LogResharded(logger, name),
            Cut = () => BusyRanges.LogCut(logger, name),

            // The round removes its garbage only after the copies.
            MayRest = () => !_urgency.IsUrgent && time.GetElapsedTime(roundBegan) < options.GarbageInterval / 2,
        };
        try
        {
            for (int done = 0; done < MostReshardings && !_urgency.WasRefused; done++)
            {
                if (!await resharder.CheckAsync(name, cancellation, ranges))
                {
                    break;
                }
            }
        }
        catch (Exception error) when (error is S3Exception or StaleBucketException)
        {
            LogNotResharded(logger, name, error);
        }
    }

    [SuppressMessage("Design", "CA1068", Justification = "A function reads best as the last argument.")]
    private async ValueTask TryAsync(string what, CancellationToken cancellation, Func<ValueTask> action) =>
        await chores.TryAsync($"the garbage collector's work on {what}", cancellation, () => action().AsTask());

    // Uploads end when nobody goes on with them, and when their bucket has gone.
    private async ValueTask ExpireUploadsAsync(string shard, BucketRemains remains, CancellationToken cancellation)
    {
        if (time.Judge() is not { Doubt: null, Now: var now })
        {
            return;
        }

        long limit = (now - options.AbandonedMultipartDelay).ToUnixTimeMilliseconds();
        bool? isGone = null;
        BucketRecord? bucket = remains.IndexedBy(shard);
        await foreach ((byte[] key, byte[] value) in index.EnumerateOmapAsync(shard, "u:", 100, cancellation))
        {
            isGone ??= await remains.IsGoneAsync(shard, cancellation);
            if (bucket is null && !isGone.Value)
            {
                return; // the index is being copied, or another one has taken its place
            }

            if (
                isGone.Value
                || (
                    Json.Read(value, RecordContext.Default.UploadRecord).CreatedUnixMilliseconds < limit
                    && await Multipart.LastPartAsync(index, Multipart.UploadNameOf(shard, key), cancellation) < limit
                )
            )
            {
                ObjectOperation operation = bucket is null
                    ? new ObjectOperation()
                    : BucketShards.WhileOpen(bucket.Settings, shard); // else in the next round
                Multipart.AddAbort(operation, key, value, time.GetUtcNow());
                PoolResult result = await index.ExecuteAsync(shard, operation, cancellation, evenIfFull: true);
                if (result.Code != ResultCode.GuardFailed)
                {
                    result.ThrowUnlessOk(shard);
                }
            }
        }
    }

    // Nobody copies what was in a bucket that has gone.
    private async ValueTask ForgetChangesAsync(string shard, BucketRemains remains, CancellationToken cancellation)
    {
        await foreach ((byte[] key, _) in index.EnumerateOmapAsync(shard, IndexNames.Changes, 100, cancellation))
        {
            if (!await remains.IsGoneAsync(shard, cancellation))
            {
                return;
            }

            ObjectOperation operation = new ObjectOperation().Add(OperationCode.RemoveOmap, key: key);
            (await index.ExecuteAsync(shard, operation, cancellation, evenIfFull: true)).ThrowUnlessOk(shard);
        }
    }

    private async ValueTask<long> CollectShardAsync(string shard, CancellationToken cancellation)
    {
        string bucketId = IndexLayout.BucketIdOf(shard);
        long removed = 0;
        foreach (string prefix in (string[])["d:", "g:"])
        {
            await foreach ((byte[] key, byte[] value) in index.EnumerateOmapAsync(shard, prefix, 100, cancellation))
            {
                Garbage garbage = Json.Read(value, RecordContext.Default.Garbage);
                byte[]? claimed = prefix == "d:" ? key : await ClaimAsync(shard, key, value, cancellation);
                if (claimed is null)
                {
                    continue;
                }

                // The PG may have gone back to an older copy since the round began.
                if (BucketShards.IsOlder(await new BucketShards(index).StateOfAsync(shard, cancellation)))
                {
                    return removed;
                }

                removed += await RemoveDataAsync(shard, bucketId, garbage, cancellation);
                ObjectOperation operation = new ObjectOperation().Add(OperationCode.RemoveOmap, key: claimed);
                (await index.ExecuteAsync(shard, operation, cancellation, evenIfFull: true)).ThrowUnlessOk(shard);
            }
        }

        return removed;
    }

    private async ValueTask<byte[]?> ClaimAsync(string shard, byte[] key, byte[] value, CancellationToken cancellation)
    {
        string text = Encoding.UTF8.GetString(key);
        string[] parts = text.Split(':');
        if (
            parts.Length != 3
            || !long.TryParse(parts[1], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out long due)
            || time.Judge() is not { Doubt: null, Now: var now }
        )
        {
            return null;
        }

        // An entry that a wrong clock has put off gets a new date, so that its space is not held for years.
        bool isPutOff = due > (now + LongestDelay + TimeSpan.FromDays(1)).ToUnixTimeMilliseconds();
        if (!isPutOff && due > (now + Advance).ToUnixTimeMilliseconds())
        {
            return null;
        }

        byte[] name = isPutOff
            ? IndexNames.Garbage(now + LongestDelay, parts[2])
            : Encoding.UTF8.GetBytes("d:" + parts[2]);
        var note = new DataNote(shard, key, value, name);
        PoolResult result = await note.ClaimAsync(index, cancellation);
        if (result.Code == ResultCode.GuardFailed)
        {
            return null;
        }

        result.ThrowUnlessOk(shard);
        return isPutOff ? null : note.Claimed;
    }

    private async ValueTask<long> RemoveDataAsync(
        string shard,
        string bucketId,
        Garbage garbage,
        CancellationToken cancellation
    )
    {
        long removed = 0;
        foreach (Segment segment in garbage.Segments)
        {
            removed += await Chunks.RemoveAsync(data, bucketId, segment, cancellation);
        }

        if (garbage.UploadId is not null)
        {
            string upload = Multipart.UploadName(bucketId, garbage.UploadId);
            if (!garbage.KeepsData)
            {
                removed += await RemovePartsAsync(shard, bucketId, upload, cancellation);
            }

            PoolResult result = await index.RemoveAsync(upload, cancellation);
            if (result.Code != ResultCode.NotFound)
            {
                result.ThrowUnlessOk(upload);
            }
        }

        return removed;
    }

    // Parts that are being written at this moment end, or give up, later than this: they become garbage of their own.
    private async ValueTask<long> RemovePartsAsync(
        string shard,
        string bucketId,
        string upload,
        CancellationToken cancellation
    )
    {
        long removed = 0;
        var unfinished = new List<Segment>();
        await Multipart.CloseAsync(index, upload, cancellation);
        await foreach (Segment segment in Multipart.AllDataAsync(index, upload, cancellation))
        {
            if (segment.IsBeingWritten)
            {
                unfinished.Add(segment);
            }
            else
            {
                removed += await Chunks.RemoveAsync(data, bucketId, segment, cancellation);
            }
        }

        if (unfinished.Count > 0)
        {
            byte[] key = IndexNames.Garbage(time.GetUtcNow() + options.AbandonedUploadDelay, Multipart.NewGarbageId());
            byte[] value = Json.Write(new Garbage { Segments = [.. unfinished] }, RecordContext.Default.Garbage);
            ObjectOperation operation = new ObjectOperation().Add(OperationCode.SetOmap, key: key, value: value);
            (await index.ExecuteAsync(shard, operation, cancellation, evenIfFull: true)).ThrowUnlessOk(shard);
        }

        return removed;
    }

    [LoggerMessage(1, LogLevel.Information, "Removed {Count} data objects of deleted or replaced S3 objects")]
    private static partial void LogCollected(ILogger logger, long count);

    [LoggerMessage(6, LogLevel.Information, "Bucket {Name} is getting new index shards")]
    private static partial void LogResharding(ILogger logger, string name);

    [LoggerMessage(4, LogLevel.Information, "Bucket {Name} has new index shards")]
    private static partial void LogResharded(ILogger logger, string name);

    [LoggerMessage(5, LogLevel.Warning, "Bucket {Name} keeps its index, which should have other shards")]
    private static partial void LogNotResharded(ILogger logger, string name, Exception error);
}
