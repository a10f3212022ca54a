using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Buckets;

/// <summary>A bucket's record names a bucket that has gone, and another may stand under the name; or it is a remembered
/// one, and the bucket's settings have changed since.</summary>
internal sealed class StaleBucketException(BucketRecord bucket)
    : Exception($"bucket {bucket.Name} ({bucket.Id}) has changed or is gone")
{
    internal BucketRecord Bucket => bucket;
}

/// <summary>
/// The state of a bucket's index shards: attribute <c>state</c> is <c>open</c> with the revision of the bucket's
/// settings, or <c>closed</c> with the token of a removal, and takes no objects then; <c>bucket</c> is the bucket's
/// name. Only empty shards are closed. Who finds one closed stops the removal at the bucket's name first
/// (<see cref="BucketNames"/>) and opens the shard then; so a removal either finds all shards closed and empty when it
/// ends, or fails. Every operation compares the state with what its request knows of the bucket. So a gateway that
/// remembers older settings finds out by the operation itself. A shard that is <c>moving</c> waits for the index that
/// takes its place (<see cref="Resharder"/>). A shard is there before a record names it, so one that is missing has
/// been lost. So have the newest writes of an <see cref="BucketObjects.OlderCopy"/>. Either answers errors until an
/// operator accepts the loss.
/// </summary>
internal sealed class BucketShards(Pool pool)
{
    internal const string StateAttribute = BucketObjects.StateAttribute;
    internal const string BucketAttribute = "bucket";
    internal static readonly byte[] Open = "open"u8.ToArray();

    // Some seconds at the least: each look is two operations.
    private const int MostLooks = 5000;
    private const int ShardsAtOnce = 256;

    // On a slow cluster the looks would take minutes, and no client waits that long.
    private static readonly TimeSpan s_longestMove = TimeSpan.FromSeconds(20);

    private static readonly byte[] s_older = Encoding.UTF8.GetBytes(BucketObjects.OlderCopy);

    private readonly BucketNames _names = new(pool);

    /// <summary>Begins an operation that is carried out only while a shard is open and the bucket's settings are those
    /// given.</summary>
    internal static ObjectOperation WhileOpen(BucketSettings settings, string shard) =>
        new ObjectOperation().AddAttribute(OperationCode.CompareAttribute, StateAttribute, settings.StateOf(shard));

    /// <summary>The state of a shard whose last changes are being copied.</summary>
    internal static byte[] Moving(NextIndex next) => Encoding.UTF8.GetBytes($"moving to {next.Generation}");

    /// <summary>Makes the shards of a bucket that does not exist yet.</summary>
    internal Task CreateAsync(BucketRecord bucket, CancellationToken cancellation) =>
        ForEachAsync(bucket, async shard =>
        {
            ObjectOperation operation = new ObjectOperation()
                .Add(OperationCode.AssertMissing)
                .AddAttribute(OperationCode.SetAttribute, StateAttribute, Open)
                .AddAttribute(OperationCode.SetAttribute, BucketAttribute, Encoding.UTF8.GetBytes(bucket.Name));
            PoolResult result = await pool.ExecuteAsync(shard, operation, cancellation);
            if (result.Code != ResultCode.Exists)
            {
                result.ThrowUnlessOk(shard); // one that exists is our own: nobody else knows the bucket's id
            }

            return true;
        });

    /// <summary>Looks whether a bucket holds no objects and versions at this moment. Uploads go with it.</summary>
    /// <exception cref="S3Exception">A shard is lost.</exception>
    internal async Task<bool> AreEmptyAsync(NameState name, CancellationToken cancellation)
    {
        BucketRecord bucket = name.Bucket!;
        if (await FindLostAsync(name, cancellation) is [var lost, ..])
        {
            throw Lost(bucket, lost.Name);
        }

        // A removal gives the record its id, after which a shard that the first gateways removed would count as lost.
        await (name.MayLackShards ? SpreadAsync(bucket, cancellation) : Task.CompletedTask);
        return await ForEachAsync(bucket, shard => IsEmptyAsync(shard, cancellation));
    }

    /// <summary>Looks whether a shard holds no objects and versions at this moment.</summary>
    internal async Task<bool> IsEmptyAsync(string shard, CancellationToken cancellation)
    {
        PoolResult result = await pool.ExecuteAsync(shard, AssertEmpty(new ObjectOperation()), cancellation);
        if (result.Code != ResultCode.GuardFailed)
        {
            result.ThrowUnlessOk(shard);
        }

        return result.IsOk;
    }

    /// <summary>Finds the lost ones among a bucket's shards, or among some of them.</summary>
    internal async Task<List<RecordPlace>> FindLostAsync(
        NameState name,
        CancellationToken cancellation,
        string[]? among = null
    )
    {
        BucketRecord bucket = name.Bucket!;
        RecordPlace[] places = await Tasks.MapAsync(among ?? bucket.Layout.AllShards, ShardsAtOnce, shard =>
            RecordPlace.LookAsync(pool, shard, cancellation).AsTask()
        );
        List<RecordPlace> lost = [.. places.Where(place => IsLost(name, Encoding.UTF8.GetBytes(place.State ?? "")))];
        if (lost.Count > 0)
        {
            // The collector removes the shards that were replaced meanwhile, and those of a bucket that has gone.
            BucketRecord? now = (await _names.ReadAsync(bucket.Name, cancellation)).Bucket;
            lost.RemoveAll(place => now?.Id != bucket.Id || !now.Layout.Has(place.Name));
        }

        return lost;
    }

    /// <summary>For a caller that has found nothing in a shard without comparing its state.</summary>
    /// <exception cref="S3Exception">The shard is lost, so that says nothing.</exception>
    internal async ValueTask ExpectSoundAsync(BucketRecord bucket, string shard, CancellationToken cancellation)
    {
        byte[] state = await StateOfAsync(shard, cancellation);
        if (
            IsLost(NameState.Missing, state)
            && await _names.ReadAsync(bucket.Name, cancellation) is { Bucket: { } now } name
            && now.Id == bucket.Id
            && now.Layout.Has(shard)
            && IsLost(name, state)
        )
        {
            throw Lost(bucket, shard);
        }
    }

    /// <summary>Lets a bucket's lost shards serve again, with the entries that they have left.</summary>
    internal async ValueTask AcceptLossAsync(string bucketName, CancellationToken cancellation)
    {
        while (
            await _names.ReadAsync(bucketName, cancellation) is { Bucket: { } bucket } name
            && await FindLostAsync(name, cancellation) is [_, ..] lost
        )
        {
            // A copy of the index may have entries that the shard has lost, and a removal counts on closed shards.
            if (bucket.Next is not null)
            {
                await _names.StopReshardingAsync(name, cancellation);
            }
            else if (await _names.StopRemovalAsync(name, cancellation))
            {
                await new OrphanedData(pool).NoteAsync(bucket.Id, bucket.Name, cancellation);
                await Tasks.ForEachAsync(lost, ShardsAtOnce, shard =>
                    TryOpenAsync(shard.Name, bucket, Encoding.UTF8.GetBytes(shard.State ?? ""), cancellation).AsTask()
                );
            }
        }
    }

    /// <summary>Whether a shard's state says that it may lack entries.</summary>
    internal static bool IsOlder(ReadOnlySpan<byte> state) => state.SequenceEqual(s_older);

    private static bool IsLost(NameState name, byte[] state) =>
        state.Length == 0 ? !name.MayLackShards : IsOlder(state);

    private static S3Exception Lost(BucketRecord bucket, string shard) =>
        new(
            S3Error.DataLost,
            $"A part of the index of bucket {bucket.Name} ({shard}) is lost, so it is not known which of its keys "
                + "exist. An operator has to accept the loss. See: storage lost ls"
        );

    /// <summary>Closes all shards for a removal that was announced.</summary>
    /// <returns>False if one holds objects; it is open still, others may be closed.</returns>
    internal Task<bool> CloseAsync(BucketRecord bucket, string removal, CancellationToken cancellation) =>
        ForEachAsync(bucket, shard => CloseAsync(shard, bucket, ClosedBy(removal), cancellation));

    /// <summary>Opens the shards that a removal has closed, after it was stopped.</summary>
    internal Task ReopenAllAsync(BucketRecord bucket, string removal, CancellationToken cancellation) =>
        ForEachAsync(bucket, async shard =>
        {
            await TryOpenAsync(shard, bucket, ClosedBy(removal), cancellation);
            return true;
        });

    /// <summary>Makes all shards say the revision of settings that were changed.</summary>
    /// <param name="bucket">The bucket as it was written; it has even newer settings after this, if somebody changes
    /// them meanwhile.</param>
    /// <param name="cancellation">Gives up: gateways may remember the older settings for some seconds.</param>
    /// <exception cref="StaleBucketException">The bucket is gone.</exception>
    internal Task SpreadAsync(BucketRecord bucket, CancellationToken cancellation) =>
        SpreadAsync(bucket, bucket.Layout.AllShards, cancellation);

    /// <summary>The same for some of the shards.</summary>
    internal Task SpreadAsync(BucketRecord bucket, string[] shards, CancellationToken cancellation) =>
        Tasks.ForEachAsync(shards, ShardsAtOnce, async shard =>
        {
            try
            {
                await OpenAsync(bucket, shard, cancellation);
            }
            catch (S3Exception error) when (error.Error == S3Error.DataLost)
            {
                // It serves nobody, and gets the revision when its loss is accepted. Settings can be changed meanwhile.
            }
        });

    /// <summary>Makes one shard take changes with the settings that hold now, unless it has been replaced: see
    /// <see cref="AgreeAsync"/>.</summary>
    internal async ValueTask OpenAsync(BucketRecord bucket, string shard, CancellationToken cancellation) =>
        await AgreeAsync(
            bucket,
            () => bucket.Layout is var layout && layout.Has(shard) ? shard : layout.FirstShard,
            reopen: true,
            cancellation
        );

    /// <summary>
    /// Finds out why a shard is not in the state that an operation expected, and ends that: the bucket gets the
    /// settings that hold now, or the shard their revision. A shard that an unfinished removal has closed is opened,
    /// since a bucket takes objects until it is gone. One that is moving is waited for; if that takes long, who moved
    /// it is taken for dead.
    /// </summary>
    /// <param name="bucket">The bucket as the request knows it.</param>
    /// <param name="shardOf">Names the shard; the bucket may get another index.</param>
    /// <param name="reopen">Whether to open a closed shard; reading needs no open one.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="StaleBucketException">The bucket is gone; or it is a remembered one with other settings, and
    /// the request has to be judged again.</exception>
    /// <exception cref="S3Exception">The shard is lost.</exception>
    /// <returns>The shard and its state.</returns>
    internal async ValueTask<(string Shard, byte[] State)> AgreeAsync(
        BucketRecord bucket,
        Func<string> shardOf,
        bool reopen,
        CancellationToken cancellation
    )
    {
        int looks = 0;
        long? waitingSince = null;
        while (true)
        {
            BucketSettings settings = bucket.Settings;
            string shard = shardOf();

            // The shard before the name: a removal that closes it after this look makes the opening fail; and a shard
            // that differs from what the name says then is the older one.
            byte[] state = await StateOfAsync(shard, cancellation);
            if (state.AsSpan().SequenceEqual(settings.StateOf(shard)))
            {
                bucket.Confirm();
                return (shard, state);
            }

            NameState name = await ExpectAsync(bucket, cancellation);

            // Only what this task has read decides. Another task may renew the shared record at any moment: a shard
            // that is moving would then seem to belong to a copy that was given up, and be opened although it has
            // been replaced. After a cut the shard is still in use, but the key may have another one.
            BucketRecord now = name.Bucket!;
            if (!now.Layout.Has(shard) || shardOf() != shard)
            {
                continue;
            }

            if (IsLost(name, state))
            {
                throw Lost(bucket, shard);
            }

            if (!reopen && !state.AsSpan().StartsWith(Open))
            {
                return (shard, state);
            }

            if (now.Next is { } next && state.AsSpan().SequenceEqual(Moving(next)))
            {
                waitingSince ??= pool.Time.GetTimestamp();
                if (++looks > MostLooks || pool.Time.GetElapsedTime(waitingSince.Value) > s_longestMove)
                {
                    await _names.StopReshardingAsync(name, cancellation);
                }

                continue;
            }

            if (
                await _names.StopRemovalAsync(name, cancellation) && await TryOpenAsync(shard, now, state, cancellation)
            )
            {
                if (state.Length == 0)
                {
                    // The first gateways removed closed shards of living buckets. This one was made anew: the bucket
                    // may have gone meanwhile.
                    await ExpectAsync(bucket, cancellation);
                }

                return (shard, now.Settings.StateOf(shard));
            }
        }
    }

    /// <summary>Reads from a shard, if the bucket still exists.</summary>
    /// <param name="bucket">The bucket as the request knows it.</param>
    /// <param name="shardOf">Names the shard; the bucket may get another index.</param>
    /// <param name="addSteps">Adds what is to be read. The first of these steps has the index 1.</param>
    /// <param name="take">Takes the result, which is Ok or NotFound, and the settings that the steps were made
    /// for.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="StaleBucketException">The bucket is gone, or has to be judged again.</exception>
    internal async ValueTask<T> ReadAsync<T>(
        BucketRecord bucket,
        Func<string> shardOf,
        Action<ObjectOperation, BucketSettings> addSteps,
        Func<OperationResult, BucketSettings, T> take,
        CancellationToken cancellation
    )
    {
        BucketSettings settings = bucket.Settings;
        string shard = shardOf();
        ObjectOperation operation = WhileOpen(settings, shard);
        addSteps(operation, settings);
        using (OperationResult result = await pool.RunAsync(shard, operation, cancellation))
        {
            if (result.Result != ResultCode.GuardFailed)
            {
                bucket.Confirm();
                return Take(result);
            }
        }

        // The bucket was removed, or somebody tries or tried to, or its settings have changed. If it exists, it is read
        // as always.
        while (true)
        {
            (shard, byte[] state) = await AgreeAsync(bucket, shardOf, reopen: false, cancellation);
            settings = bucket.Settings;
            operation = new ObjectOperation().AddAttribute(OperationCode.CompareAttribute, StateAttribute, state);
            addSteps(operation, settings);
            using OperationResult again = await pool.RunAsync(shard, operation, cancellation);
            if (again.Result != ResultCode.GuardFailed)
            {
                return Take(again);
            }
        }

        T Take(OperationResult result)
        {
            if (result.Result != ResultCode.NotFound)
            {
                PoolResult.ThrowUnlessOk(result.Result, shard);
            }

            return take(result, settings);
        }
    }

    // Checks that a bucket still exists, and gives it the settings that hold now.
    private async ValueTask<NameState> ExpectAsync(BucketRecord bucket, CancellationToken cancellation)
    {
        IndexRange[]? known = bucket.Ranges;
        NameState name = await _names.ReadAsync(bucket.Name, cancellation);
        if (
            name.Bucket?.Id != bucket.Id
            || (bucket.IsRemembered && name.Bucket.Settings.Revision != bucket.Settings.Revision)
        )
        {
            throw new StaleBucketException(bucket);
        }

        bucket.Renew(name.Bucket, known);
        bucket.Confirm();
        return name;
    }

    private static ObjectOperation AssertEmpty(ObjectOperation operation) =>
        operation.Add(OperationCode.AssertNoOmap, key: "o:"u8).Add(OperationCode.AssertNoOmap, key: "v:"u8);

    private static byte[] ClosedBy(string removal) => Encoding.UTF8.GetBytes("closed by " + removal);

    private async Task<bool> CloseAsync(
        string shard,
        BucketRecord bucket,
        byte[] closed,
        CancellationToken cancellation
    )
    {
        byte[] before = bucket.Settings.StateOf(shard);
        while (true)
        {
            ObjectOperation operation = AssertEmpty(
                    new ObjectOperation().AddAttribute(OperationCode.CompareAttribute, StateAttribute, before)
                )
                .AddAttribute(OperationCode.SetAttribute, StateAttribute, closed)
                .AddAttribute(OperationCode.SetAttribute, BucketAttribute, Encoding.UTF8.GetBytes(bucket.Name));
            PoolResult result = await pool.ExecuteAsync(shard, operation, cancellation, evenIfFull: true);
            if (result.Code != ResultCode.GuardFailed)
            {
                result.ThrowUnlessOk(shard);
                return true;
            }

            if (result.FailedStep > 0)
            {
                return false;
            }

            before = await StateOfAsync(shard, cancellation);
            if (before.AsSpan().SequenceEqual(closed))
            {
                return true; // by an earlier sending of the same operation
            }

            if (IsLost(NameState.Missing, before))
            {
                return false; // the next attempt finds out whether it is lost, or the bucket is gone
            }
        }
    }

    private async ValueTask<bool> TryOpenAsync(
        string shard,
        BucketRecord bucket,
        byte[] before,
        CancellationToken cancellation
    )
    {
        ObjectOperation operation = new ObjectOperation()
            .AddAttribute(OperationCode.CompareAttribute, StateAttribute, before)
            .AddAttribute(OperationCode.SetAttribute, StateAttribute, bucket.Settings.StateOf(shard))
            .AddAttribute(OperationCode.SetAttribute, BucketAttribute, Encoding.UTF8.GetBytes(bucket.Name));
        PoolResult result = await pool.ExecuteAsync(shard, operation, cancellation, evenIfFull: true);
        if (result.Code == ResultCode.GuardFailed)
        {
            return false;
        }

        result.ThrowUnlessOk(shard);
        return true;
    }

    /// <summary>A shard's state; empty if there is no such shard.</summary>
    internal async ValueTask<byte[]> StateOfAsync(string shard, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, StateAttribute);
        using OperationResult result = await pool.RunAsync(shard, operation, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return [];
        }

        PoolResult.ThrowUnlessOk(result.Result, shard);
        return result.InlineOf(0).ToArray();
    }

    private static async Task<bool> ForEachAsync(BucketRecord bucket, Func<string, Task<bool>> action)
    {
        bool[] results = await Tasks.MapAsync(bucket.Layout.AllShards, ShardsAtOnce, action);
        return Array.TrueForAll(results, result => result);
    }
}
