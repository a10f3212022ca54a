namespace Storage.Cluster;

/// <summary>The pools that the capabilities <c>volumes</c> and <c>objects</c> never reach: those of S3, which hold its
/// users' objects and secrets, and the one of mirrors, which holds the peers' secrets.</summary>
public static class ProtectedPools
{
    /// <summary>The application of the pools of S3.</summary>
    public const string S3Application = "object";

    /// <summary>The setting that names S3's storage classes with their pools, <c>NAME=POOL,…</c>.</summary>
    public const string StorageClassesSetting = "s3_storage_classes";

    /// <summary>Whether a pool is one of S3's, by its application or its name.</summary>
    /// <param name="pool">The pool.</param>
    /// <returns>True if only <c>s3 rw</c> and wider capabilities reach it.</returns>
    public static bool IsOfS3(PoolInfo pool) => pool.Application == S3Application || HasS3Name(pool.Name);

    /// <summary>Whether volumes can be made in a pool, also if it is meant for another program.</summary>
    /// <param name="pool">The pool.</param>
    /// <returns>True unless it is one of S3's, or that of mirrors.</returns>
    public static bool TakesVolumes(PoolInfo pool) => !IsOfS3(pool) && pool.Application != PoolInfo.MirrorApplication;

    /// <summary>Whether a pool of some name and application would be protected, or would get S3's data.</summary>
    /// <param name="map">The map, for its storage classes.</param>
    /// <param name="name">The pool's name.</param>
    /// <param name="application">Its application.</param>
    /// <returns>True if only an administrator may give a pool that name and application, or take them away.</returns>
    public static bool IsReserved(ClusterMap map, string name, string application) =>
        application is S3Application or PoolInfo.MirrorApplication || HasS3Name(name) || ClassPools(map).Contains(name);

    /// <summary>The names of the pools that the storage classes of a cluster write to.</summary>
    /// <param name="map">The map.</param>
    /// <returns>Each name once; the pools need not exist.</returns>
    public static IEnumerable<string> ClassPools(ClusterMap map) =>
        ClassPools(
            map.Configuration.GetValueOrDefault("s3/" + StorageClassesSetting)
                + ","
                + map.Configuration.GetValueOrDefault("global/" + StorageClassesSetting)
        );

    /// <summary>The names of the pools in a value of <see cref="StorageClassesSetting"/>.</summary>
    /// <param name="setting">The value.</param>
    /// <returns>Each name once.</returns>
    public static IEnumerable<string> ClassPools(string setting) =>
        setting
            .Split(',')
            .Select(pair => pair.Split('=', StringSplitOptions.TrimEntries))
            .Where(pair => pair.Length == 2)
            .Select(pair => pair[1])
            .Distinct();

    private static bool HasS3Name(string name) => name is "s3.index" or "s3.data";
}
