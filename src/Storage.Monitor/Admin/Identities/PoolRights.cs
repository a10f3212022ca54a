using Storage.Cluster;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Admin;

/// <summary>Which changes of pools need <c>admin</c> and not only <c>cluster rw</c>. A pool's name and application
/// decide who reaches its data, so changing them can be giving a right.</summary>
internal static class PoolRights
{
    /// <summary>Whether a new pool would be taken for the mirrors' own, or would get the objects of a storage class
    /// without their protection.</summary>
    public static bool NeedsAdmin(ClusterMap map, PoolCreateRequest request) =>
        request.Application == PoolInfo.MirrorApplication
        || (
            request.Application != ProtectedPools.S3Application && ProtectedPools.ClassPools(map).Contains(request.Name)
        );

    /// <summary>Whether a change is about a protected pool, or opens a pool to the caller.</summary>
    public static bool NeedsAdmin(ClusterMap map, Capabilities rights, PoolSetRequest request)
    {
        if (request.Key is not ("application" or "name") || map.FindPool(request.Name) is not { } before)
        {
            return false;
        }

        PoolInfo after =
            request.Key == "name" ? before with { Name = request.Value } : before with { Application = request.Value };
        return after != before
            && (
                ProtectedPools.IsReserved(map, before.Name, before.Application)
                || ProtectedPools.IsReserved(map, after.Name, after.Application)
                || (rights.In(after) & ~rights.In(before)) != Access.None
            );
    }

    /// <summary>Whether a pool that may be meant is protected, brings others back with it, or its name would open it
    /// to the caller.</summary>
    public static bool NeedsAdmin(ClusterMap map, Capabilities rights, PoolTrashRestoreRequest request) =>
        map
            .TrashedPools.Where(pool => Pools.PoolTrash.IsCalled(pool, request.Pool))
            .Any(pool =>
            {
                PoolInfo after = request.NewName.Length > 0 ? pool with { Name = request.NewName } : pool;
                return ProtectedPools.IsReserved(map, pool.Name, pool.Application)
                    || ProtectedPools.IsReserved(map, after.Name, after.Application)
                    || Pools.PoolTrash.PartnersOf(map.TrashedPools, pool).Any()
                    || (rights.In(after) & ~rights.In(pool with { Name = TrashMark.AliasOf(pool.Id) })) != Access.None;
            });

    /// <summary>Why a value of <c>s3_storage_classes</c> is refused; null if all its pools are protected.</summary>
    public static string? JudgeStorageClasses(string value, Func<string, PoolInfo?> findPool) =>
        ProtectedPools
            .ClassPools(value)
            .Select(name =>
                findPool(name) switch
                {
                    null => $"there is no pool '{name}': run 'storage pool create {name} --application object'",
                    var pool when ProtectedPools.IsOfS3(pool) => null,
                    _ => $"a storage class needs a pool of the application 'object', or others can read its objects: "
                        + $"if only S3 uses '{name}', run 'storage pool set {name} application object'",
                }
            )
            .FirstOrDefault(problem => problem is not null);
}
