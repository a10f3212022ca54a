using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Status;

/// <summary>Tells from the monitors' answer how volumes and buckets are. Each of them spreads over all PGs of its
/// pools, so it is as well as the worst of these. Only damage is its own.</summary>
/// <param name="reply">The answer; null if there was none.</param>
public sealed class DataHealth(DataHealthReply? reply)
{
    private readonly Dictionary<long, PoolHealth> _byId = reply?.Pools.ToDictionary(pool => pool.Id) ?? [];
    private readonly Dictionary<string, PoolHealth> _byName = reply?.Pools.ToDictionary(pool => pool.Name) ?? [];
    private readonly HashSet<string> _volumes = [.. reply?.DamagedVolumes ?? []];
    private readonly HashSet<string> _buckets = [.. reply?.DamagedBuckets ?? []];

    /// <summary>How a pool serves, whatever damage it has.</summary>
    public DataState OfPool(string name) => ServiceOf(_byName.GetValueOrDefault(name));

    /// <summary>How a volume is.</summary>
    /// <param name="name">Its whole name, without a snapshot.</param>
    /// <param name="pool">The id of its pool.</param>
    /// <param name="parentPool">The id of the pool from which a clone reads; null for any other volume.</param>
    public DataState OfVolume(string name, long pool, long? parentPool)
    {
        DataState own = Judge(_byId.GetValueOrDefault(pool), _volumes.Contains(name));
        return parentPool is not { } id || id == pool
            ? own
            : own.Or(
                Judge(_byId.GetValueOrDefault(id), _volumes.Contains(name)) switch
                {
                    DataState.ReadOnly => DataState.Degraded, // a clone never writes to its parent
                    DataState.Full => DataState.Healthy,
                    var state => state,
                }
            );
    }

    /// <summary>How a bucket is.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="pools">The names of the pools that have its index and its data.</param>
    public DataState OfBucket(string name, IEnumerable<string> pools) =>
        pools.Max(pool => Judge(_byName.GetValueOrDefault(pool), _buckets.Contains(name)));

    private static DataState ServiceOf(PoolHealth? pool) =>
        pool is null ? DataState.Unknown : DataStates.Parse(pool.Service);

    private DataState Judge(PoolHealth? pool, bool isNamed) =>
        ServiceOf(pool)
            .Or(
                isNamed ? DataState.Damaged
                : pool is not { Damaged: true } || reply!.DamageIsNamed ? DataState.Healthy
                : DataState.Unknown
            );
}
