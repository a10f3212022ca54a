using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd;

namespace Storage.Tests.Kit.Osd;

/// <summary>Gives the pool of an <see cref="OsdCluster"/> tiers, and looks into them.</summary>
public static class TierKit
{
    /// <summary>Adds a hidden pool as the slowest or fastest tier. Nothing moves in the background.</summary>
    /// <returns>The tier's pool.</returns>
    public static long AddTier(this OsdCluster cluster, StripeLayout? layout = null, bool isFastest = false)
    {
        long id = cluster.Monitor.Map.LastPoolId + 1;
        cluster.Monitor.ChangeNow(increment =>
            increment.Pools.Add(
                new PoolInfo
                {
                    Id = id,
                    Name = $"pool:{id}",
                    TierOf = OsdCluster.Pool,
                    Layout = layout,
                    Size = layout?.Shards ?? 3,
                    MinSize = layout?.DataShards ?? 2,
                    PgCount = 2,
                    Created = increment.Epoch,
                }
            )
        );
        var tier = new PoolTier(id, $"tier{id}");
        cluster.EditTiers(tiering =>
            tiering with
            {
                Tiers = isFastest ? [tier, .. tiering.Tiers] : [.. tiering.Tiers, tier],
            }
        );
        return id;
    }

    public static void EditTiers(this OsdCluster cluster, Func<PoolTiering, PoolTiering> edit) =>
        cluster.Monitor.ChangeNow(increment =>
        {
            PoolInfo pool = cluster.Monitor.Map.FindPool(OsdCluster.Pool)!;
            PoolTiering tiering = edit(
                pool.Tiering
                    ?? new PoolTiering
                    {
                        Tiers = [new PoolTier(pool.Id, "own")],
                        Directory = pool.Id,
                        Changed = default,
                        IsPaused = true,
                    }
            );
            pool = tiering.IndexOf(pool.Id) < 0 ? pool with { PgCount = 0, PlacedPgCount = 0 } : pool;
            increment.Pools.Add(pool with { Tiering = tiering with { Changed = increment.Epoch } });
        });

    /// <summary>A mover of the test's own, whose client has the newest map.</summary>
    public static ObjectMover NewMover(this OsdCluster cluster, ulong id, Action<RarePath>? reached = null)
    {
        ObjectClient client = cluster.NewClient(id);
        cluster.RunUntil(() => client.Map?.Epoch == cluster.Monitor.Map.Epoch, "the mover has the map");
        return new ObjectMover(client, new Random((int)id), reached ?? (_ => { }));
    }

    /// <summary>The tiers whose primaries store anything under a name, be it only a record.</summary>
    public static long[] TiersWith(this OsdCluster cluster, string name) =>
        [
            .. cluster
                .Monitor.Map.TiersOf(cluster.Monitor.Map.FindPool(OsdCluster.Pool)!)
                .Select(tier => ClusterMap.GroupOf(tier, Placement.HashName(name)))
                .Where(group =>
                    cluster
                        .Store(cluster.Primary(group))
                        .TryStat(new CollectionId(group), Placement.ObjectOf(name), out _)
                )
                .Select(group => group.Pool),
        ];

    /// <summary>Carries out an operation with the cluster's client; the caller disposes of the result.</summary>
    public static OperationResult Execute(
        this OsdCluster cluster,
        string name,
        ObjectOperation operation,
        OperationContext context = default
    )
    {
        OperationResult result = cluster.Loop.Run(
            () => cluster.Client.ExecuteAsync(OsdCluster.Pool, name, operation, context).AsTask(),
            TimeSpan.FromSeconds(60)
        );
        operation.Clear();
        return result;
    }
}
