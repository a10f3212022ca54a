using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Replication;
using Storage.S3.Users;

namespace Storage.S3.Buckets;

/// <summary>
/// Replaces ranges of a bucket's index by others (<see cref="ReshardPlanner"/>), while the bucket is used:
/// <list type="number">
/// <item>The bucket's record names the new index, and asks for notes: from then on every change of a key in these
/// ranges leaves one in its shard, in the same operation.</item>
/// <item>All their entries are copied, and then again those of the keys that were noted, until few are left.</item>
/// <item>The old shards take no more changes (state <c>moving</c>), the last keys and the notes for replication are
/// copied, and the record changes to the new ranges. This takes some milliseconds, which writers of these ranges wait
/// for; readers do not.</item>
/// </list>
/// A range of ascending keys is <em>cut</em> by the same steps, with no copy. While its shards are moving, their
/// largest key is read, and the new, empty range begins behind it. The old shards stay in use for the keys before it,
/// with a state that only those expect who know of the cut (<see cref="Settings.BucketSettings.StateOf"/>).
/// Each step compares what it relies on. So whoever dies, or comes late, leaves the old index as it was: a writer who
/// has waited for long, or the next attempt, gives the new one up. What nobody uses is removed by the collector.
/// </summary>
internal sealed class Resharder(Pool pool, S3Options options, TimeProvider time)
{
    private const int FewKeys = 100;
    private const int MostRounds = 20;
    private const int CopiesAtOnce = 4;
    private const int ShardsAtOnce = 64;

    // Of the first new shard: when the copy last finished a shard, in Unix milliseconds.
    internal const string ProgressAttribute = "progress";

    // An attempt that has made no progress for so long is taken for dead.
    private static readonly TimeSpan s_patience = TimeSpan.FromHours(1);

    private readonly BucketNames _names = new(pool);
    private readonly BucketShards _shards = new(pool);
    private readonly ReplicationLog _unsent = new(pool);
    private readonly ReshardPlanner _planner = new(pool, options);

    /// <summary>Is called when the copying of entries begins.</summary>
    internal Action? Begun { get; init; }

    /// <summary>Is called when a copy has taken the place of old ranges.</summary>
    internal Action? Copied { get; init; }

    /// <summary>Is called when a range has been cut.</summary>
    internal Action? Cut { get; init; }

    /// <summary>Whether the copy may take its time for the clients' sake. Without this it never rests.</summary>
    internal Func<bool>? MayRest { get; init; }

    /// <summary>If it is set, ranges are only cut, and this is called for one that would have to be copied.</summary>
    internal Action? CopyNeeded { get; init; }

    /// <summary>Makes one change of a bucket's index, if that needs one.</summary>
    /// <param name="name">The bucket's name.</param>
    /// <param name="cancellation">Gives up; the bucket keeps its index.</param>
    /// <param name="changed">The generations of the ranges that may have changed; null for all.</param>
    /// <returns>Whether it has new shards.</returns>
    /// <exception cref="StaleBucketException">The bucket was removed meanwhile.</exception>
    internal async ValueTask<bool> CheckAsync(
        string name,
        CancellationToken cancellation,
        IReadOnlySet<int>? changed = null
    )
    {
        NameState state = await _names.ReadAsync(name, cancellation);
        if (
            state.Bucket is not { Settings.CountId: null } bucket // a count needs the shards that it began with
            || state.IsBeingRemoved
            || !(pool.Client.Map?.Level >= FormatLevel.S3Settings) // an older gateway would go on with the old index
        )
        {
            return false;
        }

        if (bucket.Next is { } next)
        {
            if (await IsDeadAsync(bucket, next, cancellation))
            {
                await _names.StopReshardingAsync(state, cancellation);
            }

            return false;
        }

        if (await _planner.PlanAsync(bucket, changed, cancellation) is not { } plan)
        {
            return false;
        }

        bool isCut = plan.CutBehind is not null;
        if (!isCut && CopyNeeded is not null)
        {
            CopyNeeded();
            return false;
        }

        // The counters of a lost shard say nothing, and new shards would hide its loss.
        string[] old = bucket.Layout.ShardsOf(plan.Old);
        return (await _shards.FindLostAsync(state, cancellation, old)).Count == 0
            && (isCut || await _unsent.ReadAsync(bucket, old, cancellation) is not null) // else later
            && await ReshardAsync(state, plan, cancellation);
    }

    private async ValueTask<bool> IsDeadAsync(BucketRecord bucket, NextIndex next, CancellationToken cancellation)
    {
        string shard = IndexLayout.ShardName(bucket.Id, next.Generation, 0);
        ObjectOperation read = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, ProgressAttribute);
        using OperationResult result = await pool.RunAsync(shard, read, cancellation);
        long last = next.BegunUnixMilliseconds;
        if (result.Result != ResultCode.NotFound)
        {
            PoolResult.ThrowUnlessOk(result.Result, shard);
            last = long.Parse(result.InlineOf(0), CultureInfo.InvariantCulture);
        }

        return (time.GetUtcNow() - DateTimeOffset.FromUnixTimeMilliseconds(last)).Duration() > s_patience;
    }

    private async ValueTask<bool> ReshardAsync(NameState state, ReshardPlan plan, CancellationToken cancellation)
    {
        BucketRecord bucket = state.Bucket!;
        int first = bucket.LastGeneration + 1;
        var target = new IndexLayout(
            bucket.Id,
            [.. plan.New.Select((range, i) => new IndexRange(range.From, first + i, range.Shards))]
        );
        var next = new NextIndex(first, plan.New[0].Shards, time.GetUtcNow().ToUnixTimeMilliseconds());
        var attempt = new Attempt(next, bucket.Layout, bucket.Layout.ShardsOf(plan.Old), target, state.Removal);
        bucket = bucket with
        {
            Next = next,
            LastGeneration = target.Ranges[^1].Generation,
            Settings = bucket.Settings.WithCopy(NewRevision(), [.. plan.Old.Select(range => range.Generation)]),
        };
        if (!await _names.ReplaceAsync(state, bucket, cancellation))
        {
            return false;
        }

        try
        {
            bool isDone =
                await PrepareAsync(bucket, attempt, cancellation)
                && await (
                    plan.CutBehind is { } largest
                        ? CutAsync(bucket, attempt, largest, cancellation)
                        : CopyAsync(bucket, attempt, cancellation)
                );
            if (isDone)
            {
                (plan.CutBehind is null ? Copied : Cut)?.Invoke();
            }

            return isDone;
        }
        finally
        {
            // Nothing to stop if it went well.
            state = await _names.ReadAsync(bucket.Name, CancellationToken.None);
            if (state.Bucket?.Id == bucket.Id && state.Bucket.Next == next)
            {
                await _names.StopReshardingAsync(state, CancellationToken.None);
            }
        }
    }

    private async ValueTask<bool> PrepareAsync(BucketRecord bucket, Attempt attempt, CancellationToken cancellation)
    {
        await _shards.SpreadAsync(bucket, attempt.Old, cancellation);
        if (bucket.Next != attempt.Next)
        {
            return false;
        }

        string[] shards = attempt.Target.AllShards;
        await new WorkLists(pool).AddAsync(shards.Select(WorkLists.EntryOfShard), cancellation);
        await Tasks.ForEachAsync(shards, ShardsAtOnce, shard => CreateAsync(bucket, shard, cancellation));
        return true;
    }

    private async ValueTask<bool> CopyAsync(BucketRecord bucket, Attempt attempt, CancellationToken cancellation)
    {
        Begun?.Invoke();
        var copy = new IndexCopy(pool, attempt.Source, attempt.Target);
        string first = attempt.Target.FirstShard;
        await Tasks.ForEachAsync(attempt.Old, CopiesAtOnce, async shard =>
        {
            await copy.CopyAsync(shard, MayRest is null ? null : new CopyPace(time, MayRest), cancellation);
            byte[] now = Encoding.UTF8.GetBytes(
                time.GetUtcNow().ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture)
            );
            ObjectOperation tell = IndexCopy
                .WhileFilling()
                .AddAttribute(OperationCode.SetAttribute, ProgressAttribute, now);
            (await pool.ExecuteAsync(first, tell, cancellation)).ThrowUnlessOk(first);
        });
        long left = long.MaxValue;
        for (int round = 0; left > FewKeys && round < MostRounds; round++)
        {
            left = await CatchUpAsync(attempt, copy, bucket.Settings.StateOf(attempt.Old[0]), cancellation);
        }

        if (!await CloseAsync(bucket, attempt, cancellation))
        {
            return false;
        }

        await CatchUpAsync(attempt, copy, BucketShards.Moving(attempt.Next), cancellation);
        if (await _unsent.ReadAsync(bucket, attempt.Old, cancellation) is not { } unsent)
        {
            return false;
        }

        await _unsent.WriteAsync(attempt.Target, unsent, IndexCopy.WhileFilling, cancellation);
        return await CommitAsync(bucket, attempt, now => WithNewShards(now, attempt), copy.SumOf, cancellation);
    }

    private async ValueTask<bool> CutAsync(
        BucketRecord bucket,
        Attempt attempt,
        byte[] largest,
        CancellationToken cancellation
    )
    {
        // Twice, so that writers wait only for the keys that come in between.
        await FollowAsync();
        if (!await CloseAsync(bucket, attempt, cancellation))
        {
            return false;
        }

        await FollowAsync();
        if (bucket.Layout.CutBehind(largest) is not { } boundary)
        {
            return false;
        }

        IndexRange behind = attempt.Target.Ranges[0] with { From = boundary };
        long entries = QuotaAmount
            .Sum(await new UsageCounter(pool).ReadCountersAsync(attempt.Old, cancellation))
            .Objects;

        BucketRecord cut = bucket;
        if (!await CommitAsync(bucket, attempt, now => cut = WithCut(now, behind, entries), _ => default, cancellation))
        {
            return false;
        }

        // A writer would open the old shards again, but keys that ascend bring none, and readers of a shard that is not
        // open ask for the bucket's record each time.
        byte[] moving = BucketShards.Moving(attempt.Next);
        await Task.WhenAll(
            attempt.Old.Select(shard =>
                TurnAsync(
                    shard,
                    new ObjectOperation().AddAttribute(
                        OperationCode.CompareAttribute,
                        BucketShards.StateAttribute,
                        moving
                    ),
                    cut.Settings.StateOf(shard),
                    cancellation
                )
            )
        );
        return true;

        async ValueTask FollowAsync() =>
            largest = KeySample.LargestOf(
                largest,
                await KeySample.ReadAboveAsync(pool, attempt.Old, largest, cancellation)
            );
    }

    private async Task CreateAsync(BucketRecord bucket, string shard, CancellationToken cancellation)
    {
        ObjectOperation create = new ObjectOperation()
            .Add(OperationCode.AssertMissing)
            .AddAttribute(OperationCode.SetAttribute, BucketShards.StateAttribute, IndexCopy.Filling)
            .AddAttribute(
                OperationCode.SetAttribute,
                BucketShards.BucketAttribute,
                Encoding.UTF8.GetBytes(bucket.Name)
            );
        PoolResult result = await pool.ExecuteAsync(shard, create, cancellation);
        if (result.Code != ResultCode.Exists)
        {
            result.ThrowUnlessOk(shard); // one that exists is our own: a generation is begun once
        }
    }

    // False if settings were changed, or the bucket is being removed.
    private async ValueTask<bool> CloseAsync(BucketRecord bucket, Attempt attempt, CancellationToken cancellation)
    {
        byte[] moving = BucketShards.Moving(attempt.Next);
        bool[] closed = await Task.WhenAll(
            attempt.Old.Select(shard =>
                TurnAsync(shard, BucketShards.WhileOpen(bucket.Settings, shard), moving, cancellation)
            )
        );
        return !closed.Contains(false);
    }

    // Opens the new shards with the counters of what they hold, and changes the bucket's record to them.
    private async ValueTask<bool> CommitAsync(
        BucketRecord bucket,
        Attempt attempt,
        Func<BucketRecord, BucketRecord> change,
        Func<string, QuotaAmount> sumOf,
        CancellationToken cancellation
    )
    {
        // A removal closes empty shards also while they are moving, and a writer who stops it opens them.
        NameState state = await _names.ReadAsync(bucket.Name, cancellation);
        if (
            state.Bucket is not { } now
            || now.Id != bucket.Id
            || now.Next != attempt.Next
            || state.Removal != attempt.Removal
        )
        {
            return false;
        }

        now = change(now) with { Next = null, ReshardedUnixMilliseconds = time.GetUtcNow().ToUnixTimeMilliseconds() };
        bool[] opened = await Task.WhenAll(
            attempt.Target.AllShards.Select(shard =>
            {
                ObjectOperation open = IndexCopy.WhileFilling();
                if (now.Settings.KeepsCounters)
                {
                    ShardCounters.Add(open, ShardCounters.Total, sumOf(shard));
                }

                return TurnAsync(shard, open, now.Settings.StateOf(shard), cancellation);
            })
        );
        return !opened.Contains(false) && await _names.ReplaceAsync(state, now, cancellation);
    }

    private static BucketRecord WithCut(BucketRecord bucket, IndexRange behind, long entries)
    {
        IndexRange[] ranges = bucket.Layout.Ranges;
        int at = bucket.Layout.IndexOf(behind.From);
        Dictionary<int, long> cut = bucket.Settings.CutRanges?.ToDictionary() ?? [];
        cut.Add(ranges[at].Generation, entries);
        return bucket with
        {
            Ranges = [.. ranges[..(at + 1)], behind, .. ranges[(at + 1)..]],
            Settings = bucket.Settings.WithCopy(NewRevision(), null, cut),
        };
    }

    private static BucketRecord WithNewShards(BucketRecord bucket, Attempt attempt)
    {
        int[]? replaced = bucket.Settings.CopiedRanges;
        var cut = bucket.Settings.CutRanges?.Where(range => replaced?.Contains(range.Key) == false).ToDictionary();
        bucket = bucket with { Settings = bucket.Settings.WithCopy(NewRevision(), null, cut) };
        if (replaced is null)
        {
            return bucket with { Generation = attempt.Next.Generation, Shards = attempt.Next.Shards };
        }

        IndexRange[] ranges = bucket.Layout.Ranges;
        int at = Array.FindIndex(ranges, range => range.Generation == replaced[0]);
        return bucket with
        {
            Ranges = [.. ranges[..at], .. attempt.Target.Ranges, .. ranges[(at + replaced.Length)..]],
        };
    }

    // Returns how many keys had changed.
    private static async ValueTask<long> CatchUpAsync(
        Attempt attempt,
        IndexCopy copy,
        byte[] state,
        CancellationToken cancellation
    ) =>
        (await Tasks.MapAsync(attempt.Old, ShardsAtOnce, shard => copy.CatchUpAsync(shard, state, cancellation))).Sum();

    private static string NewRevision() => RandomText.Hex(16);

    // Gives a shard another state, by an operation that expects its present one. False if it has neither.
    private async Task<bool> TurnAsync(
        string shard,
        ObjectOperation operation,
        byte[] to,
        CancellationToken cancellation
    )
    {
        operation.AddAttribute(OperationCode.SetAttribute, BucketShards.StateAttribute, to);
        PoolResult result = await pool.ExecuteAsync(shard, operation, cancellation, evenIfFull: true);
        if (result.Code == ResultCode.GuardFailed)
        {
            // Perhaps by an earlier sending of the same operation.
            return (await _shards.StateOfAsync(shard, cancellation)).AsSpan().SequenceEqual(to);
        }

        result.ThrowUnlessOk(shard);
        return true;
    }

    private sealed record Attempt(NextIndex Next, IndexLayout Source, string[] Old, IndexLayout Target, string Removal);
}
