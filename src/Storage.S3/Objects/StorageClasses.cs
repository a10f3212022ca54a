using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Objects;

/// <summary>A storage class.</summary>
/// <param name="Name">Its name; null for STANDARD.</param>
/// <param name="Pool">The pool that the data of its objects goes to; 0 for STANDARD, whose pool depends on
/// the bucket (<see cref="BucketPools"/>).</param>
internal readonly record struct StorageClass(string? Name, long Pool);

/// <summary>The storage classes that there are: the cluster's setting <c>s3_storage_classes</c> names each with its
/// pool, as <c>STANDARD_IA=cold,GLACIER=archive</c>. Data that is stored stays where it is when that changes.</summary>
internal sealed class StorageClasses(Pool data)
{
    internal const string Standard = "STANDARD";

    private const string Setting = "s3_storage_classes";
    private const string Header = "x-amz-storage-class";

    /// <summary>The class that a request wants for what it writes.</summary>
    /// <exception cref="S3Exception">There is none of that name.</exception>
    internal async ValueTask<StorageClass> OfAsync(S3Call call) =>
        call.Header(Header) is { Length: > 0 } name ? await ExpectAsync(name, call.Cancellation) : default;

    /// <summary>Finds a class.</summary>
    /// <param name="name">Its name; null for STANDARD.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="S3Exception">There is none of that name.</exception>
    internal async ValueTask<StorageClass> ExpectAsync(string? name, CancellationToken cancellation)
    {
        StorageClass found = Find(name) ?? throw new S3Exception(S3Error.InvalidStorageClass);
        if (found.Name is not null)
        {
            await data.ExpectLevelAsync(FormatLevel.S3Settings, cancellation);
        }

        return found;
    }

    /// <summary>Finds a class; null if there is none of that name.</summary>
    internal StorageClass? Find(string? name)
    {
        if (name is null or Standard)
        {
            return default(StorageClass);
        }

        return PoolOf(data.Client.Map, name) is { } pool ? new StorageClass(name, pool.Id) : null;
    }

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
        (
            map?.Configuration.GetValueOrDefault("s3/" + Setting)
            ?? map?.Configuration.GetValueOrDefault("global/" + Setting)
            ?? ""
        )
            .Split(',')
            .Select(pair => pair.Split('=', StringSplitOptions.TrimEntries));
}
