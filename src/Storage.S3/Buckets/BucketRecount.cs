using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Users;

namespace Storage.S3.Buckets;

/// <summary>
/// Counts a bucket's index and corrects its <see cref="ShardCounters"/>, while the bucket is written to. No writer
/// waits for it.
/// <list type="number">
/// <item>The bucket's settings name the count. From then on each change adds to the counters, and also notes what it
/// has added for each entry.</item>
/// <item>Each page of entries is read together with the notes for the same names. An entry less its note is what the
/// entry was when the count began, whenever it is read. The counters less the sum of all notes are what they were
/// then.</item>
/// <item>The difference of the two is added to the shard's counters, once.</item>
/// <item>The settings say that the counters are right, and the notes are removed.</item>
/// </list>
/// Several processes may work on the same count, and die anywhere: the next one goes on with the shards that are left.
/// </summary>
internal sealed class BucketRecount(Pool pool, TimeProvider time)
{
    private const int PageSize = 1000;
    private const int ShardsAtOnce = 4;
    private const int MostAttempts = 100;
    private static readonly TimeSpan s_turn = TimeSpan.FromMinutes(5);

    private readonly BucketNames _names = new(pool);
    private readonly BucketShards _shards = new(pool);

    /// <summary>Tells other gateways to leave a bucket's count alone for some minutes.</summary>
    /// <returns>False if another one has told so.</returns>
    internal ValueTask<bool> TryTakeTurnAsync(BucketRecord bucket, CancellationToken cancellation) =>
        new ShardTurns(pool, WorkLists.Counts, time).TryTakeAsync(bucket.Layout.FirstShard, s_turn, cancellation);

    /// <summary>Counts a bucket, or goes on with the count that has begun.</summary>
    /// <param name="known">The bucket; the record may be out of date.</param>
    /// <param name="progress">Hears the share of the shards that is done, 0 to 1; or null.</param>
    /// <param name="cancellation">Gives up; a gateway ends the count later.</param>
    /// <returns>What was added to the counters; null if another process has ended the count meanwhile.</returns>
    /// <exception cref="StaleBucketException">The bucket is gone.</exception>
    /// <exception cref="S3Exception">An upgrade is not finished, or the index is being resharded.</exception>
    internal async ValueTask<QuotaAmount?> RunAsync(
        BucketRecord known,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        await pool.ExpectLevelAsync(FormatLevel.BucketCounters, cancellation);
        await new WorkLists(pool).AddAsync(WorkLists.AllEntriesOf(known), cancellation);
        (BucketRecord bucket, string id) = await BeginAsync(known, cancellation);
        string[] shards = bucket.Layout.AllShards;
        int done = 0;
        QuotaAmount?[] corrections = await Tasks.MapAsync(shards, ShardsAtOnce, async shard =>
        {
            QuotaAmount? correction = await CorrectAsync(bucket with { }, id, shard, cancellation);
            progress?.Invoke((double)Interlocked.Increment(ref done) / shards.Length);
            return correction;
        });
        if (corrections.Contains(null))
        {
            return null;
        }

        bucket = await ChangeAsync(known, now => now.Settings.CountId == id, null, cancellation);
        await Tasks.ForEachAsync(shards, ShardsAtOnce, async shard =>
        {
            BucketRecord own = bucket with { };
            await _shards.OpenAsync(own, shard, cancellation);
            await RemoveNotesAsync(pool, own, shard, cancellation);
        });
        return QuotaAmount.Sum(corrections.Select(one => one.GetValueOrDefault()));
    }

    /// <summary>Removes the notes of counts from a shard, unless one is under way or the record is out of
    /// date.</summary>
    internal static async ValueTask RemoveNotesAsync(
        Pool pool,
        BucketRecord bucket,
        string shard,
        CancellationToken cancellation
    )
    {
        if (bucket.Settings is { CountId: null } settings)
        {
            ObjectOperation remove = BucketShards
                .WhileOpen(settings, shard)
                .Add(OperationCode.RemoveOmapRange, key: "a:"u8, value: "a;"u8);
            PoolResult result = await pool.ExecuteAsync(shard, remove, cancellation, evenIfFull: true);
            if (result.Code != ResultCode.GuardFailed)
            {
                result.ThrowUnlessOk(shard);
            }
        }
    }

    private async ValueTask<(BucketRecord Bucket, string Id)> BeginAsync(
        BucketRecord known,
        CancellationToken cancellation
    )
    {
        BucketRecord bucket = await ChangeAsync(
            known,
            now => now is { Settings.CountId: null, Next: null },
            RandomText.Hex(16),
            cancellation
        );
        return bucket.Settings.CountId is { } id
            ? (bucket, id)
            : throw new S3Exception(
                S3Error.ServiceUnavailable,
                $"The index of bucket {bucket.Name} is being resharded. Count it again in some minutes."
            );
    }

    // Begins or ends a count, if the bucket is in the state for that. Returns the bucket as it is then.
    private async ValueTask<BucketRecord> ChangeAsync(
        BucketRecord known,
        Func<BucketRecord, bool> applies,
        string? countId,
        CancellationToken cancellation
    )
    {
        for (int attempt = 0; attempt < MostAttempts; attempt++)
        {
            NameState state = await _names.ReadAsync(known.Name, cancellation);
            if (state.Bucket is not { } bucket || bucket.Id != known.Id)
            {
                throw new StaleBucketException(known);
            }

            if (!applies(bucket))
            {
                return bucket;
            }

            bucket = bucket with { Settings = bucket.Settings.WithCount(RandomText.Hex(16), countId) };
            if (await _names.ReplaceAsync(state, bucket, cancellation))
            {
                return bucket;
            }
        }

        throw new S3Exception(S3Error.ServiceUnavailable, $"The settings of bucket {known.Name} keep changing.");
    }

    // Returns what was added to the counters of the shard and of its uploads; null if the count is over.
    private async ValueTask<QuotaAmount?> CorrectAsync(
        BucketRecord bucket,
        string id,
        string shard,
        CancellationToken cancellation
    )
    {
        byte[] done = ShardCounters.CorrectionOf(id);
        QuotaAmount? correction = null;
        while (true)
        {
            // From here on, no change of the shard goes without a note.
            await _shards.OpenAsync(bucket, shard, cancellation);
            if (bucket.Settings.CountId != id)
            {
                return null;
            }

            if (await pool.GetOmapAsync(shard, done, cancellation) is { } added)
            {
                return ShardCounters.Decode(added) + await CorrectUploadsAsync(shard, cancellation);
            }

            // Notes are removed only from a shard that names later settings. So if this guard holds, all were there.
            correction ??= await FindCorrectionAsync(shard, id, cancellation);
            ObjectOperation correct = BucketShards
                .WhileOpen(bucket.Settings, shard)
                .Add(OperationCode.CompareOmap, key: done)
                .Add(OperationCode.SetOmap, key: done, value: ShardCounters.Encode(correction.Value));
            ShardCounters.Add(correct, ShardCounters.Total, correction.Value);
            PoolResult result = await pool.ExecuteAsync(shard, correct, cancellation, evenIfFull: true);
            if (result.Code != ResultCode.GuardFailed)
            {
                result.ThrowUnlessOk(shard);
            }
        }
    }

    private async ValueTask<QuotaAmount> FindCorrectionAsync(string shard, string id, CancellationToken cancellation)
    {
        QuotaAmount entries = default;
        foreach (string kind in ShardCounters.Kinds)
        {
            byte[] prefix = Encoding.UTF8.GetBytes(kind);
            for (byte[]? from = prefix; from is not null; )
            {
                (QuotaAmount page, from) = await CountPageAsync(shard, id, prefix, from, cancellation);
                entries += page;
            }
        }

        ObjectOperation read = ShardCounters.AddRead(new ObjectOperation(), ShardCounters.Total);
        using OperationResult result = await pool.RunAsync(
            shard,
            ShardCounters.AddRead(read, ShardCounters.AddedSince(id)),
            cancellation
        );
        PoolResult.ThrowUnlessOk(result.Result, shard);
        return entries - (ShardCounters.Take(result, 0) ?? default) + (ShardCounters.Take(result, 1) ?? default);
    }

    // What some entries were when the count began, and the name to go on from; null at the end.
    private async ValueTask<(QuotaAmount Sum, byte[]? Next)> CountPageAsync(
        string shard,
        string id,
        byte[] prefix,
        byte[] from,
        CancellationToken cancellation
    )
    {
        byte[] ofNotes = ShardCounters.NotesOf(id);
        ObjectOperation read = new ObjectOperation()
            .Add(OperationCode.ListOmap, length: PageSize, key: from, value: prefix)
            .Add(OperationCode.ListOmap, length: PageSize, key: [.. ofNotes, .. from], value: [.. ofNotes, .. prefix]);
        using OperationResult result = await pool.RunAsync(shard, read, cancellation);
        PoolResult.ThrowUnlessOk(result.Result, shard);
        OmapPage entries = result.OmapOf(0);
        OmapPage notes = result.OmapOf(1);

        // Where one of the two pages ends, the rest of the other is left for the next read.
        byte[]? next = entries.More ? entries.NextKey() : null;
        if (notes.More && IsBefore(notes.NextKey().AsSpan(ofNotes.Length)))
        {
            next = notes.NextKey()[ofNotes.Length..];
        }

        QuotaAmount sum = default;
        foreach ((byte[] name, byte[] value) in entries.Entries)
        {
            sum += IsBefore(name) ? ShardCounters.AmountOf(name, value) : default;
        }

        foreach ((byte[] name, byte[] value) in notes.Entries)
        {
            sum -= IsBefore(name.AsSpan(ofNotes.Length)) ? ShardCounters.Decode(value) : default;
        }

        return (sum, next);

        bool IsBefore(ReadOnlySpan<byte> name) => next is null || name.SequenceCompareTo(next) < 0;
    }

    private async ValueTask<QuotaAmount> CorrectUploadsAsync(string shard, CancellationToken cancellation)
    {
        long bytes = 0;
        await foreach ((byte[] key, _) in pool.EnumerateOmapAsync(shard, IndexNames.Uploads, PageSize, cancellation))
        {
            bytes += await UploadCounter.CorrectAsync(pool, Multipart.UploadNameOf(shard, key), cancellation);
        }

        return new QuotaAmount(0, bytes);
    }
}
