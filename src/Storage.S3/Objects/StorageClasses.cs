using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Objects;

/// <summary>A storage class.</summary>
/// <param name="Name">Its name; null for STANDARD.</param>
/// <param name="Pool">The pool that the data of its objects goes to; 0 if that depends on the bucket
/// (<see cref="BucketPools"/>).</param>
internal readonly record struct StorageClass(string? Name, long Pool)
{
    /// <summary>Whether a lifecycle rule moves objects of a class (null for STANDARD) to this one. As at AWS, a rule
    /// for INTELLIGENT_TIERING leaves colder classes alone: it would bring whole archives back into the bucket's
    /// pool.</summary>
    internal bool TakesTransitionFrom(string? source) =>
        source != Name
        && (
            this is not { Name: StorageClasses.IntelligentTiering, Pool: 0 }
            || source is null or "STANDARD_IA" or StorageClasses.ReducedRedundancy
        );
}

/// <summary>The storage classes that there are: the cluster's setting <c>s3_storage_classes</c> names each with its
/// pool, as <c>STANDARD_IA=cold,GLACIER=archive</c>. Data that is stored stays where it is when that changes.
/// Unless the setting names it, INTELLIGENT_TIERING exists in the buckets whose pool has tiers, and means that
/// pool. Likewise REDUCED_REDUNDANCY is only a label on objects that are stored as STANDARD ones are; as at AWS, no
/// lifecycle rule moves objects to it.</summary>
internal sealed class StorageClasses(Pool data)
{
    internal const string Standard = "STANDARD";
    internal const string IntelligentTiering = "INTELLIGENT_TIERING";
    internal const string ReducedRedundancy = "REDUCED_REDUNDANCY";

    private const string Header = "x-amz-storage-class";

    /// <summary>The class that a request wants for what it writes to a bucket.</summary>
    /// <exception cref="S3Exception">The bucket has none of that name.</exception>
    internal async ValueTask<StorageClass> OfAsync(S3Call call, BucketRecord bucket) =>
        call.Header(Header) is { Length: > 0 } name ? await ExpectAsync(name, bucket, call.Cancellation) : default;

    /// <summary>The class of an upload's next part. The upload goes on if its pool has lost its tiers.</summary>
    /// <exception cref="S3Exception">The setting no longer names the class.</exception>
    internal StorageClass OfPart(UploadRecord upload) =>
        FindNamed(upload.StorageClass)
        ?? (
            upload.StorageClass is IntelligentTiering or ReducedRedundancy
                ? new StorageClass(upload.StorageClass, 0)
                : throw new S3Exception(S3Error.InvalidStorageClass)
        );

    /// <summary>Finds a class that a bucket's objects can have.</summary>
    /// <exception cref="S3Exception">There is none of that name.</exception>
    internal async ValueTask<StorageClass> ExpectAsync(string name, BucketRecord bucket, CancellationToken cancellation)
    {
        if (name == ReducedRedundancy && FindNamed(name) is null)
        {
            await data.ExpectLevelAsync(FormatLevel.ReducedRedundancy, cancellation);
            return new StorageClass(name, 0);
        }

        StorageClass found = Find(name, bucket)
            ?? throw (
                name == IntelligentTiering
                    ? new S3Exception(
                        S3Error.InvalidStorageClass,
                        $"{name} needs a pool with tiers, and this bucket's has none. An operator can add one: "
                            + "storage pool tier add"
                    )
                    : new S3Exception(S3Error.InvalidStorageClass)
            );
        if (found.Name is not null)
        {
            await data.ExpectLevelAsync(FormatLevel.S3Settings, cancellation);
        }

        return found;
    }

    /// <summary>Finds a class that a bucket's objects can move to; null if there is none of that name.</summary>
    internal StorageClass? Find(string name, BucketRecord bucket) =>
        FindNamed(name)
        ?? (
            name == IntelligentTiering && data.At(BucketPools.Of(data.Client.Map, bucket)).IsTiered
                ? new StorageClass(name, 0)
                : null
        );

    /// <summary>The pool that the setting names for a class; null if it names none that exists.</summary>
    internal static PoolInfo? PoolOf(ClusterMap? map, string name)
    {
        foreach (string[] parts in Pairs(map))
        {
            if (parts.Length == 2 && parts[0] == name && map!.FindPool(parts[1]) is { } pool)
            {
                return pool;
            }
        }

        return null;
    }

    /// <summary>Tells in an answer's headers what class an object has, if it is not STANDARD.</summary>
    internal static void Write(S3Call call, ObjectEntry entry)
    {
        if (entry.StorageClass is { } name)
        {
            call.Response.Headers[Header] = name;
        }
    }

    /// <summary>Each class with its pool's name, as the operator has written them.</summary>
    internal static IEnumerable<string[]> Pairs(ClusterMap? map) =>
        KnownSettings.StorageClasses.In(map).Split(',').Select(pair => pair.Split('=', StringSplitOptions.TrimEntries));

    private StorageClass? FindNamed(string? name) =>
        name is null or Standard ? default(StorageClass)
        : PoolOf(data.Client.Map, name) is { } pool ? new StorageClass(name, pool.Id)
        : null;
}
