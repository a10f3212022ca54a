using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;

namespace Storage.S3.Replication;

/// <summary>Sends the version that a note names to one destination, and stores the receipt. The note goes in the same
/// step as the last receipt is written.</summary>
internal sealed class VersionSender(Pool pool, BucketIndex index, LocalReplicas here, RemoteReplicas elsewhere)
{
    // So many older versions of a key are searched for one that has to go first.
    private const int MostOlder = 100;

    /// <summary>Sends what a destination is owed of a version, unless an older version has to go first.</summary>
    /// <param name="bucket">The version's bucket.</param>
    /// <param name="shard">The note's shard. A removed key may have another one since its range was cut.</param>
    /// <param name="name">The key of the note in its shard.</param>
    /// <param name="value">The note as it was read.</param>
    /// <param name="place">The destination.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="StaleBucketException">The bucket is gone, or has another index, which has the note.</exception>
    /// <exception cref="Exception">Whatever kept the version, or some of its tags and locks, from arriving.</exception>
    internal async ValueTask SendAsync(
        BucketRecord bucket,
        string shard,
        byte[] name,
        byte[] value,
        ReplicaPlace place,
        CancellationToken cancellation
    )
    {
        ChangeRecord note = Json.Read(value, RecordContext.Default.ChangeRecord);
        BucketRecord now = bucket with { };
        ObjectEntry? entry = await index.FindWholeAsync(now, note.Key, note.VersionId, cancellation);
        if (now.Settings.Revision != bucket.Settings.Revision)
        {
            throw new StaleBucketException(bucket);
        }

        ReplicaPlace[] owed = entry is null ? [] : ReplicationRule.OwedOf(now.Settings, note.Key, entry);
        if (owed.Length == 0)
        {
            // Unless the version was changed once more.
            ObjectOperation remove = new ObjectOperation()
                .Add(OperationCode.CompareOmap, key: name, value: value)
                .Add(OperationCode.RemoveOmap, key: name);
            await pool.ExecuteAsync(shard, remove, cancellation, evenIfFull: true);
            return;
        }

        bool isLocal = place.Remote.Length == 0;
        if (!owed.Contains(place) || (!isLocal && await WaitsForOlderAsync(now, note.Key, entry!, place, cancellation)))
        {
            return;
        }

        Delivery delivery = isLocal
            ? await here.CopyAsync(now, note.Key, entry!, place, cancellation)
            : await elsewhere.CopyAsync(
                now,
                note,
                entry!,
                place,
                () => IsOvertakenAsync(now, note, entry!, place, cancellation),
                cancellation
            );
        if (delivery.Receipt != ReplicaReceipt.Of(entry!, place))
        {
            await StoreAsync(now, note.Key, entry!, delivery.Receipt, cancellation);
        }

        if (delivery.Problem is { } problem)
        {
            throw problem;
        }
    }

    private async ValueTask StoreAsync(
        BucketRecord bucket,
        string key,
        ObjectEntry sent,
        ReplicaReceipt receipt,
        CancellationToken cancellation
    )
    {
        byte[] name = IndexNames.Change(sent);
        while (await index.ReadAsync(bucket, key, sent.VersionId, cancellation) is { Asked: { } found } history)
        {
            ObjectEntry entry = found.Entry;
            bool isSame =
                (entry.Tags, entry.Acl, entry.Retention, entry.LegalHold)
                == (sent.Tags, sent.Acl, sent.Retention, sent.LegalHold);
            entry = entry with
            {
                Replicas =
                [
                    .. entry.Replicas?.Where(other => other.Place != receipt.Place) ?? [],
                    receipt with
                    {
                        IsOutdated = receipt.IsOutdated || !isSame,
                    },
                ],
            };
            KeyChange change = history.Annotate(found, entry);
            if (await index.GetAsync(bucket, key, name, cancellation) is { } value)
            {
                change.Consume((name, value));
                if (ReplicationRule.OwedOf(history.Settings, key, entry).Length > 0)
                {
                    ChangeRecord note = Json.Read(value, RecordContext.Default.ChangeRecord) with
                    {
                        Served = [.. entry.Replicas.Where(one => !one.IsOutdated).Select(one => one.Place)],
                    };
                    change.Set(name, Json.Write(note, RecordContext.Default.ChangeRecord));
                }
            }

            if (await index.TryCommitAsync(bucket, change, default, cancellation)) // it drops no data
            {
                return;
            }
        }
    }

    // Another store orders versions by their arrival. The order of the log does not guarantee that of a key: a pass
    // may have gone by the place of an older version's note before that note was written.
    private async ValueTask<bool> WaitsForOlderAsync(
        BucketRecord bucket,
        string key,
        ObjectEntry entry,
        ReplicaPlace place,
        CancellationToken cancellation
    )
    {
        if (ReplicaReceipt.Of(entry, place) is not null)
        {
            return false;
        }

        byte[] from = [.. IndexNames.Version(key, entry), 0];
        OmapPage? page = await pool.ListOmapAsync(
            BucketIndex.ShardOf(bucket, key),
            from,
            IndexNames.Versions(key),
            MostOlder,
            cancellation
        );
        ObjectEntry? older = page
            ?.Entries.Select(one => Json.Read(one.Value, RecordContext.Default.ObjectEntry))
            .FirstOrDefault(one => GoesTo(bucket, key, one, place));
        return older is not null
            && ReplicaReceipt.Of(older, place) is null
            && await index.HasAsync(bucket, key, IndexNames.Change(older), cancellation);
    }

    // Whether a newer version has arrived. Release 1.3 stored no receipts: a version without a note may have.
    private async ValueTask<bool> IsOvertakenAsync(
        BucketRecord bucket,
        ChangeRecord note,
        ObjectEntry entry,
        ReplicaPlace place,
        CancellationToken cancellation
    )
    {
        if (!note.MayBeSent)
        {
            return false;
        }

        if (await FindNewerAsync(other => ReplicaReceipt.Of(other, place) is not null) is not null)
        {
            return true;
        }

        return await FindNewerAsync(other => GoesTo(bucket, note.Key, other, place)) is { } newest
            && !await index.HasAsync(bucket, note.Key, IndexNames.Change(newest), cancellation);

        // Versions come newest first, so the search ends at this one.
        async ValueTask<ObjectEntry?> FindNewerAsync(Func<ObjectEntry, bool> holds) =>
            await index.FindVersionAsync(
                bucket,
                note.Key,
                other => other.Order <= entry.Order || holds(other),
                cancellation
            )
                is { } found
            && found.Order > entry.Order
                ? found
                : null;
    }

    private static bool GoesTo(BucketRecord bucket, string key, ObjectEntry entry, ReplicaPlace place) =>
        entry.VersionId is not null && ReplicationRule.PlacesOf(bucket.Settings, key, entry).Contains(place);
}
