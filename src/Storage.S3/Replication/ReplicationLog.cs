using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;

namespace Storage.S3.Replication;

/// <summary>Takes the notes of what is to be replicated along to a bucket's next index.</summary>
internal sealed class ReplicationLog(Pool pool)
{
    /// <summary>The attribute of a shard that names who sends its notes.</summary>
    internal const string Lease = "replicator";

    // Of one shard. They are copied while writers wait.
    private const int MostNotes = 1000;

    /// <summary>The notes of some shards; none if the bucket has no rules any more.</summary>
    /// <returns>Null if they are too many to take along.</returns>
    internal async ValueTask<List<KeyValuePair<byte[], byte[]>>?> ReadAsync(
        BucketRecord bucket,
        string[] shards,
        CancellationToken cancellation
    )
    {
        if (ReplicationRule.Of(bucket.Settings).Length == 0)
        {
            return [];
        }

        byte[] prefix = Encoding.UTF8.GetBytes(IndexNames.Changes);
        OmapPage?[] pages = await Task.WhenAll(
            shards.Select(shard => pool.ListOmapAsync(shard, default, prefix, MostNotes, cancellation).AsTask())
        );
        return Array.Exists(pages, page => page is { More: true })
            ? null
            : [.. pages.SelectMany(page => page?.Entries ?? [])];
    }

    /// <summary>Puts notes into the shards of their keys.</summary>
    /// <param name="target">The next index.</param>
    /// <param name="notes">What <see cref="ReadAsync"/> returned once the old shards took no more changes.</param>
    /// <param name="begin">Begins an operation on a shard of that index.</param>
    /// <param name="cancellation">Gives up.</param>
    internal Task WriteAsync(
        IndexLayout target,
        List<KeyValuePair<byte[], byte[]>> notes,
        Func<ObjectOperation> begin,
        CancellationToken cancellation
    ) =>
        Task.WhenAll(
            notes
                .Select(note => (Name: note.Key, Change: Json.Read(note.Value, RecordContext.Default.ChangeRecord)))
                .GroupBy(note => target.ShardOf(Encoding.UTF8.GetBytes(note.Change.Key)))
                .Select(async shard =>
                {
                    // A gateway may be sending one of them: its lease comes along, and has to run out.
                    ObjectOperation operation = begin().AddAttribute(OperationCode.SetAttribute, Lease, "moved"u8);
                    foreach ((byte[] name, ChangeRecord change) in shard)
                    {
                        byte[] value = Json.Write(change with { MayBeSent = true }, RecordContext.Default.ChangeRecord);
                        operation.Add(OperationCode.SetOmap, key: name, value: value);
                    }

                    (await pool.ExecuteAsync(shard.Key, operation, cancellation)).ThrowUnlessOk(shard.Key);
                })
        );
}
