using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>
/// Lists a pool as users know it, from the PGs of all its tiers. All tiers keep their objects in the same order, so a
/// page of the directory and the same stretch of the other tiers fit together.
/// </summary>
/// <remarks>
/// The tiers cannot be listed at one instant. An object may move from a tier that is yet to be listed to one that was
/// listed already, and then no page has it. But the directory has its name all the time. So a name whose object no tier
/// has shown is looked up by an ordinary read, which follows the object wherever it is.
/// </remarks>
internal static class TieredListing
{
    private const int LookedAtOnce = 1000;
    private const int LookUpsAtOnce = 64;

    /// <summary>Lists one stretch of a pool, with or without tiers. No entry is
    /// <see cref="StoredObject.IsElsewhere"/>.</summary>
    /// <exception cref="ObjectOperationException">There is no such pool, or the cluster refuses.</exception>
    public static async ValueTask<StoredPage> ListAsync(
        IObjectClient client,
        long pool,
        StoredQuery query,
        CancellationToken cancellation
    )
    {
        StoredPage? page = null;
        long directory = 0;
        while (page is null || directory != DirectoryOf(client.Map!, pool))
        {
            directory = DirectoryOf(client.Map!, pool);
            page = await client.TryListTierAsync(directory, query, cancellation);
        }

        // The map is now at least as new as that of the OSD which answered.
        PoolInfo info = Require(client.Map!, pool);
        if (info.Tiering is not { } tiering)
        {
            return page;
        }

        if (info.TierOf != 0)
        {
            return page with { Objects = [.. page.Objects.Where(one => !one.IsElsewhere)] };
        }

        // Names alone are all in the directory, unless it drains. Its successor may then have taken over by a map that
        // neither we nor that OSD have yet, and have objects of which the old directory will never hear.
        return query.Measure || query.OmitsRemoved || !tiering.IsOpen(directory)
            ? await AddTiersAsync(client, info, query, page, cancellation)
            : page;
    }

    /// <summary>Goes through the live objects of a stretch in their order.</summary>
    /// <param name="client">The client.</param>
    /// <param name="pool">The pool's id.</param>
    /// <param name="start">The first <see cref="ObjectId.SortHash"/> of the stretch.</param>
    /// <param name="last">Its last one.</param>
    /// <param name="after">Objects up to this one are left out; null for none.</param>
    /// <param name="cancellation">Gives up.</param>
    public static async IAsyncEnumerable<ObjectId> EnumerateLiveAsync(
        IObjectClient client,
        long pool,
        uint start,
        uint last,
        ObjectId? after,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        ObjectId? from = after?.SortHash >= start ? after : ObjectId.FirstAt(start);
        while (from?.SortHash <= last)
        {
            var query = new StoredQuery(from, last, "", LookedAtOnce, Measure: false) { OmitsRemoved = true };
            StoredPage page = await ListAsync(client, pool, query, cancellation);
            foreach (StoredObject found in page.Objects)
            {
                if (found.Id.Snapshot == ObjectId.NoSnapshot && (after is null || found.Id > after))
                {
                    yield return found.Id;
                }
            }

            from = page.Next;
        }
    }

    /// <summary>Does <see cref="IObjectClient.ListObjectsAsync"/> for a pool with tiers, whose PGs count as those of
    /// its directory.</summary>
    public static async ValueTask<ObjectListing> ListGroupAsync(
        IObjectClient client,
        long pool,
        uint seed,
        ObjectId? after,
        int limit,
        CancellationToken cancellation
    )
    {
        uint start = new ObjectId("", seed).SortHash;
        uint last = LastHash();
        var objects = new List<ObjectId>();
        await foreach (ObjectId id in EnumerateLiveAsync(client, pool, start, last, after, cancellation))
        {
            objects.Add(id);
            if (objects.Count > limit)
            {
                break;
            }
        }

        last = LastHash(); // the PG may have been split meanwhile
        objects.RemoveAll(id => id.SortHash > last);
        return objects.Count > limit ? new ObjectListing(objects[..limit], true) : new ObjectListing(objects, false);

        uint LastHash()
        {
            ClusterMap map = client.Map!;
            int count = Require(map, DirectoryOf(map, pool)).PgCount;
            return seed < (uint)count
                ? (uint)(PgSplit.RunAt(start, count).End - 1)
                : throw new ObjectOperationException(
                    ResultCode.Invalid,
                    $"the directory of pool {pool} has {count} PGs, no PG {seed}; use EnumerateObjectsAsync"
                );
        }
    }

    /// <summary>Whether a pool has tiers or is one, so that its PGs may hold stubs.</summary>
    public static bool HasTiers(ClusterMap map, long pool) => map.FindPool(pool) is { Tiering: not null };

    private static PoolInfo Require(ClusterMap map, long pool) =>
        map.FindPool(pool) ?? throw new ObjectOperationException(ResultCode.NoSuchPool, $"no pool with id {pool}");

    // A hidden pool stands for itself.
    private static long DirectoryOf(ClusterMap map, long pool) =>
        Require(map, pool) is { TierOf: 0 } owner ? owner.DirectoryId : pool;

    private static async ValueTask<StoredPage> AddTiersAsync(
        IObjectClient client,
        PoolInfo pool,
        StoredQuery query,
        StoredPage directory,
        CancellationToken cancellation
    )
    {
        var entries = new List<StoredObject>(directory.Objects);
        int lookedAt = directory.LookedAt;
        ObjectId? end = directory.Next;
        query = query with { Last = Math.Min(query.Last, end?.SortHash ?? uint.MaxValue) };
        foreach (PoolTier tier in pool.Tiering!.Tiers.Where(tier => tier.Pool != pool.DirectoryId))
        {
            for (ObjectId? from = query.From; from?.SortHash <= query.Last && IsInPage(from); )
            {
                StoredPage? page = await client.TryListTierAsync(tier.Pool, query with { From = from }, cancellation);
                entries.AddRange(page?.Objects.Where(one => IsInPage(one.Id)) ?? []);
                lookedAt += page?.LookedAt ?? 0;
                from = page?.Next;
            }
        }

        var found = new SortedDictionary<ObjectId, StoredObject>();
        foreach (StoredObject entry in entries.Where(one => !one.IsElsewhere))
        {
            found.TryAdd(entry.Id, entry);
        }

        ObjectId[] unseen =
        [
            .. entries
                .Where(one => one.IsElsewhere && !found.ContainsKey(one.Id))
                .Select(one => one.Id.WithSnapshot(ObjectId.NoSnapshot))
                .Distinct(),
        ];
        foreach (ObjectId[] some in unseen.Chunk(LookUpsAtOnce))
        {
            ObjectId[][] versions = await Task.WhenAll(some.Select(id => LookUpAsync(client, pool, id, cancellation)));
            foreach (ObjectId id in versions.SelectMany(all => all).Where(id => id >= query.From && IsInPage(id)))
            {
                found.TryAdd(id, new StoredObject(id, 0, 0));
            }
        }

        return new StoredPage([.. found.Values], lookedAt, end);

        bool IsInPage(ObjectId id) => end is null || id < end;
    }

    // Returns the object's clones, and the object itself if it is live.
    private static async Task<ObjectId[]> LookUpAsync(
        IObjectClient client,
        PoolInfo pool,
        ObjectId id,
        CancellationToken cancellation
    )
    {
        using OperationResult result = await client.ExecuteAsync(
            pool.Id,
            id.Name,
            new ObjectOperation().Add(OperationCode.ListSnapshots),
            new OperationContext { Use = DataUsage.Background },
            cancellation
        );
        if (result.Result == ResultCode.NotFound)
        {
            return [];
        }

        result.ThrowIfFailed($"look up {id.Name} for a listing of pool {pool.Name}");
        (_, bool isLive, IReadOnlyList<ObjectClone> clones) = result.SnapshotsOf(0);
        IEnumerable<ObjectId> kept = clones.Select(clone => id.WithSnapshot(clone.Id));
        return [.. isLive ? kept.Append(id) : kept];
    }
}
