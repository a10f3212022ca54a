using Storage.Block;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>
/// Keeps the map's <see cref="TierWishes"/> in step with volumes and namespaces. It checks no rights. The map and the
/// volumes cannot change in one step, so a kill or a race can leave an entry wrong. That costs speed and never data,
/// and <see cref="ReconcileAsync"/> corrects it.
/// </summary>
public sealed class VolumeWishes(VolumeStore store)
{
    /// <summary>The wish that counts for a volume, and where it comes from: <c>volume</c>, <c>guarantee</c> or
    /// <c>namespace</c>; empty if there is no wish.</summary>
    public static (TierWish Wish, string Source) Find(ClusterMap map, VolumeInfo volume)
    {
        TierWish wish = VolumeObjects.TryParseId(volume.Id, out ulong id)
            ? map.TierWishes.OfVolume(volume.PoolId, id)
            : TierWish.Auto;
        return (
            wish,
            wish == TierWish.Auto ? ""
            : map.TierWishes.Of(Own(volume.Place)) != TierWish.Auto ? "volume"
            : wish == TierWish.Fast && volume.GuaranteedOperations > 0 ? "guarantee"
            : "namespace"
        );
    }

    /// <summary>Names a volume's own wish.</summary>
    public static WishSubject Own(VolumePlace volume) => new(WishKind.Volume, volume.PoolId, volume.Id);

    /// <summary>Changes wishes, and waits until this store's map has them.</summary>
    /// <param name="changes">Any number of changes, all in one pool.</param>
    /// <param name="cancellation">Gives up; some changes may have happened.</param>
    /// <exception cref="InvalidOperationException">This store has no way to the monitors.</exception>
    public async ValueTask ChangeAsync(IEnumerable<WishChange> changes, CancellationToken cancellation)
    {
        foreach (WishChange[] some in changes.Chunk(TierWishes.MostAtOnce))
        {
            IWishAuthority authority = store.WishAuthority
                ?? throw new InvalidOperationException("this volume store has no way to the monitors");
            await store.Client.WaitForMapAsync(await authority.SetWishesAsync(some, cancellation), cancellation);
        }
    }

    /// <summary>Gives a namespace a wish, which counts for each of its volumes that has none of its own.</summary>
    /// <exception cref="VolumeException">There is no such namespace.</exception>
    public async ValueTask SetOfNamespaceAsync(string pool, string name, TierWish wish, CancellationToken cancellation)
    {
        _ = await store.Namespaces.GetNamespaceAsync(pool, name, cancellation);
        long id = (await store.Directory.FindPoolAsync(new VolumeName(pool, ""), cancellation)).Id;
        await ChangeAsync([new WishChange(new WishSubject(WishKind.Namespace, id, name), wish)], cancellation);
        await ImplyAsync(id, await ListMembersAsync(pool, name, cancellation), cancellation);
    }

    /// <summary>Compares a pool's wishes with its volumes, namespaces and guarantees, and corrects them. It reads only
    /// the volumes that have a wish or a guarantee, or that lie in a namespace with a wish.</summary>
    /// <param name="pool">A pool that users know.</param>
    /// <param name="failed">Told of each volume or namespace that cannot be read; its wish stays.</param>
    /// <param name="cancellation">Gives up.</param>
    public async ValueTask ReconcileAsync(PoolInfo pool, Action<string> failed, CancellationToken cancellation)
    {
        WishSubject[] subjects = [.. store.Client.Map!.TierWishes.Subjects.Where(one => one.Pool == pool.Id)];
        var round = new VolumeRound(failed);
        List<WishSubject> gone = [];
        Dictionary<string, VolumeInfo> volumes = [];
        foreach (WishSubject subject in subjects.Where(one => one.Kind == WishKind.Namespace))
        {
            await round.TryAsync($"namespace {pool.Name}/{subject.Name}", () => ReadNamespaceAsync(subject));
        }

        IEnumerable<string> ids = subjects
            .Where(one => one.Kind != WishKind.Namespace)
            .Select(one => one.Name)
            .Union(await new Guarantees(store, pool.Id).ListAsync(cancellation));
        var names = new VolumeNames(store);
        foreach (string id in ids.Where(id => !volumes.ContainsKey(id)))
        {
            await round.TryAsync($"volume {id} of pool {pool.Name}", () => ReadVolumeAsync(id));
        }

        await RemoveAsync(gone, cancellation);
        await ImplyAsync(pool.Id, volumes.Values, cancellation);

        async ValueTask ReadNamespaceAsync(WishSubject subject)
        {
            try
            {
                _ = await store.Namespaces.GetNamespaceAsync(pool.Name, subject.Name, cancellation);
                (await ListMembersAsync(pool.Name, subject.Name, cancellation)).ForEach(one => volumes[one.Id] = one);
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
            {
                // The pool's name has led here. If the pool was renamed meanwhile, the namespace may still exist.
                if (store.Client.Map!.FindPool(pool.Name)?.Id == pool.Id)
                {
                    gone.Add(subject);
                }
            }
        }

        // A volume that is being renamed has a header, and may have no name for a moment.
        async ValueTask ReadVolumeAsync(string id)
        {
            VolumeName name = (await names.FindAsync(pool.Id, id, cancellation))?.Name ?? new(pool.Name, id);
            if (await store.Headers.ReadHeaderAsync(pool.Id, name, id, cancellation) is { IsRemoving: false } volume)
            {
                volumes[id] = volume;
            }
            else
            {
                gone.AddRange(BothOf(new VolumePlace(pool.Id, id)));
            }
        }
    }

    /// <summary>Corrects a volume's implied wish after it has got another namespace or guarantee. An identity that has
    /// only namespaces can change neither.</summary>
    public async ValueTask RefreshAsync(VolumeInfo volume, CancellationToken cancellation)
    {
        if (store.WishAuthority is not null && !store.Tenant.IsConfined(volume.PoolId, Access.Write))
        {
            await ImplyAsync(volume.PoolId, [volume], cancellation);
        }
    }

    /// <summary>Removes the wishes of a volume that is being removed, or has moved to another pool.</summary>
    public ValueTask ForgetAsync(VolumePlace volume, CancellationToken cancellation) =>
        RemoveAsync(BothOf(volume), cancellation);

    /// <summary>Removes the wish of a namespace, which must not pass to a later one of the same name.</summary>
    internal ValueTask ForgetNamespaceAsync(string pool, string name, CancellationToken cancellation) =>
        store.Client.Map?.FindPool(pool) is { } found
            ? RemoveAsync([new WishSubject(WishKind.Namespace, found.Id, name)], cancellation)
            : default;

    private static WishSubject[] BothOf(VolumePlace volume) =>
        [Own(volume), Own(volume) with { Kind = WishKind.Implied }];

    // OSDs find a namespace's wish by the tag in a volume's id. Volumes that were created before the namespace had a
    // tag, or that came from elsewhere, need an entry each.
    private static TierWish InheritedOf(ClusterMap map, VolumeInfo volume) =>
        volume is { Name.Namespace: { } inside, MovedTo: null }
        && VolumeObjects.TryParseId(volume.Id, out ulong id)
        && map.Tenants.OwnerOf(volume.PoolId, id)?.Name != inside
            ? map.TierWishes.Of(new WishSubject(WishKind.Namespace, volume.PoolId, inside))
            : TierWish.Auto;

    private async ValueTask ImplyAsync(
        long pool,
        IReadOnlyCollection<VolumeInfo> volumes,
        CancellationToken cancellation
    )
    {
        if (store.Client.Map is not { Level: >= FormatLevel.Tiers } map)
        {
            return;
        }

        // A tenant can write its volumes' headers, so the pool's own list has to confirm a guarantee.
        HashSet<string> promised = volumes.Any(volume => volume.GuaranteedOperations > 0)
            ? await new Guarantees(store, pool).ListAsync(cancellation)
            : [];
        IEnumerable<WishChange> implied = volumes
            .Where(volume => !volume.IsRemoving)
            .Select(volume => new WishChange(
                new WishSubject(WishKind.Implied, pool, volume.Id),
                volume.GuaranteedOperations > 0 && promised.Contains(volume.Id)
                    ? TierWish.Fast
                    : InheritedOf(map, volume)
            ));
        await ChangeAsync(implied.Where(change => map.TierWishes.Of(change.Subject) != change.Wish), cancellation);
    }

    private ValueTask RemoveAsync(IEnumerable<WishSubject> subjects, CancellationToken cancellation) =>
        store.WishAuthority is not null && store.Client.Map is { } map
            ? ChangeAsync(
                subjects
                    .Where(subject => map.TierWishes.Of(subject) != TierWish.Auto)
                    .Select(subject => new WishChange(subject, TierWish.Auto)),
                cancellation
            )
            : default;

    private async ValueTask<List<VolumeInfo>> ListMembersAsync(
        string pool,
        string name,
        CancellationToken cancellation
    ) =>
        [
            .. (await store.Listing.ReadAsync(pool, name + "/", cancellation))
                .Select(one => one.Info)
                .OfType<VolumeInfo>(),
        ];
}
