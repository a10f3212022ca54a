using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;

namespace Storage.S3.Objects;

/// <summary>The place for the data of an object that is being made. Disposing of it removes what was written there,
/// unless the object was committed.</summary>
/// <param name="Segment">Where the data is to be written.</param>
/// <param name="Note">The index's note of that data; null for a small object, whose data lies in its entry.</param>
/// <param name="Cleanup">Removes the data and the note; null for a small object.</param>
internal readonly record struct NotedData(Segment Segment, DataNote? Note, UnfinishedData? Cleanup) : IAsyncDisposable
{
    public ValueTask DisposeAsync() => Cleanup?.DisposeAsync() ?? default;
}

/// <summary>The steps in the index before and after a new object's data is written. PUT and copy share them;
/// <see cref="PutHandler.ServeAsync"/> shows their order and the reasons for it.</summary>
internal sealed class CommitProtocol(ObjectChanges changes, ObjectData data, TimeProvider time)
{
    private readonly BucketIndex _index = changes.Index;

    /// <summary>Judges a write's conditions before its body is read, so that nothing is sent in vain. The commit judges
    /// them again.</summary>
    /// <exception cref="S3Exception">They do not hold.</exception>
    internal async ValueTask CheckConditionAsync(
        BucketRecord bucket,
        string key,
        WriteCondition condition,
        CancellationToken cancellation
    )
    {
        if (!condition.IsNone)
        {
            condition.Judge((await _index.FindAsync(bucket, key, cancellation))?.Entry.ETag);
        }
    }

    /// <summary>Chooses the place for an object's data of at most <paramref name="length"/> bytes, and notes it in the
    /// index as garbage that is due when the upload counts as abandoned.</summary>
    internal async ValueTask<NotedData> NoteAsync(
        BucketRecord bucket,
        string key,
        NewObjectSettings settings,
        long length,
        CancellationToken cancellation
    )
    {
        var writer = new ObjectWriter(data, bucket.Id);
        if (settings.Storage.Pool == 0 && writer.IsSmall(length))
        {
            return new NotedData(ObjectWriter.NewSmall(settings.Secret), null, null);
        }

        long pool = await data.PoolForAsync(bucket, settings.Storage, cancellation);
        Segment segment = writer.NewSegment(settings.Secret, pool);
        DateTimeOffset due = time.GetUtcNow() + data.Options.AbandonedUploadDelay;
        DataNote note = await _index.AddIntentAsync(bucket, key, [segment], due, cancellation);
        return new NotedData(segment, note, _index.Watch(bucket, key, [segment], note, data.Pool));
    }

    /// <summary>Puts an object in place of what stands under its key, and removes the note of its data in the same
    /// operation.</summary>
    /// <returns>The object with its version.</returns>
    /// <exception cref="S3Exception">The condition does not hold, or the upload was taken for abandoned.</exception>
    internal async ValueTask<ObjectEntry> CommitAsync(
        BucketRecord bucket,
        string key,
        ObjectEntry entry,
        NotedData noted,
        WriteCondition condition,
        CancellationToken cancellation
    )
    {
        entry = await changes.PutAsync(bucket, key, entry, noted.Note, condition, cancellation);
        noted.Cleanup?.Keep();
        return entry;
    }
}
