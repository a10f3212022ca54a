using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Replication;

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

    /// <summary>Whether the copy may take its time for the clients' sake. Without this it never rests.</summary>
    internal Func<bool>? MayRest { get; init; }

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

        // The counters of a lost shard say nothing, and new shards would hide its loss.
        return await _planner.PlanAsync(bucket, changed, cancellation) is { } plan
            && (await _shards.FindLostAsync(state, cancellation, bucket.Layout.ShardsOf(plan.Old))).Count == 0
            && await _unsent.ReadAsync(bucket, bucket.Layout.ShardsOf(plan.Old), cancellation) is not null // else later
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
        var attempt = new Attempt(next, bucket.Layout.ShardsOf(plan.Old), target, new IndexCopy(pool, target));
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
            Begun?.Invoke();
            return await FillAsync(bucket, attempt, cancellation) && await ReplaceAsync(bucket, attempt, cancellation);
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

    private async ValueTask<bool> FillAsync(BucketRecord bucket, Attempt attempt, CancellationToken cancellation)
    {
        await _shards.SpreadAsync(bucket, attempt.Old, cancellation);
        if (bucket.Next != attempt.Next)
        {
            return false;
        }

        string[] shards = attempt.Target.AllShards;
        await new WorkLists(pool).AddAsync(shards.Select(WorkLists.EntryOfShard), cancellation);
        await Tasks.ForEachAsync(shards, ShardsAtOnce, shard => CreateAsync(bucket, shard, cancellation));
        await Tasks.ForEachAsync(attempt.Old, CopiesAtOnce, async shard =>
        {
            await attempt.Copy.CopyAsync(shard, MayRest is null ? null : new CopyPace(time, MayRest), cancellation);
            byte[] now = Encoding.UTF8.GetBytes(
                time.GetUtcNow().ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture)
            );
            ObjectOperation tell = IndexCopy
                .WhileFilling()
                .AddAttribute(OperationCode.SetAttribute, ProgressAttribute, now);
            (await pool.ExecuteAsync(shards[0], tell, cancellation)).ThrowUnlessOk(shards[0]);
        });
        long left = long.MaxValue;
        for (int round = 0; left > FewKeys && round < MostRounds; round++)
        {
            left = await CatchUpAsync(attempt, bucket.Settings.StateOf(attempt.Old[0]), cancellation);
        }

        return true;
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

    // Puts the new shards in the place of the old ones.
    private async ValueTask<bool> ReplaceAsync(BucketRecord bucket, Attempt attempt, CancellationToken cancellation)
    {
        byte[] moving = BucketShards.Moving(attempt.Next);
        bool[] closed = await Task.WhenAll(
            attempt.Old.Select(shard =>
                TurnAsync(shard, BucketShards.WhileOpen(bucket.Settings, shard), moving, cancellation)
            )
        );
        if (closed.Contains(false))
        {
            return false; // settings were changed, or the bucket is being removed
        }

        await CatchUpAsync(attempt, moving, cancellation);
        if (await _unsent.ReadAsync(bucket, attempt.Old, cancellation) is not { } unsent)
        {
            return false;
        }

        await _unsent.WriteAsync(attempt.Target, unsent, IndexCopy.WhileFilling, cancellation);
        NameState state = await _names.ReadAsync(bucket.Name, cancellation);
        if (state.Bucket is not { } now || now.Id != bucket.Id || now.Next != attempt.Next || state.IsBeingRemoved)
        {
            return false;
        }

        now = WithNewShards(now, attempt);
        bool[] opened = await Task.WhenAll(
            attempt.Target.AllShards.Select(shard =>
            {
                ObjectOperation open = IndexCopy.WhileFilling();
                if (now.Settings.KeepsCounters)
                {
                    ShardCounters.Add(open, ShardCounters.Total, attempt.Copy.SumOf(shard));
                }

                return TurnAsync(shard, open, now.Settings.StateOf(shard), cancellation);
            })
        );
        return !opened.Contains(false) && await _names.ReplaceAsync(state, now, cancellation);
    }

    private BucketRecord WithNewShards(BucketRecord bucket, Attempt attempt)
    {
        int[]? replaced = bucket.Settings.CopiedRanges;
        bucket = bucket with
        {
            Next = null,
            ReshardedUnixMilliseconds = time.GetUtcNow().ToUnixTimeMilliseconds(),
            Settings = bucket.Settings.WithCopy(NewRevision(), null),
        };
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
    private static async ValueTask<long> CatchUpAsync(Attempt attempt, byte[] state, CancellationToken cancellation) =>
        (
            await Tasks.MapAsync(attempt.Old, ShardsAtOnce, shard =>
                attempt.Copy.CatchUpAsync(shard, state, cancellation)
            )
        ).Sum();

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

    private sealed record Attempt(NextIndex Next, string[] Old, IndexLayout Target, IndexCopy Copy);
}
