using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;

namespace Storage.S3.Objects;

/// <summary>Frees the data that only lost index entries referred to. A data object's name tells its bucket and not its
/// key, so that is done when the bucket has gone. Until then the omap of <c>orphans</c> has the id and the name of each
/// bucket with an accepted loss.</summary>
/// <param name="index">The pool of indexes.</param>
internal sealed class OrphanedData(Pool index)
{
    private const string ObjectName = "orphans";

    /// <summary>Notes a bucket whose loss is about to be accepted.</summary>
    internal async ValueTask NoteAsync(string bucketId, string name, CancellationToken cancellation)
    {
        ObjectOperation note = new ObjectOperation().Add(
            OperationCode.SetOmap,
            key: Encoding.UTF8.GetBytes(bucketId),
            value: Encoding.UTF8.GetBytes(name)
        );
        (await index.ExecuteAsync(ObjectName, note, cancellation, evenIfFull: true)).ThrowUnlessOk(ObjectName);
    }

    /// <summary>Removes all data and uploads of the noted buckets that have gone. It lists the pools of S3 for
    /// each.</summary>
    /// <param name="data">The pool of data.</param>
    /// <param name="cancellation">Gives up; the next call goes on.</param>
    /// <returns>Objects removed.</returns>
    internal async ValueTask<long> CollectAsync(Pool data, CancellationToken cancellation)
    {
        long removed = 0;
        await foreach ((byte[] key, byte[] name) in index.EnumerateOmapAsync(ObjectName, "", 100, cancellation))
        {
            // A bucket that has lost its record still has its shards, and an operator has not given it up yet.
            string id = Encoding.UTF8.GetString(key);
            if (
                (await new BucketNames(index).ReadAsync(Encoding.UTF8.GetString(name), cancellation)).Holds(id)
                || (await index.ListNamesAsync($"{IndexLayout.Prefix}{id}.", cancellation)).Count > 0
            )
            {
                continue;
            }

            removed += await RemoveAllAsync(index, Multipart.UploadName(id, ""), cancellation);
            foreach (long pool in PoolsOf(index.Client.Map!).Union([await data.GetIdAsync(cancellation)]))
            {
                removed += await RemoveAllAsync(data.At(pool), $"{TierWishes.BucketDataPrefix}{id}.", cancellation);
            }

            await ChangeAsync(new ObjectOperation().Add(OperationCode.RemoveOmap, key: key));
            await ChangeAsync(new ObjectOperation().Add(OperationCode.AssertNoOmap).Add(OperationCode.Remove));
        }

        return removed;

        async ValueTask ChangeAsync(ObjectOperation operation)
        {
            PoolResult result = await index.ExecuteAsync(ObjectName, operation, cancellation, evenIfFull: true);
            if (result.Code is not (ResultCode.GuardFailed or ResultCode.NotFound))
            {
                result.ThrowUnlessOk(ObjectName);
            }
        }
    }

    private static IEnumerable<long> PoolsOf(ClusterMap map) =>
        map
            .VisiblePools.Where(pool =>
                ProtectedPools.IsOfS3(pool) || ProtectedPools.ClassPools(map).Contains(pool.Name)
            )
            .Select(pool => pool.Id);

    private static async ValueTask<long> RemoveAllAsync(Pool pool, string prefix, CancellationToken cancellation)
    {
        long removed = 0;
        await foreach (
            ObjectId id in pool.Client.EnumerateObjectsAsync(await pool.GetIdAsync(cancellation), cancellation)
        )
        {
            if (
                id.Name.StartsWith(prefix, StringComparison.Ordinal)
                && await pool.RemoveAsync(id.Name, cancellation) is { Code: not ResultCode.NotFound } result
            )
            {
                result.ThrowUnlessOk(id.Name);
                removed++;
            }
        }

        return removed;
    }
}
