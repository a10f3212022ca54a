using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.S3.Backend;
using Storage.S3.Users;

namespace Storage.S3.Buckets;

/// <summary>
/// Keeps the <see cref="WorkLists"/> true. One gateway of the cluster checks their entries each hour. Until an upgrade
/// is finished, and once after that, one lists the pool each minute, because gateways of release 1.3 make work without
/// listing it.
/// </summary>
internal sealed class WorkListSweep(Pool pool, TimeProvider time, ChoreRunner chores)
{
    private const string Name = "the check of the lists of work";
    private static readonly TimeSpan s_duringUpgrade = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_period = TimeSpan.FromHours(1);
    private static readonly byte[] s_unused = "unused"u8.ToArray();

    private readonly WorkLists _lists = new(pool);

    /// <summary>Goes on until it is told to end.</summary>
    internal Task RunAsync(CancellationToken cancellation)
    {
        var turns = new ShardTurns(pool, "sweep", time);
        bool isMade = false;
        return chores.RepeatAsync(Name, s_duringUpgrade, RoundAsync, cancellation, beginsAtOnce: true);

        async Task RoundAsync()
        {
            if (!await pool.ExistsAsync(cancellation))
            {
                return;
            }

            if (!isMade)
            {
                await ChangeAsync(
                    new ObjectOperation().AddAttribute(OperationCode.SetAttribute, "version", "1"u8),
                    cancellation
                );
                isMade = true;
            }

            bool isComplete = await _lists.AreCompleteAsync(cancellation);
            TimeSpan period = isComplete ? s_period : s_duringUpgrade;
            if (await turns.TryTakeAsync(WorkLists.ObjectName, period * 0.9, cancellation))
            {
                await SweepAsync(removes: isComplete, cancellation);
            }
        }
    }

    /// <summary>Adds the entries that are missing.</summary>
    /// <param name="removes">Also marks entries that stand for no work, and removes those that the last sweep has
    /// marked. An entry is older than its work, so one sweep alone could remove an entry whose work is about to
    /// come.</param>
    /// <param name="cancellation">Gives up.</param>
    internal async ValueTask SweepAsync(bool removes, CancellationToken cancellation)
    {
        if (!await pool.ExistsAsync(cancellation))
        {
            return;
        }

        var listed = new Dictionary<string, byte[]>(StringComparer.Ordinal);
        await foreach (
            (byte[] key, byte[] value) in pool.EnumerateOmapAsync(WorkLists.ObjectName, "", 1000, cancellation)
        )
        {
            string entry = Encoding.UTF8.GetString(key);
            if (!entry.StartsWith(WorkLists.Garbage + "/", StringComparison.Ordinal))
            {
                listed[entry] = value;
            }
        }

        bool isComplete = await _lists.AreCompleteAsync(cancellation);
        bool completes = !isComplete && await pool.HasLevelAsync(FormatLevel.Gateways, cancellation);
        List<string> names = isComplete
            ? [.. listed.Keys.Select(WorkLists.ObjectOf).Distinct()]
            : await pool.ListNamesAsync("", cancellation);

        if (isComplete)
        {
            names = [.. names.Union(await FindOwnedAsync(names, cancellation))];
        }

        // Buckets come first, since their records answer for their shards.
        var needed = new HashSet<string>(StringComparer.Ordinal);
        foreach (string name in names.OrderBy(name => !name.StartsWith(BucketNames.Prefix, StringComparison.Ordinal)))
        {
            if (WorkLists.EntryOfObject(name) is { } entry && !needed.Contains(entry))
            {
                async Task AddAsync() =>
                    needed.UnionWith(await EntriesOfAsync(name, entry, exists: !isComplete, cancellation));

                // An object that cannot be read keeps the entries that it has.
                if (!await chores.TryAsync($"{Name} against {name}", cancellation, AddAsync))
                {
                    needed.UnionWith([entry, .. listed.Keys.Where(other => WorkLists.ObjectOf(other) == name)]);
                }
            }
        }

        var missing = new List<string>();
        foreach (string entry in needed)
        {
            if (!listed.Remove(entry, out byte[]? value) || value.AsSpan().SequenceEqual(s_unused))
            {
                missing.Add(entry);
            }
        }

        await _lists.AddAsync(missing, cancellation);
        if (completes)
        {
            await _lists.MarkCompleteAsync(cancellation);
        }

        foreach ((string entry, byte[] value) in removes ? listed : [])
        {
            byte[] key = Encoding.UTF8.GetBytes(entry);
            ObjectOperation operation = new ObjectOperation().Add(OperationCode.CompareOmap, key: key, value: value);
            await ChangeAsync(
                value.AsSpan().SequenceEqual(s_unused)
                    ? operation.Add(OperationCode.RemoveOmap, key: key)
                    : operation.Add(OperationCode.SetOmap, key: key, value: s_unused),
                cancellation
            );
        }
    }

    // A command of release 1.3 can still make a bucket, and enters it only in its owner's list. Access keys lead to
    // the owners.
    private async ValueTask<List<string>> FindOwnedAsync(List<string> names, CancellationToken cancellation)
    {
        var owners = new HashSet<string>(StringComparer.Ordinal);
        var buckets = new List<string>();
        foreach (string key in names.Where(name => name.StartsWith(UserStore.KeyPrefix, StringComparison.Ordinal)))
        {
            await chores.TryAsync($"{Name} against the owner of {key}", cancellation, () => AddAsync(key));
        }

        return buckets;

        async Task AddAsync(string key)
        {
            if (
                await pool.ReadWholeAsync(key, cancellation) is { } data
                && Json.Read(data, RecordContext.Default.KeyRecord).User is var owner
                && owners.Add(owner)
            )
            {
                await foreach (string name in new OwnedBuckets(pool).ListNamesAsync(owner, cancellation))
                {
                    buckets.Add(BucketNames.ObjectName(name));
                }
            }
        }
    }

    // The entries that an object needs.
    private async ValueTask<IEnumerable<string>> EntriesOfAsync(
        string objectName,
        string entry,
        bool exists,
        CancellationToken cancellation
    )
    {
        if (objectName.StartsWith(BucketNames.Prefix, StringComparison.Ordinal))
        {
            NameState state = await new BucketNames(pool).ReadAsync(
                objectName[BucketNames.Prefix.Length..],
                cancellation
            );
            return state.Bucket is { } bucket ? WorkLists.AllEntriesOf(bucket)
                : state.Creating.Length > 0 ? [entry]
                : [];
        }

        return exists || await ExistsAsync(objectName, cancellation) ? [entry] : [];
    }

    private async ValueTask<bool> ExistsAsync(string objectName, CancellationToken cancellation)
    {
        ObjectOperation check = new ObjectOperation().Add(OperationCode.AssertExists);
        PoolResult result = await pool.ExecuteAsync(objectName, check, cancellation);
        if (result.Code != ResultCode.NotFound)
        {
            result.ThrowUnlessOk(objectName);
        }

        return result.IsOk;
    }

    private async ValueTask ChangeAsync(ObjectOperation operation, CancellationToken cancellation)
    {
        PoolResult result = await pool.ExecuteAsync(WorkLists.ObjectName, operation, cancellation, evenIfFull: true);
        if (result.Code != ResultCode.GuardFailed) // else the entry was renewed meanwhile
        {
            result.ThrowUnlessOk(WorkLists.ObjectName);
        }
    }
}
