using System.Collections.Concurrent;
using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Observability;

/// <summary>
/// Reads the pools for one census or bill. A pool takes volumes also if it was not made for them, so such pools are
/// billed too. But they belong to other programs: one that is down, forbidden or holds foreign objects is passed over.
/// </summary>
/// <param name="store">The volumes.</param>
/// <param name="round">Leaves out the pools for volumes that do not answer; null waits for those.</param>
/// <param name="warn">Takes a sentence for each other pool that is passed over.</param>
public sealed class BilledPools(VolumeStore store, PoolRound? round = null, Action<string>? warn = null)
{
    private readonly ConcurrentDictionary<long, bool> _silent = [];
    private readonly ConcurrentDictionary<long, bool> _told = [];

    /// <summary>The pools whose volumes are billed.</summary>
    internal static IEnumerable<PoolInfo> In(ClusterMap map) =>
        map.VisiblePools.Where(pool => VolumeName.MayHoldVolumes(pool) || IsOfOthers(pool));

    /// <summary>Works on one pool; null if it is left out.</summary>
    internal async Task<T?> TryAsync<T>(PoolInfo pool, Func<VolumeStore, Task<T?>> work)
        where T : class
    {
        if (!IsOfOthers(pool))
        {
            return await (round?.TryAsync(pool, () => work(round.Store)) ?? work(store));
        }

        if (_silent.ContainsKey(pool.Id))
        {
            return null;
        }

        using var own = new PoolRound(store, round is null ? PoolRound.ChorePatience : null) { LimitsListings = true };
        try
        {
            T? result = await own.TryAsync(pool, () => work(own.Store));
            if (own.Unread.Count > 0)
            {
                _silent[pool.Id] = true;
                Tell(pool, "it does not answer");
            }

            return result;
        }
        catch (Exception e) when (e is IOException or MalformedDataException)
        {
            Tell(pool, e.Message);
            return null;
        }
    }

    /// <summary>Finds the tenure of a pool or namespace; null if it does not exist, or its pool is left out.</summary>
    internal Task<string?> FindTenureAsync(string tenant, CancellationToken cancellation) =>
        store.Client.Map!.FindPool(tenant.Split('/')[0]) is { } pool && IsOfOthers(pool)
            ? TryAsync(pool, through => Tenancy.FindOfVolumesAsync(through, tenant, cancellation))
            : Tenancy.FindOfVolumesAsync(store, tenant, cancellation);

    private static bool IsOfOthers(PoolInfo pool) =>
        !VolumeName.MayHoldVolumes(pool) && ProtectedPools.TakesVolumes(pool);

    private void Tell(PoolInfo pool, string why)
    {
        if (_told.TryAdd(pool.Id, true))
        {
            warn?.Invoke($"pool {pool.Name} is not for volumes; if it has any, their latest usage is missing: {why}");
        }
    }
}
