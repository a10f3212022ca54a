using Storage.Block;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>The paths by which clients mount shares at the port that all shares have in common. They are the names that
/// commands take: <c>/NAME</c>, <c>/POOL/NAME</c> or <c>/POOL/NAMESPACE/NAME</c>.</summary>
public static class SharePaths
{
    /// <summary>The path to tell a share's users. It names the default pool too if another pool is called like the
    /// share, because the folder of a pool with shares hides a share.</summary>
    public static string Of(ClusterMap map, VolumeName share) =>
        map.FindPool($"{share}") is null ? $"/{share}" : LongOf(share);

    /// <summary>The path with the share's pool, which each share has.</summary>
    public static string LongOf(VolumeName share) => $"/{share.Pool}/{share.Name}";
}
