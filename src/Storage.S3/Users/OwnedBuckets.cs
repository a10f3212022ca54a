using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;

namespace Storage.S3.Users;

/// <summary>
/// The buckets that a user owns: omap entries <c>b:NAME</c> (when the bucket was made) and <c>i:NAME</c> (its id) of
/// the user's object. An entry is there before its bucket and goes after it, so the list may name too many and never
/// too few: names that are no bucket are left out when it is read, and removed.
/// </summary>
internal sealed class OwnedBuckets(Pool pool)
{
    /// <summary>Attribute of a user who is being removed.</summary>
    internal const string RemovedAttribute = "removed";
    private const int Page = 1000;
    private const int ReadsAtOnce = 32;

    private readonly BucketNames _names = new(pool);

    /// <summary>Lists a user's buckets by name.</summary>
    internal async ValueTask<List<(string Name, DateTimeOffset Created)>> ListAsync(
        string owner,
        CancellationToken cancellation
    ) =>
        [
            .. (await ListRecordsAsync(owner, cancellation)).Select(bucket =>
                (bucket.Name, DateTimeOffset.FromUnixTimeMilliseconds(bucket.CreatedUnixMilliseconds))
            ),
        ];

    /// <summary>Finds a user's buckets, by name: the first <c>most</c> behind the name <c>after</c>.</summary>
    internal async ValueTask<List<BucketRecord>> ListRecordsAsync(
        string owner,
        CancellationToken cancellation,
        string after = "",
        int most = int.MaxValue
    )
    {
        var buckets = new List<BucketRecord>();
        IAsyncEnumerable<KeyValuePair<byte[], byte[]>> entries = pool.EnumerateOmapAsync(
            UserStore.UserName(owner),
            "b:",
            Page,
            cancellation,
            after.Length == 0 ? "" : "b:" + after
        );
        await foreach (KeyValuePair<byte[], byte[]>[] batch in entries.Chunk(ReadsAtOnce))
        {
            BucketRecord?[] records = await Task.WhenAll(
                batch.Select(entry => FindAsync(owner, Encoding.UTF8.GetString(entry.Key.AsSpan(2)), cancellation))
            );
            buckets.AddRange(records.OfType<BucketRecord>());
            if (buckets.Count >= most)
            {
                return buckets[..most];
            }
        }

        return buckets;
    }

    /// <summary>The names in a user's list; some may be no buckets.</summary>
    internal IAsyncEnumerable<string> ListNamesAsync(string owner, CancellationToken cancellation) =>
        pool.EnumerateOmapAsync(UserStore.UserName(owner), "b:", Page, cancellation)
            .Select(entry => Encoding.UTF8.GetString(entry.Key.AsSpan(2)));

    /// <summary>Whether the list of a bucket's owner has its name.</summary>
    internal async ValueTask<bool> NamesAsync(BucketRecord bucket, CancellationToken cancellation) =>
        await pool.GetOmapAsync(UserStore.UserName(bucket.Owner), Key('b', bucket.Name), cancellation) is not null;

    /// <summary>Adds a bucket to its owner's list.</summary>
    /// <exception cref="S3Exception">The owner was removed.</exception>
    internal async ValueTask AddAsync(BucketRecord bucket, CancellationToken cancellation)
    {
        string created = bucket.CreatedUnixMilliseconds.ToString(CultureInfo.InvariantCulture);
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, RemovedAttribute)
            .Add(OperationCode.SetOmap, key: Key('b', bucket.Name), value: Encoding.UTF8.GetBytes(created))
            .Add(OperationCode.SetOmap, key: Key('i', bucket.Name), value: Encoding.UTF8.GetBytes(bucket.Id));
        PoolResult result = await pool.ExecuteAsync(UserStore.UserName(bucket.Owner), operation, cancellation);
        if (result.Code is ResultCode.NotFound or ResultCode.GuardFailed)
        {
            throw new S3Exception(S3Error.InvalidAccessKeyId, $"The user '{bucket.Owner}' was removed.");
        }

        result.ThrowUnlessOk("user " + bucket.Owner);
    }

    /// <summary>Takes a bucket from its owner's list, unless another of the same name has taken its place
    /// there.</summary>
    internal ValueTask RemoveAsync(BucketRecord bucket, CancellationToken cancellation) =>
        RemoveAsync(bucket.Owner, bucket.Name, Encoding.UTF8.GetBytes(bucket.Id), cancellation);

    private async Task<BucketRecord?> FindAsync(string owner, string name, CancellationToken cancellation)
    {
        NameState state = await _names.ReadAsync(name, cancellation);
        if (state.Bucket?.Owner != owner && state.Creating.Length == 0)
        {
            // What the entry names is read before the name once more: a bucket that is being made again has changed
            // the entry, or shows there.
            byte[] id = await pool.GetOmapAsync(UserStore.UserName(owner), Key('i', name), cancellation) ?? [];
            state = await _names.ReadAsync(name, cancellation);
            if (state.Bucket?.Owner != owner && state.Creating.Length == 0)
            {
                await RemoveAsync(owner, name, id, cancellation);
            }
        }

        return state.Bucket?.Owner == owner ? state.Bucket : null;
    }

    private async ValueTask RemoveAsync(string owner, string name, byte[] id, CancellationToken cancellation)
    {
        byte[] idKey = Key('i', name);
        byte[] stored = await pool.GetOmapAsync(UserStore.UserName(owner), idKey, cancellation) ?? [];
        if (stored.Length > 0 && !stored.AsSpan().SequenceEqual(id))
        {
            return;
        }

        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.CompareOmap, key: idKey, value: stored) // the first gateways wrote none
            .Add(OperationCode.RemoveOmap, key: idKey)
            .Add(OperationCode.RemoveOmap, key: Key('b', name));
        PoolResult result = await pool.ExecuteAsync(
            UserStore.UserName(owner),
            operation,
            cancellation,
            evenIfFull: true
        );
        if (result.Code != ResultCode.GuardFailed)
        {
            result.ThrowUnlessOk("user " + owner);
        }
    }

    private static byte[] Key(char kind, string name) => Encoding.UTF8.GetBytes($"{kind}:{name}");
}
