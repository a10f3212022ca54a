using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Buckets;

/// <summary>What stands under a bucket's name.</summary>
/// <param name="Version">Version number of the object; 0 if there is none.</param>
/// <param name="Bucket">The bucket, or null if there is none, or one that is being created.</param>
/// <param name="Creating">Id of a bucket that is being created, a space, and when that began in Unix milliseconds; or
/// empty.</param>
/// <param name="Removal">Token of the last attempt to remove the bucket; empty before the first.</param>
internal sealed record NameState(ulong Version, BucketRecord? Bucket, string Creating, string Removal)
{
    internal static readonly NameState Missing = new(0, null, "", "");

    /// <summary>The first gateways removed empty shards of living buckets. Their records have no attribute with the id,
    /// and the first count of such a bucket makes all its shards again.</summary>
    internal bool MayLackShards { get; init; }

    internal bool IsBeingRemoved => Removal.StartsWith(BucketNames.Removing, StringComparison.Ordinal);

    /// <summary>Whether a bucket exists or may come to exist. Ids are random: one that has gone does not come
    /// back.</summary>
    internal bool Holds(string bucketId) =>
        Bucket?.Id == bucketId || Creating.StartsWith(bucketId + " ", StringComparison.Ordinal);
}

/// <summary>
/// Bucket names: objects <c>bucket.NAME</c>, where it is decided whether a bucket exists. The data is its record,
/// attribute <c>id</c> its id; <c>creating</c> reserves the name until the record is written; <c>removal</c> is the
/// token of the last attempt to remove the bucket. Each change compares what it replaces with a value that occurs
/// once, so a step that is late, or is carried out again, changes nothing.
/// </summary>
internal sealed class BucketNames(Pool pool)
{
    internal const string Prefix = "bucket.";
    internal const string Removing = "removing ";

    /// <summary>The most bytes that the ranges of an index take in its bucket's record.</summary>
    internal const int LargestLayout = 2 << 20;

    private const int LargestSettings = 1 << 20;
    private const int LargestRecord = LargestSettings + LargestLayout;
    private const string Stopped = "stopped ";
    private const string IdAttribute = "id";
    private const string CreatingAttribute = "creating";
    private const string RemovalAttribute = "removal";

    internal static string ObjectName(string name) => Prefix + name;

    internal static string NewRemoval() => Removing + Nonce();

    internal async ValueTask<NameState> ReadAsync(string name, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.Read, 0, LargestRecord)
            .Add(OperationCode.Stat)
            .Add(OperationCode.GetAttributes);
        using OperationResult result = await pool.RunAsync(ObjectName(name), operation, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return NameState.Missing;
        }

        PoolResult.ThrowUnlessOk(result.Result, "bucket " + name);
        Dictionary<string, byte[]> attributes = result.AttributesOf(2);
        ReadOnlySpan<byte> data = result.DataOf(0).Span;
        BucketRecord? bucket = data.IsEmpty ? null : Json.Read(data, RecordContext.Default.BucketRecord);
        return new NameState(
            result.StatOf(1).Version.Number,
            bucket,
            Text(attributes, CreatingAttribute),
            Text(attributes, RemovalAttribute)
        )
        {
            MayLackShards = !attributes.ContainsKey(IdAttribute) && bucket is { Settings.IsCounted: false },
        };
    }

    /// <summary>Reserves a free name, or takes over a reservation that nobody has made a bucket of yet.</summary>
    /// <returns>False if somebody else was faster.</returns>
    internal async ValueTask<bool> ReserveAsync(
        string name,
        NameState before,
        string creating,
        CancellationToken cancellation
    )
    {
        await new WorkLists(pool).AddAsync([WorkLists.EntryOf(WorkLists.Buckets, name)], cancellation);
        ObjectOperation operation =
            before.Creating.Length == 0
                ? new ObjectOperation().Add(OperationCode.AssertMissing)
                : new ObjectOperation().AddAttribute(
                    OperationCode.CompareAttribute,
                    CreatingAttribute,
                    Bytes(before.Creating)
                );
        operation.AddAttribute(OperationCode.SetAttribute, CreatingAttribute, Bytes(creating));
        PoolResult result = await pool.ExecuteAsync(ObjectName(name), operation, cancellation);
        return Done(result, name) || (await ReadAsync(name, cancellation)).Creating == creating;
    }

    /// <summary>Makes the bucket exist.</summary>
    /// <returns>False if the reservation was taken over.</returns>
    internal async ValueTask<bool> PublishAsync(BucketRecord bucket, string creating, CancellationToken cancellation)
    {
        using var operation = new PooledOperation();
        operation
            .Value.AddAttribute(OperationCode.CompareAttribute, CreatingAttribute, Bytes(creating))
            .AddData(OperationCode.WriteFull, 0, Encode(bucket))
            .AddAttribute(OperationCode.SetAttribute, IdAttribute, Bytes(bucket.Id))
            .AddAttribute(OperationCode.RemoveAttribute, CreatingAttribute);
        PoolResult result = await pool.ExecuteAsync(ObjectName(bucket.Name), operation.Value, cancellation);
        return Done(result, bucket.Name) || (await ReadAsync(bucket.Name, cancellation)).Bucket?.Id == bucket.Id;
    }

    /// <summary>Replaces a bucket's record by one with other settings, whose revision is new.</summary>
    /// <returns>False if the name has changed since it was read.</returns>
    internal async ValueTask<bool> ReplaceAsync(
        NameState before,
        BucketRecord bucket,
        CancellationToken cancellation,
        bool evenIfFull = false
    )
    {
        await new WorkLists(pool).AddAsync(
            WorkLists.EntriesOf(bucket).Except(WorkLists.EntriesOf(before.Bucket!)),
            cancellation
        );
        using var operation = new PooledOperation();
        operation
            .Value.Add(OperationCode.AssertVersion, (long)before.Version)
            .AddData(OperationCode.WriteFull, 0, Encode(bucket));
        PoolResult result = await pool.ExecuteAsync(ObjectName(bucket.Name), operation.Value, cancellation, evenIfFull);
        return Done(result, bucket.Name)
            || (await ReadAsync(bucket.Name, cancellation)).Bucket?.Settings.Revision == bucket.Settings.Revision;
    }

    /// <summary>Gives up the index that is being made for a bucket, if there is one: who makes it finds out when it
    /// wants to put it in place. Shards take changes again once they have the new revision.</summary>
    internal async ValueTask StopReshardingAsync(NameState before, CancellationToken cancellation)
    {
        if (before.Bucket is { Next: not null } bucket)
        {
            bucket = bucket with { Next = null, Settings = bucket.Settings.WithCopy(Nonce(), null) };

            // On a full cluster the old shards would otherwise take no deletes, which make the room.
            await ReplaceAsync(before, bucket, cancellation, evenIfFull: true);
        }
    }

    /// <summary>Gives a reservation back.</summary>
    internal async ValueTask ReleaseAsync(string name, string creating, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation()
            .AddAttribute(OperationCode.CompareAttribute, CreatingAttribute, Bytes(creating))
            .Add(OperationCode.Remove);
        Done(await pool.ExecuteAsync(ObjectName(name), operation, cancellation, evenIfFull: true), name);
    }

    /// <summary>Announces the removal of a bucket; it replaces an earlier attempt, which cannot succeed any more.
    /// Buckets of the first gateways get their id as an attribute here.</summary>
    /// <returns>False if the name has changed since it was read.</returns>
    internal async ValueTask<bool> BeginRemovalAsync(NameState before, string removal, CancellationToken cancellation)
    {
        BucketRecord bucket = before.Bucket!;
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.AssertVersion, (long)before.Version)
            .AddAttribute(OperationCode.SetAttribute, IdAttribute, Bytes(bucket.Id))
            .AddAttribute(OperationCode.SetAttribute, RemovalAttribute, Bytes(removal));
        PoolResult result = await pool.ExecuteAsync(ObjectName(bucket.Name), operation, cancellation, evenIfFull: true);
        return Done(result, bucket.Name) || (await ReadAsync(bucket.Name, cancellation)).Removal == removal;
    }

    /// <summary>Ends a bucket's existence, unless the removal was stopped or replaced by another one.</summary>
    /// <returns>False if the bucket still exists.</returns>
    internal async ValueTask<bool> EndRemovalAsync(BucketRecord bucket, string removal, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation()
            .AddAttribute(OperationCode.CompareAttribute, IdAttribute, Bytes(bucket.Id))
            .AddAttribute(OperationCode.CompareAttribute, RemovalAttribute, Bytes(removal))
            .Add(OperationCode.Remove);
        PoolResult result = await pool.ExecuteAsync(ObjectName(bucket.Name), operation, cancellation, evenIfFull: true);
        return Done(result, bucket.Name) || (await ReadAsync(bucket.Name, cancellation)).Bucket?.Id != bucket.Id;
    }

    /// <summary>Stops the removal that is under way, if there is one.</summary>
    /// <returns>False if the name has changed since it was read.</returns>
    internal async ValueTask<bool> StopRemovalAsync(NameState before, CancellationToken cancellation)
    {
        if (!before.IsBeingRemoved)
        {
            return true;
        }

        ObjectOperation operation = new ObjectOperation()
            .AddAttribute(OperationCode.CompareAttribute, RemovalAttribute, Bytes(before.Removal))
            .AddAttribute(OperationCode.SetAttribute, RemovalAttribute, Bytes(Stopped + Nonce()));
        return Done(
            await pool.ExecuteAsync(ObjectName(before.Bucket!.Name), operation, cancellation, evenIfFull: true),
            before.Bucket.Name
        );
    }

    // Gateways of the first release would take a bucket with settings for a plain one, and those of release 1.3 would
    // write past its counters. Those of release 1.5 would let stale gateways write behind the end of a cut range.
    private static byte[] Encode(BucketRecord bucket)
    {
        bucket = bucket with
        {
            Version =
                bucket.Settings.CutRanges is not null ? 5
                : bucket.Settings.KeepsCounters ? 4
                : bucket.LastGeneration > 0 ? 3
                : bucket.Stored is null ? 1
                : 2,
        };
        byte[] record = Json.Write(bucket, RecordContext.Default.BucketRecord);
        return
            record.Length <= LargestSettings
            || Json.Write(bucket with { Ranges = null }, RecordContext.Default.BucketRecord).Length <= LargestSettings
            ? record
            : throw new S3Exception(
                S3Error.EntityTooLarge,
                $"All settings of a bucket together are larger than {LargestSettings} bytes."
            );
    }

    private static bool Done(PoolResult result, string name)
    {
        if (result.Code is ResultCode.GuardFailed or ResultCode.Exists or ResultCode.NotFound)
        {
            return false;
        }

        result.ThrowUnlessOk("bucket " + name);
        return true;
    }

    private static string Text(Dictionary<string, byte[]> attributes, string name) =>
        attributes.TryGetValue(name, out byte[]? value) ? Encoding.UTF8.GetString(value) : "";

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);

    private static string Nonce() => RandomText.Hex(16);
}
