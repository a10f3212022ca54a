using System.Globalization;
using Storage.Cluster;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3.Settings;
using Storage.S3.Users;

namespace Storage.S3.Objects;

/// <summary>Decides which pool gets new data of the class STANDARD: the bucket's own pool, else the one that the
/// cluster's storage classes name for STANDARD, else the gateways' data pool. Each segment records its pool, so stored
/// data stays readable when the choice changes.</summary>
internal static class BucketPools
{
    /// <summary>The setting of a bucket that holds the id of its pool. Only operators change it.</summary>
    internal const string Setting = "pool";

    /// <summary>The id of a bucket's own pool; null if it has none.</summary>
    internal static long? OwnOf(BucketSettings settings) =>
        settings.Documents.GetValueOrDefault(Setting) is { } id ? long.Parse(id, CultureInfo.InvariantCulture) : null;

    /// <summary>The settings with another pool, or with null without one.</summary>
    internal static BucketSettings With(BucketSettings settings, long? pool) =>
        settings.With(Setting, pool?.ToString(CultureInfo.InvariantCulture));

    /// <summary>The id of the pool that a bucket names for new data, which may be gone; 0 for the gateways' data
    /// pool.</summary>
    internal static long Of(ClusterMap? map, BucketRecord bucket) =>
        OwnOf(bucket.Settings) ?? StorageClasses.PoolOf(map, StorageClasses.Standard)?.Id ?? 0;

    /// <summary>Chooses the pool for new data of a bucket.</summary>
    /// <param name="data">The gateways' data pool.</param>
    /// <param name="bucket">The bucket.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The pool's id; 0 for the gateways' data pool.</returns>
    /// <exception cref="S3Exception">The bucket's pool was removed, or is no longer protected.</exception>
    internal static async ValueTask<long> ChooseAsync(Pool data, BucketRecord bucket, CancellationToken cancellation)
    {
        if (OwnOf(bucket.Settings) is not { } own)
        {
            return Of(data.Client.Map, bucket);
        }

        // The pool may be newer than this gateway's map.
        return Takes(data.Client.Map, own) || Takes(await data.Client.ConfirmMapAsync(cancellation), own)
            ? own
            : throw new S3Exception(
                S3Error.ServiceUnavailable,
                "The pool of this bucket was removed, or has lost the application 'object'. An operator has to name "
                    + $"another one: storage s3 bucket set-pool {bucket.Name} POOL"
            );
    }

    /// <summary>Finds a pool that an operator wants to give to a bucket.</summary>
    /// <exception cref="S3AdminException">There is no such pool, or it may not hold objects.</exception>
    internal static async ValueTask<long> ExpectAsync(Pool index, string name, CancellationToken cancellation)
    {
        ClusterMap map = await index.Client.ConfirmMapAsync(cancellation);

        // A gateway of an older release would pass over the setting.
        await index.ExpectLevelAsync(FormatLevel.ErasureCodes, cancellation);
        PoolInfo pool = map.FindPool(name)
            ?? throw new S3AdminException(
                S3AdminProblem.NotFound,
                $"there is no pool '{name}': run 'storage pool create {name} --application object'."
            );
        return ProtectedPools.IsOfS3(pool)
            ? pool.Id
            : throw new S3AdminException(
                S3AdminProblem.Invalid,
                "a bucket needs a pool of the application 'object', or the users of volumes could read its objects: "
                    + $"if only S3 uses '{name}', run 'storage pool set {name} application object'."
            );
    }

    private static bool Takes(ClusterMap? map, long id) => map?.FindPool(id) is { } pool && ProtectedPools.IsOfS3(pool);
}
