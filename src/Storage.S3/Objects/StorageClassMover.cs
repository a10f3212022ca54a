using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Encryption;
using Storage.S3.Protocol;

namespace Storage.S3.Objects;

/// <summary>
/// Moves the data of an object or a version to the pool of another storage class. The data is copied as it is stored,
/// encrypted or not, and then changes hands in one step, guarded by the entry that was read: whoever changes the object
/// meanwhile wins, and the copy is removed. What a crash leaves is noted as garbage. Data that lies in
/// the bucket's own pool already only gets the new class's name.
/// </summary>
internal sealed class StorageClassMover(BucketIndex index, ObjectData data, TimeProvider time)
{
    /// <summary>Moves a version.</summary>
    /// <param name="bucket">The bucket.</param>
    /// <param name="key">The key.</param>
    /// <param name="judged">The version as it was when it was found due.</param>
    /// <param name="target">Where to.</param>
    /// <param name="cancellation">Gives up; the version is where it was, or moved.</param>
    /// <returns>False if it is another one by now, or gone.</returns>
    internal async ValueTask<bool> MoveAsync(
        BucketRecord bucket,
        string key,
        ObjectEntry judged,
        StorageClass target,
        CancellationToken cancellation
    )
    {
        string version = judged.VersionId ?? VersionId.Null;
        KeyHistory history = await index.ReadAsync(bucket, key, version, cancellation);
        if (
            history.Asked is not { Entry: { IsMarker: false, IsRemote: false } } found
            || found.Entry.ModifiedUnixMilliseconds != judged.ModifiedUnixMilliseconds
            || found.Entry.ETag != judged.ETag
            || found.Entry.StorageClass == target.Name
            || await index.TryCompleteAsync(bucket, key, found, cancellation) is not { } whole
        )
        {
            return false;
        }

        if (target.Pool == 0)
        {
            target = target with { Pool = await data.PoolForAsync(bucket, target, cancellation) };
            if (await LiesInAsync(whole, target.Pool, cancellation))
            {
                KeyChange rename = history.Annotate(found, found.Entry with { StorageClass = target.Name });
                return await index.TryCommitAsync(bucket, rename, time.GetUtcNow(), cancellation);
            }
        }

        Segment[] copies = [.. whole.Segments.Select(source => NewOf(source, target))];
        if (whole.Size == 0)
        {
            return await CommitAsync(whole, null);
        }

        DataNote intent = await index.AddIntentAsync(
            bucket,
            key,
            copies,
            time.GetUtcNow() + data.Options.AbandonedUploadDelay,
            cancellation
        );
        await using UnfinishedData unfinished = index.Watch(bucket, key, copies, intent, data.Pool);
        for (int i = 0; i < copies.Length; i++)
        {
            await CopyAsync(bucket, whole.Segments[i], copies[i], cancellation);
        }

        if (!await CommitAsync(whole with { Segments = copies, Apart = false }, intent))
        {
            return false;
        }

        unfinished.Keep();
        return true;

        async ValueTask<bool> CommitAsync(ObjectEntry moved, DataNote? note)
        {
            KeyChange change = history.Replace(found, moved with { StorageClass = target.Name });
            if (note is not null)
            {
                change.Consume((note.Key, note.Value));
            }

            return await index.TryCommitAsync(
                bucket,
                change,
                time.GetUtcNow() + data.Options.GarbageDelay,
                cancellation
            );
        }
    }

    // A small object stays in the index. A segment may name the gateways' data pool by its id or by 0.
    private async ValueTask<bool> LiesInAsync(ObjectEntry entry, long pool, CancellationToken cancellation)
    {
        long wanted = await data.Pool.At(pool).GetIdAsync(cancellation);
        foreach (long other in entry.Segments.Where(one => !one.IsSmall).Select(one => one.Pool).Distinct())
        {
            if (await data.Pool.At(other).GetIdAsync(cancellation) != wanted)
            {
                return false;
            }
        }

        return true;
    }

    private Segment NewOf(Segment source, StorageClass target) =>
        source with
        {
            Id = Multipart.NewGarbageId(),
            Pool = target.Pool,
            IsSmall = false,
            Content = default,
            Chunk = data.ChunkOf(target.Pool),
        };

    private async ValueTask CopyAsync(BucketRecord bucket, Segment source, Segment to, CancellationToken cancellation)
    {
        for (long offset = 0; offset < to.Size; offset += to.Chunk)
        {
            int count = (int)Math.Min(to.Chunk, to.Size - offset);
            await data.Memory.TakeAsync(count, cancellation);
            try
            {
                DataPlace place = data.PlaceOf(bucket.Id, to, to.Size, offset, count, null);
                await (
                    source.IsSmall
                        ? WriteSmallAsync(source, place, cancellation)
                        : CopyChunkAsync(bucket, source, place, cancellation)
                );
            }
            finally
            {
                data.Memory.Give(count);
            }
        }
    }

    private static async ValueTask WriteSmallAsync(Segment small, DataPlace to, CancellationToken cancellation)
    {
        using var write = new PooledOperation();
        write.Value.AddData(OperationCode.WriteFull, 0, small.Content.Span);
        (await to.Pool.ExecuteAsync(to.Name, write.Value, cancellation)).ThrowUnlessOk(to.Name);
    }

    // The new chunk may have another size than the old ones. A cipher numbers its blocks through the whole segment, so
    // they and their tags, which lie behind the data of each chunk, are only put together anew. That needs no key.
    private async ValueTask CopyChunkAsync(
        BucketRecord bucket,
        Segment source,
        DataPlace to,
        CancellationToken cancellation
    )
    {
        var reads = new List<OperationResult>();
        try
        {
            foreach (
                DataPlace from in data.Pieces(bucket.Id, [source with { Key = null }], to.ChunkStart, to.Count, null)
            )
            {
                (long, int) bytes = (from.Start, from.Count);
                (long, int) ofTags = (
                    SegmentCipher.TagAt(from.ChunkLength, from.Start),
                    SegmentCipher.TagsOf(from.Count)
                );
                reads.Add(
                    await Chunks.ReadAsync(
                        from.Pool,
                        from.Name,
                        cancellation,
                        source.Key is null ? [bytes] : [bytes, ofTags]
                    )
                );
            }

            byte[] tags = source.Key is null ? [] : [.. reads.SelectMany(read => read.DataOf(1).Span.ToArray())];
            await ObjectData.WriteAsync(to, reads.Select(read => read.DataOf(0)), tags, cancellation);
        }
        finally
        {
            reads.ForEach(read => read.Dispose());
        }
    }
}
