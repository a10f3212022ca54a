using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Protocol;

namespace Storage.S3.Buckets;

/// <summary>An index shard or a record that is lost, and that no operator has accepted yet.</summary>
/// <param name="Bucket">The bucket's name; empty for a record that is no bucket's.</param>
/// <param name="Name">The stored object.</param>
/// <param name="IsOlder">An older version is left, which may lack acknowledged writes.</param>
/// <param name="Keys">The keys of a shard; null for a record.</param>
public sealed record IndexLoss(string Bucket, string Name, bool IsOlder, ShardKeys? Keys);

/// <summary>The keys that a shard holds: one in <paramref name="Shards"/> of those in a range.</summary>
/// <param name="From">No key of the range is smaller; empty for the first range.</param>
/// <param name="To">All keys of the range are smaller; empty for the last range.</param>
/// <param name="Shards">Over how many shards the range is spread, by a hash of the key.</param>
/// <param name="Range">The range's position, from 1.</param>
/// <param name="Ranges">How many ranges the bucket has.</param>
public sealed record ShardKeys(string From, string To, int Shards, int Range, int Ranges);

/// <summary>Work on a bucket that has begun and not ended.</summary>
/// <param name="Bucket">The bucket's name.</param>
/// <param name="Work"><c>removal</c> or <c>resharding</c>.</param>
/// <param name="Progress">Changes whenever the work has made progress.</param>
public sealed record UnfinishedWork(string Bucket, string Work, string Progress);

/// <summary>What a <see cref="LossAudit"/> has found.</summary>
/// <param name="Losses">What waits for an operator.</param>
/// <param name="Unfinished">Work that is under way, or has stopped.</param>
/// <param name="Unchecked">The records that could not be read, or whose buckets' shards could not.</param>
public sealed record AuditFindings(
    IReadOnlyList<IndexLoss> Losses,
    IReadOnlyList<UnfinishedWork> Unfinished,
    IReadOnlyList<string> Unchecked
);

/// <summary>Finds the index shards and records that are lost, restores the records that have a place left, and accepts
/// the other losses for an operator. It continues on the caller's synchronization context. Each method throws an
/// <see cref="S3Exception"/> if a PG does not answer.</summary>
/// <param name="client">The way to the cluster.</param>
/// <param name="options">Names the index pool.</param>
/// <param name="time">The clock.</param>
public sealed class LossAudit(IObjectClient client, S3Options options, TimeProvider time)
{
    private const int AtOnce = 8;

    private readonly Pool _index = Pool.OfIndex(client, options, time).For(DataUsage.Background);

    /// <summary>Checks all records and the shards of all buckets. It lists the index pool for that.</summary>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="bucket">Leaves all other buckets out; null for none.</param>
    public async Task<AuditFindings> RunAsync(CancellationToken cancellation, string? bucket = null)
    {
        List<string> all = await _index.ListNamesAsync("", cancellation);
        string[] records =
        [
            .. all.Where(name => BucketObjects.IsRecord(name) && (bucket is null || IsNeededBy(bucket, name)))
                .Order(StringComparer.Ordinal),
        ];
        bool hasCopies = await _index.HasLevelAsync(FormatLevel.S3SecondPlaces, cancellation);
        Checked?[] results = await Tasks.MapAsync(records, AtOnce, record =>
            CheckAsync(record, hasCopies, cancellation)
        );
        Checked[] found = [.. results.OfType<Checked>()];
        string[] left = [.. records.Where((_, i) => results[i] is null)];
        List<IndexLoss> losses = [.. found.SelectMany(one => one.Losses)];
        HashSet<string?> living = [.. found.Select(one => one.BucketId)];
        foreach (IGrouping<string, string> shards in bucket is null && left.Length == 0 ? ShardsByBucket(all) : [])
        {
            if (!living.Contains(shards.Key) && await FindOrphanAsync(shards, cancellation) is { } name)
            {
                var loss = new IndexLoss(name, BucketNames.ObjectName(name), IsOlder: false, null);
                losses.AddRange(losses.Exists(one => one.Name == loss.Name) ? [] : [loss]);
                RecordPlace place = await RecordPlace.LookAsync(_index, loss.Name, cancellation);
                if (hasCopies && place.State is null)
                {
                    await place.TryTurnAsync(KeptRecord.Lost, cancellation);
                }
            }
        }

        if (all.Count > 0 && !all.Contains(WorkLists.ObjectName))
        {
            await new WorkLists(_index).DoubtAsync(cancellation);
        }

        return new AuditFindings(losses, [.. found.Select(one => one.Work).OfType<UnfinishedWork>()], left);
    }

    /// <summary>Accepts the losses of a bucket, or that of a record. A lost shard begins empty, and an older version
    /// counts as the newest. A bucket without a record is gone.</summary>
    /// <param name="name">The bucket's name, or the record's object.</param>
    /// <param name="cancellation">Gives up; the same call goes on.</param>
    /// <returns>False if nothing of that name is lost.</returns>
    public async Task<bool> AcceptAsync(string name, CancellationToken cancellation)
    {
        IndexLoss[] losses =
        [
            .. (await RunAsync(cancellation)).Losses.Where(one =>
                (one.Bucket.Length > 0 ? one.Bucket : one.Name) == name
            ),
        ];
        foreach (IndexLoss record in losses.Where(one => one.Keys is null))
        {
            await new KeptRecord(_index, record.Name).AcceptAsync(cancellation);
        }

        if (Array.Exists(losses, one => one.Bucket.Length > 0))
        {
            await new BucketShards(_index).AcceptLossAsync(name, cancellation);
            await RemoveOrphansAsync(name, cancellation);
        }

        return losses.Length > 0;
    }

    /// <summary>Has PGs with a <see cref="LostLog"/> mark their older versions, before their inventory ends.</summary>
    /// <param name="isAffected">Whether an object's name leads to such a PG.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task MarkOlderAsync(Func<string, bool> isAffected, CancellationToken cancellation)
    {
        List<string> names = await client
            .EnumerateObjectsAsync(await _index.GetIdAsync(cancellation), cancellation)
            .Select(id => id.Name)
            .Where(name => BucketObjects.IsMarkedIfOlder(name) && isAffected(name))
            .ToListAsync(cancellation);
        await Tasks.ForEachAsync(names, AtOnce, name => RecordPlace.TouchAsync(_index, name, cancellation).AsTask());
        await DoubtWorkAsync(isAffected, cancellation);
    }

    /// <summary>Has gateways complete the lists of background work, if those may lack entries.</summary>
    /// <param name="isAffected">Whether an object of that name may lack acknowledged writes.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task DoubtWorkAsync(Func<string, bool> isAffected, CancellationToken cancellation)
    {
        if (isAffected(WorkLists.ObjectName))
        {
            await new WorkLists(_index).DoubtAsync(cancellation);
        }
    }

    private static bool IsNeededBy(string bucket, string record) =>
        record == BucketNames.ObjectName(bucket) || record is "encryption" or "kms";

    private static IEnumerable<IGrouping<string, string>> ShardsByBucket(List<string> names) =>
        names
            .Where(name => name.StartsWith(IndexLayout.Prefix, StringComparison.Ordinal))
            .GroupBy(IndexLayout.BucketIdOf, StringComparer.Ordinal);

    // Null if the record cannot be checked. That holds up no other record, unless a PG does not answer.
    private async Task<Checked?> CheckAsync(string record, bool hasCopies, CancellationToken cancellation)
    {
        string name = record.Split('.', 2) is ["bucket", var rest] ? rest : "";
        try
        {
            await (hasCopies ? new KeptRecord(_index, record).CheckAsync(cancellation) : default);
            NameState state =
                name.Length > 0 ? await new BucketNames(_index).ReadAsync(name, cancellation) : NameState.Missing;
            if (state.Bucket is not { } bucket)
            {
                return new([], null, null);
            }

            List<RecordPlace> lost = await new BucketShards(_index).FindLostAsync(state, cancellation);
            return new(
                [.. lost.Select(shard => new IndexLoss(name, shard.Name, shard.IsOlder, KeysOf(bucket, shard.Name)))],
                bucket.Id,
                await FindWorkAsync(state, bucket, cancellation)
            );
        }
        catch (S3Exception error) when (error.Error == S3Error.DataLost)
        {
            bool isOlder = (await RecordPlace.LookAsync(_index, record, cancellation)).State != KeptRecord.Lost;
            return new([new IndexLoss(name, record, isOlder, null)], null, null);
        }
        catch (Exception error) when (error is S3Exception { Error.Status: not 503 } or Wire.MalformedDataException)
        {
            return null;
        }
    }

    private async Task<UnfinishedWork?> FindWorkAsync(
        NameState state,
        BucketRecord bucket,
        CancellationToken cancellation
    )
    {
        if (state.IsBeingRemoved || bucket.Next is not { } next)
        {
            return state.IsBeingRemoved ? new UnfinishedWork(bucket.Name, "removal", state.Removal) : null;
        }

        string shard = IndexLayout.ShardName(bucket.Id, next.Generation, 0);
        string progress = (await RecordPlace.LookAsync(_index, shard, cancellation)).TextOf(
            Resharder.ProgressAttribute
        );
        return new UnfinishedWork(bucket.Name, "resharding", $"{shard} {progress}");
    }

    private static ShardKeys KeysOf(BucketRecord bucket, string shard)
    {
        IndexRange[] ranges = bucket.Layout.Ranges;
        int at = Array.FindIndex(ranges, range => range.Generation == IndexLayout.GenerationOf(shard));
        return new ShardKeys(
            Encoding.UTF8.GetString(ranges[at].From),
            at + 1 < ranges.Length ? Encoding.UTF8.GetString(ranges[at + 1].From) : "",
            ranges[at].Shards,
            at + 1,
            ranges.Length
        );
    }

    // The name of a bucket that has objects and no record. A removal would have closed its shards, which were empty.
    private async Task<string?> FindOrphanAsync(IGrouping<string, string> shards, CancellationToken cancellation)
    {
        string? name = null;
        foreach (string shard in shards)
        {
            RecordPlace place = await RecordPlace.LookAsync(_index, shard, cancellation);
            if (place.Stage == "closed")
            {
                return null;
            }

            if (
                name is null
                && place.Stage == "open"
                && !await new BucketShards(_index).IsEmptyAsync(shard, cancellation)
            )
            {
                name = place.TextOf(BucketShards.BucketAttribute);
            }
        }

        try
        {
            return string.IsNullOrEmpty(name)
                || (await new BucketNames(_index).ReadAsync(name, cancellation)).Holds(shards.Key)
                    ? null
                : await IsStillOpenAsync(shards, cancellation) ? name
                : null;
        }
        catch (S3Exception error) when (error.Error == S3Error.DataLost)
        {
            return name;
        }
    }

    // The bucket may have been emptied and removed since its shards were looked at.
    private async Task<bool> IsStillOpenAsync(IEnumerable<string> shards, CancellationToken cancellation)
    {
        RecordPlace[] places = await Tasks.MapAsync([.. shards], AtOnce, shard =>
            RecordPlace.LookAsync(_index, shard, cancellation).AsTask()
        );
        return Array.TrueForAll(places, place => place.Stage is not (null or "closed"));
    }

    private async Task RemoveOrphansAsync(string name, CancellationToken cancellation)
    {
        foreach (IGrouping<string, string> shards in ShardsByBucket(await _index.ListNamesAsync("", cancellation)))
        {
            if (await FindOrphanAsync(shards, cancellation) != name)
            {
                continue;
            }

            await new OrphanedData(_index).NoteAsync(shards.Key, name, cancellation);
            foreach (string shard in shards)
            {
                PoolResult result = await _index.RemoveAsync(shard, cancellation);
                if (result.Code != ResultCode.NotFound)
                {
                    result.ThrowUnlessOk(shard);
                }
            }
        }
    }

    private sealed record Checked(IndexLoss[] Losses, string? BucketId, UnfinishedWork? Work);
}
