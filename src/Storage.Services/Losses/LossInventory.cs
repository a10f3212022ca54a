using Storage.Block;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.S3;
using Storage.S3.Buckets;
using Storage.Volumes;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Services;

/// <summary>Tells PGs with a <see cref="LostLog"/> which objects of volumes and buckets they should have.</summary>
/// <param name="context">What it takes from the process.</param>
/// <param name="map">The cluster map.</param>
internal sealed class LossInventory(ServiceContext context, ClusterMap map)
{
    /// <summary>Takes the inventory of each pool that needs one, and can be read as a whole.</summary>
    /// <returns>The PGs that know their losses now.</returns>
    public async Task<string[]> TakeAsync(IEnumerable<PgInfo> all, CancellationToken cancellation)
    {
        IGrouping<long?, PgInfo>[] pools =
        [
            .. all.GroupBy(pg => TierOf(pg)?.OwnerId)
                .Where(pool =>
                    pool.Key is not null
                    && pool.Any(pg => pg.AwaitsInventorySince != 0)
                    && pool.All(pg => !pg.MayBeOutdated && pg.State.StartsWith("active", StringComparison.Ordinal))
                ),
        ];

        // First, because the inventories of all pools of S3 read the indexes.
        if (Array.Find(pools, pool => pool.Key == BucketLosses.IndexOf(map)?.Id) is { } index)
        {
            await new BucketLosses(context).MarkOlderAsync(
                LeadsTo([.. index.Where(pg => pg.AwaitsInventorySince != 0)]),
                cancellation
            );
        }

        string[][] closed = await Task.WhenAll(
            pools.Select(pool =>
                TakeAsync(
                    map.FindPool(pool.Key!.Value)!,
                    [.. pool.Where(pg => pg.AwaitsInventorySince != 0)],
                    cancellation
                )
            )
        );
        return [.. closed.SelectMany(groups => groups)];
    }

    /// <summary>Names the first objects of volumes that wait for an operator's choice in a PG.</summary>
    public async Task<IReadOnlyList<StoredLoss>> ListDoubtedAsync(PgInfo pg, int most, CancellationToken cancellation)
    {
        PoolInfo pool = map.FindPool(TierOf(pg)!.OwnerId)!;
        var inventory = new VolumeInventory(context.Store, pool, LeadsTo([pg]));
        var doubted = new List<StoredLoss>();
        foreach (
            VolumeInfo volume in (await context.Store.Listing.ReadAsync(pool.Name, "", cancellation))
                .Select(one => one.Info)
                .OfType<VolumeInfo>()
        )
        {
            await foreach (string[] names in inventory.ListDataAsync(volume, cancellation))
            {
                doubted.AddRange(
                    names.Select(name => new StoredLoss(
                        pg.Pgid,
                        pool,
                        name,
                        IsGivenUp: false,
                        (ObjectId.NoSnapshot, ObjectId.NoSnapshot),
                        0,
                        long.MaxValue
                    ))
                );
                if (doubted.Count >= most)
                {
                    return doubted;
                }
            }
        }

        return doubted;
    }

    private async Task<string[]> TakeAsync(PoolInfo pool, PgInfo[] groups, CancellationToken cancellation)
    {
        Func<string, bool> isAffected = LeadsTo(groups);
        var inventory = new VolumeInventory(context.Store, pool, isAffected);
        await inventory.RunAsync(cancellation);
        if (!VolumeName.MayHoldVolumes(pool))
        {
            var search = new ChunkOwners(context.SharedClient, new S3Options(), TimeProvider.System);
            List<string> chunks = await Task.Run(() => search.ListAsync(pool, isAffected, cancellation), cancellation);
            await inventory.MarkAsync(chunks, long.MaxValue, cancellation);
        }

        foreach (PgInfo pg in groups)
        {
            var request = new PgMarkUnfoundLostRequest
            {
                Pgid = pg.Pgid,
                Mode = UnfoundMode.EndInventory,
                Confirmed = true,
                InventorySince = pg.AwaitsInventorySince,
            };
            await context.Admin().PgMarkUnfoundLostAsync(request, cancellationToken: cancellation);
        }

        return Array.ConvertAll(groups, pg => pg.Pgid);
    }

    private static PgId IdOf(PgInfo pg) => PgId.TryParse(pg.Pgid, out PgId id) ? id : default;

    private PoolInfo? TierOf(PgInfo pg) => map.FindPool(IdOf(pg).Pool);

    private Func<string, bool> LeadsTo(PgInfo[] groups)
    {
        HashSet<PgId> ids = [.. groups.Select(IdOf)];
        PoolInfo[] tiers = [.. groups.Select(TierOf).OfType<PoolInfo>().DistinctBy(tier => tier.Id)];
        return name => tiers.Any(tier => ids.Contains(ClusterMap.GroupOf(tier, Placement.HashName(name))));
    }
}
