using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;

namespace Storage.S3.Buckets;

/// <summary>
/// Removes what is left of buckets that are gone or never came to be: index shards without entries, and names that are
/// reserved for nobody. For one round of a collector.
/// </summary>
internal sealed class BucketRemains(Pool pool, S3Options options, TimeProvider time)
{
    private const string UnusedAttribute = "unused";

    private readonly BucketNames _names = new(pool);
    private readonly BucketShards _shards = new(pool);
    private readonly Dictionary<string, BucketRecord> _living = new(StringComparer.Ordinal);
    private readonly List<(string Shard, byte[] State)> _nameless = [];

    /// <summary>The buckets that <see cref="CheckNameAsync"/> has found.</summary>
    internal IEnumerable<BucketRecord> Living => _living.Values;

    /// <summary>Gives a name back if the creation of its bucket stopped half-way, long ago. Ends a removal that has
    /// begun.</summary>
    internal async ValueTask CheckNameAsync(string name, CancellationToken cancellation)
    {
        NameState state = await _names.ReadAsync(name, cancellation);
        if (state.Bucket is { } bucket)
        {
            if (
                state.IsBeingRemoved
                && await new BucketStore(pool, options, time).TryEndRemovalAsync(bucket, state.Removal, cancellation)
            )
            {
                return;
            }

            _living[bucket.Id] = bucket;
            if (!bucket.Settings.KeepsCounters && await pool.HasLevelAsync(FormatLevel.BucketCounters, cancellation))
            {
                // A command of release 1.3 can still make a bucket, and enters it in no list.
                await new WorkLists(pool).AddAsync(WorkLists.AllEntriesOf(bucket), cancellation);
            }
        }
        else if (
            state.Creating.Split(' ') is [_, { } since]
            && long.TryParse(since, NumberStyles.None, CultureInfo.InvariantCulture, out long began)
            && time.Judge() is { Doubt: null, Now: var now }
            && (now - DateTimeOffset.FromUnixTimeMilliseconds(began)).Duration() > options.AbandonedUploadDelay
        )
        {
            await _names.ReleaseAsync(name, state.Creating, cancellation);
        }
    }

    /// <summary>Whether a shard's bucket is gone. It does not come back then.</summary>
    internal async ValueTask<bool> IsGoneAsync(string shard, CancellationToken cancellation)
    {
        string bucketId = IndexLayout.BucketIdOf(shard);
        if (_living.ContainsKey(bucketId))
        {
            return false;
        }

        string name;
        ObjectOperation look = new ObjectOperation().AddAttribute(
            OperationCode.GetAttribute,
            BucketShards.BucketAttribute
        );
        using (OperationResult result = await pool.RunAsync(shard, look, cancellation))
        {
            if (result.Result == ResultCode.NotFound)
            {
                return false; // of the first gateways, which removed only buckets without uploads
            }

            PoolResult.ThrowUnlessOk(result.Result, shard);
            name = Encoding.UTF8.GetString(result.InlineOf(0));
        }

        return !(await _names.ReadAsync(name, cancellation)).Holds(bucketId);
    }

    /// <summary>The bucket whose present index a shard belongs to, as it was when the round began; null if that is
    /// another one, or is being copied.</summary>
    internal BucketRecord? IndexedBy(string shard) =>
        _living.GetValueOrDefault(IndexLayout.BucketIdOf(shard)) is { } bucket
        && bucket.Layout.Has(shard)
        && !bucket.Settings.IsCopied(shard)
            ? bucket
            : null;

    /// <summary>Whether a shard is in use and has nothing for a collector: no garbage, upload or note.</summary>
    internal async ValueTask<bool> IsTidyAsync(string shard, CancellationToken cancellation)
    {
        if (IndexedBy(shard) is null)
        {
            return false;
        }

        var check = new ObjectOperation();
        foreach (string kind in (string[])["g:", "d:", IndexNames.Uploads, IndexNames.Touched, IndexNames.CountNotes])
        {
            check.Add(OperationCode.AssertNoOmap, key: Encoding.UTF8.GetBytes(kind));
        }

        return (await pool.ExecuteAsync(shard, check, cancellation)).IsOk;
    }

    /// <summary>Whether the notes of a shard cannot be trusted, because it is an older copy: data that they call
    /// garbage may have become an object since. If the shard is not in use any more, it is removed.</summary>
    internal async ValueTask<bool> IsOlderAsync(string shard, CancellationToken cancellation)
    {
        byte[] state = await _shards.StateOfAsync(shard, cancellation);
        if (!BucketShards.IsOlder(state))
        {
            return false;
        }

        int generation = IndexLayout.GenerationOf(shard);
        if (
            _living.TryGetValue(IndexLayout.BucketIdOf(shard), out BucketRecord? living)
                ? !living.Layout.Has(generation) && generation < (living.Next?.Generation ?? living.LastGeneration + 1)
                : await IsGoneAsync(shard, cancellation)
        )
        {
            await RemoveWhileAsync(shard, state, new ObjectOperation(), cancellation);
        }

        return true;
    }

    /// <summary>Removes a shard if it is empty and its bucket is gone, or if it belongs to an index that was replaced
    /// or never came to be.</summary>
    internal async ValueTask CheckShardAsync(string shard, CancellationToken cancellation)
    {
        string bucketId = IndexLayout.BucketIdOf(shard);
        if (_living.TryGetValue(bucketId, out BucketRecord? living))
        {
            // As it was a moment ago: the next round sees it otherwise.
            int generation = IndexLayout.GenerationOf(shard);
            if (living.Layout.Has(generation))
            {
                await ForgetNotesAsync(shard, living, cancellation);
            }
            else if (
                generation < (living.Next?.Generation ?? living.LastGeneration + 1)
                && await IsLongUnusedAsync(shard, living, cancellation)
            )
            {
                // Requests that began before may have looked there until now.
                await RemoveUnusedAsync(shard, cancellation);
            }

            return;
        }

        // The first index of a bucket that was resharded still has all the entries that were copied out of it.
        if (
            IndexLayout.GenerationOf(shard) > 0
            || (await _shards.StateOfAsync(shard, cancellation)).AsSpan().StartsWith("moving"u8)
        )
        {
            if (await IsGoneAsync(shard, cancellation))
            {
                await RemoveUnusedAsync(shard, cancellation);
            }

            return;
        }

        ObjectOperation look = AssertEmpty(new ObjectOperation()).Add(OperationCode.GetAttributes);
        Dictionary<string, byte[]> attributes;
        using (OperationResult result = await pool.RunAsync(shard, look, cancellation))
        {
            if (result.Result is ResultCode.GuardFailed or ResultCode.NotFound)
            {
                return;
            }

            PoolResult.ThrowUnlessOk(result.Result, shard);
            attributes = result.AttributesOf(look.Count - 1);
        }

        byte[] state = attributes.GetValueOrDefault(BucketShards.StateAttribute, []);
        if (attributes.TryGetValue(BucketShards.BucketAttribute, out byte[]? name))
        {
            // The shards of a bucket are made after its name was reserved: if the name does not hold it, it will never
            // exist again.
            if (!(await _names.ReadAsync(Encoding.UTF8.GetString(name), cancellation)).Holds(bucketId))
            {
                await RemoveAsync(shard, state, cancellation);
            }
        }
        else if (!state.AsSpan().SequenceEqual(BucketShards.Open))
        {
            _nameless.Add((shard, state));
        }
    }

    // Counters, and notes of a copy or a count, keep no shard of a bucket that has gone.
    private static ObjectOperation AssertEmpty(ObjectOperation operation)
    {
        foreach (string kind in (string[])[.. IndexNames.OfKeys, "g:", "d:", IndexNames.Changes])
        {
            operation.Add(OperationCode.AssertNoOmap, key: Encoding.UTF8.GetBytes(kind));
        }

        return operation;
    }

    // A large bucket may always have been resharded of late, so the shard also notes when it was first found unused.
    private async ValueTask<bool> IsLongUnusedAsync(string shard, BucketRecord bucket, CancellationToken cancellation)
    {
        if (time.Judge() is not { Doubt: null } verdict)
        {
            return false;
        }

        long now = verdict.Now.ToUnixTimeMilliseconds();
        long limit = now - (long)options.GarbageDelay.TotalMilliseconds;
        if (bucket.ReshardedUnixMilliseconds < limit)
        {
            return true;
        }

        ObjectOperation read = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, UnusedAttribute);
        using (OperationResult result = await pool.RunAsync(shard, read, cancellation))
        {
            // A note from the future is written anew.
            if (
                result.IsOk
                && long.Parse(result.InlineOf(0), CultureInfo.InvariantCulture) is var found
                && found <= now
            )
            {
                return found < limit;
            }
        }

        byte[] since = Encoding.UTF8.GetBytes(now.ToString(CultureInfo.InvariantCulture));
        ObjectOperation note = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.SetAttribute, UnusedAttribute, since);
        PoolResult noted = await pool.ExecuteAsync(shard, note, cancellation, evenIfFull: true);
        if (noted.Code != ResultCode.NotFound)
        {
            noted.ThrowUnlessOk(shard);
        }

        return false;
    }

    // Notes for a copy of the index that was given up, and for a count whose process died at its end.
    private async ValueTask ForgetNotesAsync(string shard, BucketRecord bucket, CancellationToken cancellation)
    {
        bool ofCopy = !bucket.Settings.IsCopied(shard) && await HasAsync(IndexNames.Touched);
        bool ofCount = bucket.Settings.CountId is null && await HasAsync(IndexNames.CountNotes);
        if (!ofCopy && !ofCount)
        {
            return;
        }

        // The shard may still wait for the other index.
        await _shards.OpenAsync(bucket, shard, cancellation);
        if (ofCount)
        {
            await BucketRecount.RemoveNotesAsync(pool, bucket, shard, cancellation);
        }

        if (ofCopy && bucket.Layout.Has(shard) && !bucket.Settings.IsCopied(shard))
        {
            ObjectOperation forget = BucketShards
                .WhileOpen(bucket.Settings, shard)
                .Add(OperationCode.RemoveOmapRange, key: "c:"u8, value: "c;"u8);
            PoolResult result = await pool.ExecuteAsync(shard, forget, cancellation, evenIfFull: true);
            if (result.Code != ResultCode.GuardFailed)
            {
                result.ThrowUnlessOk(shard); // else it has other settings by now: the next round sees them
            }
        }

        async ValueTask<bool> HasAsync(string kind) =>
            await pool.ListOmapAsync(shard, default, Encoding.UTF8.GetBytes(kind), 1, cancellation)
                is { Entries.Count: > 0 };
    }

    // Nobody reads or changes it any more, but for notes of data that is to be removed: it goes after the last of them.
    private async ValueTask RemoveUnusedAsync(string shard, CancellationToken cancellation)
    {
        ObjectOperation remove = new ObjectOperation()
            .Add(OperationCode.AssertNoOmap, key: "g:"u8)
            .Add(OperationCode.AssertNoOmap, key: "d:"u8)
            .Add(OperationCode.Remove);
        PoolResult result = await pool.ExecuteAsync(shard, remove, cancellation, evenIfFull: true);
        if (result.Code is not (ResultCode.GuardFailed or ResultCode.NotFound))
        {
            result.ThrowUnlessOk(shard);
        }
    }

    /// <summary>Ends the round: removes closed shards of the first gateways, which do not say whose they are, if no
    /// bucket has their id.</summary>
    internal async ValueTask FinishAsync(CancellationToken cancellation)
    {
        if (_nameless.Count == 0)
        {
            return;
        }

        // Looked up after the shards were seen: a bucket that exists did so then, and is found.
        foreach (string name in await new WorkLists(pool).ListBucketsAsync(cancellation))
        {
            if ((await _names.ReadAsync(name, cancellation)).Bucket is { } bucket)
            {
                _living[bucket.Id] = bucket;
            }
        }

        foreach ((string shard, byte[] state) in _nameless)
        {
            if (!_living.ContainsKey(IndexLayout.BucketIdOf(shard)))
            {
                await RemoveAsync(shard, state, cancellation);
            }
        }
    }

    private ValueTask RemoveAsync(string shard, byte[] state, CancellationToken cancellation) =>
        RemoveWhileAsync(shard, state, AssertEmpty(new ObjectOperation()), cancellation);

    private async ValueTask RemoveWhileAsync(
        string shard,
        byte[] state,
        ObjectOperation guards,
        CancellationToken cancellation
    )
    {
        ObjectOperation operation = guards
            .AddAttribute(OperationCode.CompareAttribute, BucketShards.StateAttribute, state)
            .Add(OperationCode.Remove);
        PoolResult result = await pool.ExecuteAsync(shard, operation, cancellation, evenIfFull: true);
        if (result.Code is not (ResultCode.GuardFailed or ResultCode.NotFound))
        {
            result.ThrowUnlessOk(shard);
        }
    }
}
