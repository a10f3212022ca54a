using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.S3.Settings;
using Storage.S3.Users;

namespace Storage.S3.Objects;

/// <summary>
/// Multipart uploads. An upload is an omap object <c>upload.BUCKET.ID</c>: <c>p:NUMBER</c> a part, <c>i:DATA</c> data
/// of a part being written, <c>r:DATA</c> data of a part that was replaced; and an entry <c>u:KEY\0ID</c> in the index
/// shard of its key, which decides whether it exists. Whatever a crash leaves is listed in one of them. The object
/// also holds the <see cref="UploadCounter"/>.
/// </summary>
internal sealed class Multipart(Pool index, BucketIndex bucketIndex, TimeProvider time, S3Options options)
{
    /// <summary>The highest part number.</summary>
    internal const int MostParts = 10_000;

    private const long SmallestPart = 5 << 20;
    private const int UploadIdLength = 32;
    private static readonly byte[] s_closed = "closed"u8.ToArray();

    internal static string UploadName(string bucketId, string uploadId) => $"upload.{bucketId}.{uploadId}";

    /// <summary>The name of the object of the upload that an entry of a shard stands for.</summary>
    internal static string UploadNameOf(string shard, ReadOnlySpan<byte> uploadKey) =>
        UploadName(IndexLayout.BucketIdOf(shard), NameOf(uploadKey).UploadId);

    internal async ValueTask<string> CreateAsync(
        BucketRecord bucket,
        UploadRecord record,
        CancellationToken cancellation
    )
    {
        BucketIndex.CheckKey(record.Key);
        (await bucketIndex.ReserveAsync(bucket, record.Key, 0, cancellation)).Dispose(); // no part is sent in vain
        string id = RandomText.Hex(UploadIdLength);

        // The entry first: an upload that is listed and has no object yet can be aborted and expires, an object that
        // nothing lists would stay.
        byte[] value = Json.Write(record with { IsReplica = bucket.TakesCopies }, RecordContext.Default.UploadRecord);
        await bucketIndex.SetAsync(bucket, record.Key, IndexNames.Upload(record.Key, id), value, cancellation);
        ObjectOperation operation = new ObjectOperation().AddAttribute(
            OperationCode.SetAttribute,
            BucketShards.StateAttribute,
            BucketShards.Open
        );
        if (bucket.Settings.KeepsCounters)
        {
            UploadCounter.AddBeginning(operation);
        }

        PoolResult result = await index.ExecuteAsync(UploadName(bucket.Id, id), operation, cancellation);
        if (result.Code != ResultCode.GuardFailed) // else by an earlier sending of the same operation
        {
            result.ThrowUnlessOk("upload");
        }

        return id;
    }

    /// <summary>Finds an upload, or refuses the request.</summary>
    internal async ValueTask<(UploadRecord Record, byte[] Raw)> OpenAsync(
        BucketRecord bucket,
        string key,
        string uploadId,
        CancellationToken cancellation
    )
    {
        (UploadRecord? record, byte[] raw) = await FindAsync(bucket, key, uploadId, cancellation);
        return (record ?? throw new S3Exception(S3Error.NoSuchUpload), raw);
    }

    /// <summary>Finds an upload; null if it was completed or aborted, or never was.</summary>
    internal async ValueTask<(UploadRecord? Record, byte[] Raw)> FindAsync(
        BucketRecord bucket,
        string key,
        string uploadId,
        CancellationToken cancellation
    )
    {
        byte[]? raw = await bucketIndex.GetAsync(bucket, key, IndexNames.Upload(key, uploadId), cancellation);
        return raw is null ? (null, []) : (Json.Read(raw, RecordContext.Default.UploadRecord), raw);
    }

    /// <summary>Sets room aside for a part of so many bytes.</summary>
    /// <returns>To be disposed of when the part's request has ended.</returns>
    /// <exception cref="S3Exception">The quota of the bucket or of its owner has no room for it.</exception>
    internal ValueTask<QuotaReservation> ReservePartAsync(
        BucketRecord bucket,
        long bytes,
        CancellationToken cancellation
    ) => bucketIndex.Quotas?.ReserveAsync(bucket, new QuotaAmount(0, Math.Max(0, bytes)), cancellation) ?? default;

    /// <summary>Notes that a part's data is about to be written.</summary>
    internal async ValueTask AddIntentAsync(
        BucketRecord bucket,
        string uploadId,
        Segment data,
        CancellationToken cancellation
    )
    {
        using var operation = new PooledOperation();
        operation
            .Value.AddAttribute(OperationCode.CompareAttribute, BucketShards.StateAttribute, BucketShards.Open)
            .Add(
                OperationCode.SetOmap,
                key: DataKey('i', data.Id),
                value: Json.Write(data, RecordContext.Default.Segment)
            );
        ExpectUpload(await index.ExecuteAsync(UploadName(bucket.Id, uploadId), operation.Value, cancellation));
    }

    /// <summary>Removes data for a part if it does not become one, when the result is disposed of.</summary>
    /// <param name="bucket">The bucket.</param>
    /// <param name="key">The upload's key.</param>
    /// <param name="uploadId">The upload.</param>
    /// <param name="segment">The data, as it was noted by <see cref="AddIntentAsync"/>.</param>
    /// <param name="data">The data's pool.</param>
    internal UnfinishedData Watch(BucketRecord bucket, string key, string uploadId, Segment segment, Pool data)
    {
        string upload = UploadName(bucket.Id, uploadId);
        byte[] value = Json.Write(segment, RecordContext.Default.Segment);
        return new UnfinishedData(
            index,
            data,
            bucket.Id,
            [segment],
            new DataNote(upload, DataKey('i', segment.Id), value, DataKey('r', segment.Id)),
            async () =>
            {
                await foreach (Segment one in AllDataAsync(index, upload, CancellationToken.None))
                {
                    if (one.Id == segment.Id)
                    {
                        // The part was taken, and its answer lost; or it was replaced since, and goes with the upload.
                        return true;
                    }
                }

                return await bucketIndex.UsesAsync(bucket, key, segment);
            }
        );
    }

    /// <summary>Makes written data a part, replacing one of the same number.</summary>
    internal async ValueTask CommitPartAsync(
        BucketRecord bucket,
        string uploadId,
        int number,
        PartRecord part,
        CancellationToken cancellation
    )
    {
        string upload = UploadName(bucket.Id, uploadId);
        byte[] partKey = PartKey(number);
        while (true)
        {
            byte[]? previous = await index.GetOmapAsync(upload, partKey, cancellation);
            using var operation = new PooledOperation();
            operation
                .Value.AddAttribute(OperationCode.CompareAttribute, BucketShards.StateAttribute, BucketShards.Open)
                .Add(OperationCode.CompareOmap, key: partKey, value: previous ?? [])
                .Add(
                    OperationCode.CompareOmap,
                    key: DataKey('i', part.Data.Id),
                    value: Json.Write(part.Data with { Size = -1 }, RecordContext.Default.Segment)
                )
                .Add(OperationCode.RemoveOmap, key: DataKey('i', part.Data.Id))
                .Add(OperationCode.SetOmap, key: partKey, value: Json.Write(part, RecordContext.Default.PartRecord));
            if (previous is not null)
            {
                Segment replaced = Json.Read(previous, RecordContext.Default.PartRecord).Data;
                if (replaced.Id == part.Data.Id)
                {
                    return; // done by an earlier sending of the same operation
                }

                operation.Value.Add(
                    OperationCode.SetOmap,
                    key: DataKey('r', replaced.Id),
                    value: Json.Write(replaced, RecordContext.Default.Segment)
                );
            }

            if (bucket.Settings.KeepsCounters)
            {
                UploadCounter.AddPart(operation.Value, part.Data.Size);
            }

            PoolResult result = await index.ExecuteAsync(upload, operation.Value, cancellation);
            if (result is { Code: ResultCode.GuardFailed, FailedStep: 1 })
            {
                continue;
            }

            ExpectUpload(result);
            return;
        }
    }

    /// <summary>Lists parts by number.</summary>
    internal async ValueTask<List<(int Number, PartRecord Part)>> ListPartsAsync(
        BucketRecord bucket,
        string uploadId,
        int after,
        int limit,
        CancellationToken cancellation
    )
    {
        var parts = new List<(int, PartRecord)>();
        byte[] from = PartKey(after + 1);
        OmapPage? page;
        do
        {
            page = await index.ListOmapAsync(
                UploadName(bucket.Id, uploadId),
                from,
                "p:"u8.ToArray(),
                Math.Min(limit - parts.Count, 1000),
                cancellation
            ) ?? throw new S3Exception(S3Error.NoSuchUpload);
            for (int i = 0; i < page.Entries.Count; i++)
            {
                parts.Add(
                    (
                        int.Parse(page.KeyText(i).AsSpan(2)),
                        Json.Read(page.Entries[i].Value, RecordContext.Default.PartRecord)
                    )
                );
            }

            from = page.NextKey();
        } while (page.More && parts.Count < limit);
        return parts;
    }

    /// <summary>
    /// Makes the object out of the parts named, in one step. Repeating it after it succeeded succeeds again. The upload
    /// is closed to new parts first, so that the parts read here are those that the object gets.
    /// </summary>
    internal async ValueTask<ObjectEntry> CompleteAsync(
        BucketRecord bucket,
        string key,
        string uploadId,
        Completion completion,
        CancellationToken cancellation
    )
    {
        try
        {
            return await CommitAsync(bucket, key, uploadId, completion, cancellation);
        }
        catch (S3Exception refusal) when (refusal.Error.Status < 500)
        {
            // Another sending of this completion may have committed after this one found the upload. Its object is
            // then what fails the condition or fills the quota, and the client must not believe in another writer.
            if (
                !await bucketIndex.HasAsync(bucket, key, IndexNames.Upload(key, uploadId), cancellation)
                && await bucketIndex.FindVersionAsync(bucket, key, one => one.UploadId == uploadId, cancellation)
                    is { } own
            )
            {
                return own;
            }

            throw;
        }
    }

    private async ValueTask<ObjectEntry> CommitAsync(
        BucketRecord bucket,
        string key,
        string uploadId,
        Completion completion,
        CancellationToken cancellation
    )
    {
        byte[] uploadKey = IndexNames.Upload(key, uploadId);
        (UploadRecord? record, byte[] uploadRaw) = await FindAsync(bucket, key, uploadId, cancellation);
        if (record is null)
        {
            return await FindCompletedAsync(bucket, key, uploadId, cancellation);
        }

        completion.Condition.Judge((await bucketIndex.FindAsync(bucket, key, cancellation))?.Entry.ETag);
        string upload = UploadName(bucket.Id, uploadId);
        await CloseAsync(index, upload, cancellation);
        ObjectEntry entry;
        try
        {
            Dictionary<int, PartRecord> parts = (
                await ListPartsAsync(bucket, uploadId, 0, MostParts + 1, cancellation)
            ).ToDictionary(part => part.Number, part => part.Part);
            entry = Assemble(record, uploadId, completion.Parts, parts);
            entry = await completion.CheckAsync(record, entry, parts, cancellation);
        }
        catch
        {
            // Also for a client that has hung up: it may go on with other parts.
            await ReopenAsync(upload, CancellationToken.None);
            throw;
        }

        var used = entry.Segments.Select(segment => segment.Id).ToHashSet(StringComparer.Ordinal);
        var unused = new List<Segment>();
        var unfinished = new List<Segment>();
        await foreach (Segment segment in AllDataAsync(index, upload, cancellation))
        {
            if (!used.Contains(segment.Id))
            {
                (segment.IsBeingWritten ? unfinished : unused).Add(segment);
            }
        }

        // The parts count already. Those that the object does not get are freed.
        long freed = unused.Sum(segment => segment.Size);
        using QuotaReservation room = await ReserveAsync();
        while (true)
        {
            KeyHistory history = await bucketIndex.ReadAsync(bucket, key, null, cancellation);
            try
            {
                completion.Condition.Judge(history.Current?.Entry.ETag);
            }
            catch (S3Exception)
            {
                await ReopenAsync(upload, cancellation);
                throw;
            }

            DateTimeOffset now = time.GetUtcNow();
            KeyChange change = history.Put(entry, now);
            change.Consume((uploadKey, uploadRaw));
            change.AddGarbage(
                now + options.GarbageDelay,
                uploadId,
                new Garbage
                {
                    Segments = [.. unused],
                    UploadId = uploadId,
                    KeepsData = true,
                }
            );
            if (unfinished.Count > 0)
            {
                change.AddGarbage(
                    now + options.AbandonedUploadDelay,
                    NewGarbageId(),
                    new Garbage { Segments = [.. unfinished] }
                );
            }

            if (await bucketIndex.TryCommitAsync(bucket, change, now + options.GarbageDelay, cancellation))
            {
                return change.Result!;
            }

            // Either the object changed, and we try again, or the upload was aborted or completed by another request.
            if (!await bucketIndex.HasAsync(bucket, key, uploadKey, cancellation))
            {
                return await FindCompletedAsync(bucket, key, uploadId, cancellation);
            }
        }

        async ValueTask<QuotaReservation> ReserveAsync()
        {
            try
            {
                return await bucketIndex.ReserveAsync(bucket, key, -freed, cancellation);
            }
            catch (S3Exception)
            {
                await ReopenAsync(upload, CancellationToken.None);
                throw;
            }
        }
    }

    /// <summary>Ends an upload; its data is removed later.</summary>
    internal async ValueTask AbortAsync(
        BucketRecord bucket,
        string key,
        string uploadId,
        CancellationToken cancellation
    )
    {
        (_, byte[] raw) = await OpenAsync(bucket, key, uploadId, cancellation);
        PoolResult? done;
        do
        {
            BucketSettings settings = bucket.Settings;
            string shard = BucketIndex.ShardOf(bucket, key);
            ObjectOperation operation = BucketShards.WhileOpen(settings, shard);
            AddAbort(operation, IndexNames.Upload(key, uploadId), raw, time.GetUtcNow());
            BucketIndex.LogChange(operation, settings, shard, key);
            done = await bucketIndex.ChangeAsync(bucket, settings, shard, operation, evenIfFull: true, cancellation);
        } while (done is null);
        PoolResult result = done.Value;
        if (
            result.Code == ResultCode.GuardFailed
            && (await bucketIndex.FindAsync(bucket, key, cancellation))?.Entry.UploadId != uploadId
        )
        {
            return; // aborted, by an earlier sending of the same operation or by somebody else
        }

        ExpectUpload(result);
        await CloseAsync(index, UploadName(bucket.Id, uploadId), cancellation);
    }

    /// <summary>Adds the steps that turn an upload's entry into garbage. They fail if it is not what it was.</summary>
    internal static void AddAbort(ObjectOperation operation, byte[] uploadKey, byte[] raw, DateTimeOffset now)
    {
        string uploadId = NameOf(uploadKey).UploadId;
        operation
            .Add(OperationCode.CompareOmap, key: uploadKey, value: raw)
            .Add(OperationCode.RemoveOmap, key: uploadKey)
            .Add(
                OperationCode.SetOmap,
                key: IndexNames.Garbage(now, uploadId),
                value: Json.Write(new Garbage { UploadId = uploadId }, RecordContext.Default.Garbage)
            );
    }

    /// <summary>Lists uploads: see <see cref="BucketListing.ListUploadsAsync"/>.</summary>
    internal ValueTask<UploadPage> ListAsync(
        BucketRecord bucket,
        string prefix,
        string delimiter,
        (string Key, string Id) after,
        int limit,
        CancellationToken cancellation
    ) => new BucketListing(index, bucket).ListUploadsAsync(prefix, delimiter, after, limit, cancellation);

    /// <summary>Key and upload id that an upload's entry names.</summary>
    internal static (string Key, string UploadId) NameOf(ReadOnlySpan<byte> uploadKey) =>
        (
            Encoding.UTF8.GetString(uploadKey[2..^(UploadIdLength + 1)]),
            Encoding.UTF8.GetString(uploadKey[^UploadIdLength..])
        );

    internal static string NewGarbageId() => RandomText.Hex(24);

    internal static async ValueTask CloseAsync(Pool index, string upload, CancellationToken cancellation)
    {
        using var operation = new PooledOperation();
        operation
            .Value.Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.SetAttribute, BucketShards.StateAttribute, s_closed);
        PoolResult result = await index.ExecuteAsync(upload, operation.Value, cancellation, evenIfFull: true);
        if (result.Code != ResultCode.NotFound)
        {
            result.ThrowUnlessOk(upload);
        }
    }

    /// <summary>All data that an upload still refers to: parts, data being written, data replaced.</summary>
    internal static async IAsyncEnumerable<Segment> AllDataAsync(
        Pool index,
        string upload,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        await foreach ((byte[] key, byte[] value) in index.EnumerateOmapAsync(upload, "", 1000, cancellation))
        {
            if (!ShardCounters.Total.SequenceEqual(key))
            {
                yield return key[0] == (byte)'p'
                    ? Json.Read(value, RecordContext.Default.PartRecord).Data
                    : Json.Read(value, RecordContext.Default.Segment);
            }
        }
    }

    /// <summary>When the upload's newest part was finished, in Unix milliseconds; 0 if it has none.</summary>
    internal static async ValueTask<long> LastPartAsync(Pool index, string upload, CancellationToken cancellation)
    {
        long last = 0;
        await foreach ((_, byte[] value) in index.EnumerateOmapAsync(upload, "p:", 1000, cancellation))
        {
            last = Math.Max(last, Json.Read(value, RecordContext.Default.PartRecord).ModifiedUnixMilliseconds);
        }

        return last;
    }

    private ObjectEntry Assemble(
        UploadRecord record,
        string uploadId,
        IReadOnlyList<CompletedPart> wanted,
        Dictionary<int, PartRecord> parts
    )
    {
        var segments = new List<Segment>();
        using var md5 = IncrementalHash.CreateHash(HashAlgorithmName.MD5);
        for (int i = 0; i < wanted.Count; i++)
        {
            (int number, string etag, _) = wanted[i];
            if (i > 0 && number <= wanted[i - 1].Number)
            {
                throw new S3Exception(S3Error.InvalidPartOrder);
            }

            if (!parts.TryGetValue(number, out PartRecord? part) || part.ETag != etag.Trim('"'))
            {
                throw new S3Exception(
                    S3Error.InvalidPart,
                    $"Part {number} was not uploaded, or its ETag is not {etag}."
                );
            }

            if (i < wanted.Count - 1 && part.Data.Size < SmallestPart)
            {
                throw new S3Exception(S3Error.EntityTooSmall);
            }

            segments.Add(part.Data);
            md5.AppendData(Convert.FromHexString(part.ETag));
        }

        return new ObjectEntry
        {
            Size = segments.Sum(segment => segment.Size),
            ETag = $"{Convert.ToHexStringLower(md5.GetHashAndReset())}-{wanted.Count}",
            ModifiedUnixMilliseconds = time.GetUtcNow().ToUnixTimeMilliseconds(),
            Owner = record.Owner,
            OwnerIncarnation = record.OwnerIncarnation,
            Acl = record.Acl,
            Headers = record.Headers,
            Tags = record.Tags,
            StorageClass = record.StorageClass,
            Retention = OwnRetentionOf(record),
            LegalHold = record.LegalHold,
            IsReplica = record.IsReplica,
            Encryption = record.Encryption,
            Segments = [.. segments],
            Parts = wanted.Count,
            UploadId = uploadId,
        };
    }

    // Without a retention of its own the object gets the bucket's default (KeyHistory.Put).
    private Retention? OwnRetentionOf(UploadRecord record) =>
        !record.HasDefaultRetention
        && record.Retention?.UntilUnixMilliseconds > time.GetEarliestTime().ToUnixTimeMilliseconds()
            ? record.Retention
            : null;

    private async ValueTask ReopenAsync(string upload, CancellationToken cancellation)
    {
        using var operation = new PooledOperation();
        operation
            .Value.Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.SetAttribute, BucketShards.StateAttribute, BucketShards.Open);
        ExpectUpload(await index.ExecuteAsync(upload, operation.Value, cancellation));
    }

    // An upload that is gone was completed by an earlier request, or aborted.
    private async ValueTask<ObjectEntry> FindCompletedAsync(
        BucketRecord bucket,
        string key,
        string uploadId,
        CancellationToken cancellation
    ) =>
        await bucketIndex.FindVersionAsync(bucket, key, version => version.UploadId == uploadId, cancellation)
        ?? throw new S3Exception(S3Error.NoSuchUpload);

    private static void ExpectUpload(PoolResult result)
    {
        if (result.Code is ResultCode.GuardFailed or ResultCode.NotFound)
        {
            throw new S3Exception(S3Error.NoSuchUpload);
        }

        result.ThrowUnlessOk("upload");
    }

    private static byte[] PartKey(int number) => Encoding.UTF8.GetBytes($"p:{number:d5}");

    private static byte[] DataKey(char kind, string id) => Encoding.UTF8.GetBytes($"{kind}:{id}");
}
