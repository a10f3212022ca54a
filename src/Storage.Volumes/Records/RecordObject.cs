using System.Text;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>An object whose omap holds the records of a pool's jobs, schedules or targets. A missing object or pool
/// has no records.</summary>
public readonly struct RecordObject(IObjectClient client, long pool, string name)
{
    /// <summary>The most bytes of one record.</summary>
    public const int LongestRecord = 60 << 10;

    private const int PageSize = 1000;

    // So many of the longest records fit into one answer.
    private const int ReadsAtOnce = 32;

    /// <summary>Reads one value; null if there is none.</summary>
    public async ValueTask<byte[]?> ReadAsync(string key, CancellationToken cancellation)
    {
        var operation = new ObjectOperation().Add(OperationCode.GetOmap, key: Encoding.UTF8.GetBytes(key));
        using OperationResult result = await client.ExecuteAsync(pool, name, operation, cancellation);
        return IsMissing(result) ? null : result.InlineOf(0).ToArray();
    }

    /// <summary>Reads the entries that exist of some keys, in their order.</summary>
    public async ValueTask<List<(string Key, byte[] Value)>> ReadAsync(
        IEnumerable<string> keys,
        CancellationToken cancellation
    )
    {
        var found = new List<(string, byte[])>();
        foreach (string[] some in keys.Chunk(ReadsAtOnce))
        {
            // A listing of one key does not fail the other steps if that key is missing.
            var operation = new ObjectOperation();
            foreach (byte[] key in some.Select(Encoding.UTF8.GetBytes))
            {
                operation.Add(OperationCode.ListOmap, length: 1, key: key, value: key);
            }

            using OperationResult result = await client.ExecuteAsync(pool, name, operation, cancellation);
            for (int i = 0; i < some.Length && !IsMissing(result); i++)
            {
                if (result.OmapOf(i) is { Entries: [var entry] } page && page.KeyText(0) == some[i])
                {
                    found.Add((some[i], entry.Value));
                }
            }
        }

        return found;
    }

    /// <summary>Reads the entries with a prefix that follow a key, in order. It returns fewer than wanted only at the
    /// end. A watch goes with the first read.</summary>
    public async ValueTask<List<(string Key, byte[] Value)>> ListAsync(
        string prefix,
        CancellationToken cancellation,
        int most = int.MaxValue,
        string after = "",
        ObjectWatch? watch = null
    )
    {
        var found = new List<(string, byte[])>();
        byte[] from = string.CompareOrdinal(after, prefix) < 0 ? [] : [.. Encoding.UTF8.GetBytes(after), 0];
        while (found.Count < most)
        {
            var operation = new ObjectOperation().Add(
                OperationCode.ListOmap,
                length: Math.Min(PageSize, most - found.Count),
                key: from,
                value: Encoding.UTF8.GetBytes(prefix)
            );
            var context = new OperationContext { Watch = found.Count == 0 ? watch : null };
            using OperationResult result = await client.ExecuteAsync(pool, name, operation, context, cancellation);
            if (IsMissing(result))
            {
                break;
            }

            OmapPage page = result.OmapOf(0);
            found.AddRange(page.Entries.Select((entry, i) => (page.KeyText(i), entry.Value)));
            if (!page.More || page.Entries.Count == 0)
            {
                break;
            }

            from = page.NextKey();
        }

        return found;
    }

    /// <summary>Makes all of some changes or none, also in a pool that is full.</summary>
    /// <returns>False if an expected value was not there, or the pool is gone.</returns>
    public async ValueTask<bool> TryChangeAsync(RecordChanges changes, CancellationToken cancellation)
    {
        using OperationResult result = await client.ExecuteAsync(
            pool,
            name,
            changes.Operation,
            new OperationContext(EvenIfFull: true),
            cancellation
        );
        return result.Result != ResultCode.GuardFailed && !IsMissing(result);
    }

    private bool IsMissing(OperationResult result)
    {
        if (result.Result is ResultCode.NotFound or ResultCode.NoSuchPool)
        {
            return true;
        }

        result.ThrowIfFailed($"use the records in {name}, which are for administrators and gateways");
        return false;
    }
}

/// <summary>Changes of a <see cref="RecordObject"/> that take effect together.</summary>
public sealed class RecordChanges
{
    /// <summary>The steps so far.</summary>
    public ObjectOperation Operation { get; } = new();

    /// <summary>Lets all changes fail unless a key has this value; null stands for a missing key.</summary>
    public RecordChanges Expect(string key, byte[]? value) => Add(OperationCode.CompareOmap, key, value);

    /// <summary>Stores a value.</summary>
    public RecordChanges Set(string key, byte[] value) => Add(OperationCode.SetOmap, key, value);

    /// <summary>Stores a text in UTF-8.</summary>
    public RecordChanges Set(string key, string value) => Set(key, Encoding.UTF8.GetBytes(value));

    /// <summary>Removes a key, if it is there.</summary>
    public RecordChanges Remove(string key) => Add(OperationCode.RemoveOmap, key, null);

    /// <summary>Removes all keys with a prefix.</summary>
    public RecordChanges RemoveAll(string prefix) =>
        Add(OperationCode.RemoveOmapRange, prefix, [.. Encoding.UTF8.GetBytes(prefix), byte.MaxValue]);

    private RecordChanges Add(OperationCode code, string key, byte[]? value)
    {
        Operation.Add(code, key: Encoding.UTF8.GetBytes(key), value: value);
        return this;
    }
}
