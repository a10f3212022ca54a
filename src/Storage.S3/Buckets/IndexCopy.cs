using System.Collections.Concurrent;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Users;

namespace Storage.S3.Buckets;

/// <summary>Copies the entries of index shards into new shards that nobody else uses yet, and sums up what each of
/// those holds. For one attempt of the <see cref="Resharder"/>.</summary>
/// <param name="pool">The pool of indexes.</param>
/// <param name="source">Says which old shard has a key.</param>
/// <param name="target">Says which new shard takes a key.</param>
internal sealed class IndexCopy(Pool pool, IndexLayout source, IndexLayout target)
{
    /// <summary>The state of the new shards.</summary>
    internal static readonly byte[] Filling = "filling"u8.ToArray();

    private const int PageSize = 1000;
    private const int KeysAtOnce = 32;

    // Of entries in one write, unless a single one is larger. OSDs refuse a write of more than 3.5 MiB.
    private const int MostBytes = 1 << 20;

    // In memory, because a write of the copy may be carried out twice.
    private readonly ConcurrentDictionary<string, QuotaAmount> _sums = new(StringComparer.Ordinal);

    /// <summary>Begins an operation on a new shard. A copy that comes late finds the shard in use, or gone.</summary>
    internal static ObjectOperation WhileFilling() =>
        new ObjectOperation().AddAttribute(OperationCode.CompareAttribute, BucketShards.StateAttribute, Filling);

    /// <summary>What a new shard holds by now.</summary>
    internal QuotaAmount SumOf(string shard) => _sums.GetValueOrDefault(shard);

    /// <summary>Copies all entries that belong to keys. Notes of data stay where they are, and are worked off
    /// there.</summary>
    internal async Task CopyAsync(string shard, CopyPace? pace, CancellationToken cancellation)
    {
        foreach (string kind in IndexNames.OfKeys)
        {
            await CopyAsync(shard, Encoding.UTF8.GetBytes(kind), pace, cancellation);
        }
    }

    /// <summary>Copies the entries of the keys that have changed in a shard.</summary>
    /// <param name="shard">An old shard.</param>
    /// <param name="state">The state that this attempt has given it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>How many keys there were.</returns>
    internal async Task<long> CatchUpAsync(string shard, byte[] state, CancellationToken cancellation)
    {
        long count = 0;
        await foreach (
            KeyValuePair<byte[], byte[]>[] notes in pool.EnumerateOmapAsync(
                    shard,
                    IndexNames.Touched,
                    KeysAtOnce,
                    cancellation
                )
                .Chunk(KeysAtOnce)
        )
        {
            await Task.WhenAll(notes.Select(note => WorkOffAsync(shard, state, note, cancellation)));
            count += notes.Length;
        }

        return count;
    }

    private async ValueTask CopyAsync(string shard, byte[] prefix, CopyPace? pace, CancellationToken cancellation)
    {
        byte[] from = [];
        OmapPage? page;
        do
        {
            page = await pool.ListOmapAsync(shard, from, prefix, PageSize, cancellation);
            await WriteAsync(page?.Entries ?? [], cancellation);
            from = page?.NextKey() ?? [];
            if (pace is not null && page is { More: true })
            {
                await pace.RestAsync(cancellation);
            }
        } while (page is { More: true });
    }

    private async ValueTask WriteAsync(
        IReadOnlyList<KeyValuePair<byte[], byte[]>> entries,
        CancellationToken cancellation
    )
    {
        foreach (
            IGrouping<string, KeyValuePair<byte[], byte[]>> group in entries.GroupBy(entry =>
                target.ShardOf(IndexNames.KeyOf(entry.Key))
            )
        )
        {
            ObjectOperation operation = WhileFilling();
            foreach ((byte[] name, byte[] value) in group)
            {
                if (operation.Count > 1 && operation.EncodedSteps.Length + value.Length > MostBytes)
                {
                    (await pool.ExecuteAsync(group.Key, operation, cancellation)).ThrowUnlessOk(group.Key);
                    operation = WhileFilling();
                }

                operation.Add(OperationCode.SetOmap, key: name, value: value);
            }

            (await pool.ExecuteAsync(group.Key, operation, cancellation)).ThrowUnlessOk(group.Key);
            AddToSum(group.Key, SumOf(group));
        }
    }

    private async Task WorkOffAsync(
        string shard,
        byte[] state,
        KeyValuePair<byte[], byte[]> note,
        CancellationToken cancellation
    )
    {
        // A note may be older than a cut that has given its key to the next range. The key's entries are there now, and
        // their absence from this shard must not remove them from the copy.
        byte[] key = IndexNames.KeyOf(note.Key).ToArray();
        if (source.ShardOf(key) == shard)
        {
            await CopyKeyAsync(shard, key, cancellation);
        }

        // The note stays if the key has changed again. It also stays if this attempt was given up while it stalled:
        // the note then belongs to the next attempt, which would miss the change without it.
        ObjectOperation forget = new ObjectOperation()
            .AddAttribute(OperationCode.CompareAttribute, BucketShards.StateAttribute, state)
            .Add(OperationCode.CompareOmap, key: note.Key, value: note.Value)
            .Add(OperationCode.RemoveOmap, key: note.Key);
        PoolResult forgotten = await pool.ExecuteAsync(shard, forget, cancellation, evenIfFull: true);
        if (forgotten.Code != ResultCode.GuardFailed)
        {
            forgotten.ThrowUnlessOk(shard);
        }
    }

    private async Task CopyKeyAsync(string shard, byte[] key, CancellationToken cancellation)
    {
        string to = target.ShardOf(key);

        // The entry of the key itself, and those with a version or an upload behind it.
        byte[][] singles = [.. IndexNames.OfKeys.Select(kind => (byte[])[.. Encoding.UTF8.GetBytes(kind), .. key])];
        ObjectOperation write = WhileFilling();
        foreach (byte[] single in singles)
        {
            write
                .Add(OperationCode.RemoveOmap, key: single)
                .Add(OperationCode.RemoveOmapRange, key: [.. single, 0], value: [.. single, 1]);
        }

        QuotaAmount replaced = await CountKeyAsync(to, Encoding.UTF8.GetString(key), cancellation);
        List<KeyValuePair<byte[], byte[]>>? all = await TryReadAtOnceAsync(shard, singles, cancellation);
        foreach ((byte[] name, byte[] value) in all ?? [])
        {
            write.Add(OperationCode.SetOmap, key: name, value: value);
        }

        (await pool.ExecuteAsync(to, write, cancellation)).ThrowUnlessOk(to);
        AddToSum(to, SumOf(all ?? []) - replaced);
        foreach (byte[] single in all is null ? singles : [])
        {
            if (await pool.GetOmapAsync(shard, single, cancellation) is { } value)
            {
                await WriteAsync([new(single, value)], cancellation);
            }

            await CopyAsync(shard, [.. single, 0], pace: null, cancellation);
        }
    }

    // What a new shard has of a key so far.
    private async ValueTask<QuotaAmount> CountKeyAsync(string shard, string key, CancellationToken cancellation)
    {
        byte[] name = IndexNames.Object(key);
        byte[]? current = await pool.GetOmapAsync(shard, name, cancellation);
        QuotaAmount sum = ShardCounters.AmountOf(name, current);
        await foreach (
            (byte[] version, byte[] value) in pool.EnumerateOmapAsync(
                shard,
                $"{IndexNames.AllVersions}{key}\0",
                PageSize,
                cancellation
            )
        )
        {
            sum += ShardCounters.AmountOf(version, value);
        }

        return sum;
    }

    // All entries of a key in one step, since writers may be waiting. Null if they are too many or too large for that.
    private async ValueTask<List<KeyValuePair<byte[], byte[]>>?> TryReadAtOnceAsync(
        string shard,
        byte[][] singles,
        CancellationToken cancellation
    )
    {
        ObjectOperation read = new();
        foreach (byte[] single in singles)
        {
            read.Add(OperationCode.ListOmap, length: 1, key: single, value: single)
                .Add(OperationCode.ListOmap, length: PageSize, value: [.. single, 0]);
        }

        using OperationResult result = await pool.RunAsync(shard, read, cancellation);
        if (result.Result == ResultCode.TooLarge)
        {
            return null;
        }

        PoolResult.ThrowUnlessOk(result.Result, shard);
        var entries = new List<KeyValuePair<byte[], byte[]>>();
        for (int step = 0; step < result.StepCount; step++)
        {
            OmapPage page = result.OmapOf(step);
            if (page.More && step % 2 == 1)
            {
                return null;
            }

            // Where the single entry is missing, its step finds a version or a longer key instead.
            entries.AddRange(
                page.Entries.Where(entry => step % 2 == 1 || entry.Key.AsSpan().SequenceEqual(singles[step / 2]))
            );
        }

        return entries.Sum(entry => entry.Key.Length + entry.Value.Length) > MostBytes ? null : entries;
    }

    private static QuotaAmount SumOf(IEnumerable<KeyValuePair<byte[], byte[]>> entries) =>
        QuotaAmount.Sum(entries.Select(entry => ShardCounters.AmountOf(entry.Key, entry.Value)));

    private void AddToSum(string shard, QuotaAmount amount) =>
        _sums.AddOrUpdate(shard, amount, (_, sum) => sum + amount);
}
