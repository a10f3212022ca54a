using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.S3.Users;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>In which tiers volumes, namespaces and buckets want their data to lie. What lies in the fast tier by wish
/// takes room from the pool's other tenants, so a tenant gets that only if its namespace has the wish.</summary>
public sealed class TierWishService
{
    private static readonly TimeSpan s_poolPatience = TimeSpan.FromMinutes(5);

    private readonly ServiceContext _context;
    private readonly S3Context _s3;

    internal TierWishService(ServiceContext context, S3Context? s3 = null) =>
        (_context, _s3) = (context, s3 ?? new(context));

    private VolumeWishes Wishes => _context.Store.Wishes;

    private ClusterMap Map => _context.Client.Map!;

    /// <summary>Changes a volume's own wish. <see cref="Caller.Warn"/> is told if the wish has no effect yet, or
    /// endangers a guarantee.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    /// <exception cref="ServiceException">The caller may not have that wish, or there are too many.</exception>
    public async Task<Contracts.Volume> SetOfVolumeAsync(
        SetVolumeTierRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (VolumeName name, string? id) = await _context.Rights.ResolveAsync(
            caller,
            request.Volume,
            Access.All,
            cancellation
        );
        TierWish wish = Parse(request.Tier);
        VolumeGuards.RefuseSnapshot(name);
        VolumeInfo volume = await _context.Store.Directory.GetWholeAsync(name, cancellation);
        LookUps.ExpectId(name, volume, id);
        await _context.Client.ConfirmMapAsync(cancellation);
        if (!WritesPool(caller, volume.PoolId))
        {
            wish = LimitToTenant(wish, volume);
        }

        await Wishes.ChangeAsync([new WishChange(VolumeWishes.Own(volume.Place), wish)], cancellation);
        WarnWithoutTiers(wish, volume.PoolId, caller);
        WarnOfGuarantee(volume, caller);
        return Describe(Map, volume);
    }

    /// <summary>Changes the wish of a namespace. The caller needs to write the whole pool.</summary>
    /// <exception cref="VolumeException">There is no such namespace.</exception>
    public async Task<NamespaceTier> SetOfNamespaceAsync(
        SetNamespaceTierRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (string pool, string name) = NamespaceNames.Parse(request.Namespace);
        await _context.Rights.RequireAsync(caller, pool, null, Access.All, cancellation);
        TierWish wish = Parse(request.Tier);
        await Wishes.SetOfNamespaceAsync(pool, name, wish, cancellation);
        WarnWithoutTiers(wish, Map.FindPool(pool)?.Id ?? 0, caller);
        return new NamespaceTier { Namespace = $"{pool}/{name}", Tier = request.Tier };
    }

    /// <summary>Changes the wish of a bucket, which counts in each pool that has data of it.</summary>
    /// <exception cref="ServiceException">The caller lacks <c>s3 rw</c>, or there is no such bucket.</exception>
    public async Task<BucketInfo> SetOfBucketAsync(
        SetBucketTierRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        OwnedBucket bucket = await _s3.RunAsync(
            caller,
            () => _s3.Buckets.FindAsync(S3Fields.Bucket(request.Bucket), cancellation),
            cancellation
        );
        TierWish wish = Parse(request.Tier);
        await Wishes.ChangeAsync([new WishChange(bucket.WishSubject, wish, bucket.Name)], cancellation);
        if (wish != TierWish.Auto && !Map.Pools.Any(pool => ProtectedPools.IsOfS3(pool) && HasTiers(pool)))
        {
            caller.Warn("no pool of S3 has several tiers, so the preference has no effect until one has");
        }

        return BucketService.Describe(bucket with { Wish = wish });
    }

    /// <summary>Removes the wishes of what no longer exists, and enters those that guarantees and namespaces imply.
    /// The leading monitor calls this now and then.</summary>
    /// <param name="failed">Told of each pool or subject that cannot be read.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task ReconcileAsync(Action<string> failed, CancellationToken cancellation)
    {
        ClusterMap map = await _context.Client.ConfirmMapAsync(cancellation);
        foreach (PoolInfo pool in PoolsToReconcile(map))
        {
            await TryAsync($"pool {pool.Name}", patience => Wishes.ReconcileAsync(pool, failed, patience));
        }

        await TryAsync("buckets", patience => ForgetRemovedBucketsAsync(map.TierWishes, patience));

        // A pool that does not answer must not keep the others waiting for ever.
        async Task TryAsync(string what, Func<CancellationToken, ValueTask> work)
        {
            using var limit = new CancellationTokenSource(s_poolPatience, _context.Time);
            using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation, limit.Token);
            try
            {
                await work(patience.Token);
            }
            catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
            {
                failed($"{what}: not done within {s_poolPatience.TotalMinutes} minutes");
            }
            catch (Exception e) when (Failures.Describe(e) is { } reason)
            {
                failed($"{what}: {reason}");
            }
        }
    }

    /// <summary>Whether <see cref="ReconcileAsync"/> has anything to look at.</summary>
    public static bool NeedsReconciling(ClusterMap map) =>
        map.TierWishes.Subjects.Count > 0 || PoolsToReconcile(map).Any();

    /// <summary>Describes a volume with the wish that counts for it.</summary>
    internal static Contracts.Volume Describe(ClusterMap map, VolumeInfo volume)
    {
        Contracts.Volume described = VolumeMessages.Describe(volume);
        if (VolumeWishes.Find(map, volume) is (not TierWish.Auto and var wish, var source))
        {
            (described.TierWish, described.TierWishSource) = (TierWishes.Text(wish), source);
        }

        return described;
    }

    /// <summary>Tells the caller if a volume has a guarantee and must lie in the slow tier all the same.</summary>
    internal void WarnOfGuarantee(VolumeInfo volume, Caller caller)
    {
        if (volume.GuaranteedOperations > 0 && VolumeWishes.Find(Map, volume).Wish == TierWish.Slow)
        {
            caller.Warn(
                $"volume {volume.Name} is guaranteed {volume.GuaranteedOperations} operations a second, which the slow "
                    + $"tier may not deliver: 'storage volume set {volume.Name} --tier auto' keeps it in the fast one"
            );
        }
    }

    /// <summary>Passes a volume's own wish on to its place in another pool. The fast tier of that pool is not a
    /// tenant's to claim. It may be called again after it was interrupted.</summary>
    internal async Task FollowMoveAsync(
        VolumePlace from,
        VolumeInfo moved,
        Caller caller,
        CancellationToken cancellation
    )
    {
        TierWish wish = Map.TierWishes.Of(VolumeWishes.Own(from));
        bool follows =
            wish != TierWish.Auto
            && (WritesPool(caller, moved.PoolId) || (wish == TierWish.Slow && HasRoomForTenant(moved)));
        if (follows)
        {
            await Wishes.ChangeAsync([new WishChange(VolumeWishes.Own(moved.Place), wish)], cancellation);
        }
        else if (wish != TierWish.Auto)
        {
            caller.Warn($"volume {moved.Name} has lost its preference for the {TierWishes.Text(wish)} tier");
        }

        await Wishes.RefreshAsync(moved, cancellation);
        await Wishes.ForgetAsync(from, cancellation);
    }

    private static IEnumerable<PoolInfo> PoolsToReconcile(ClusterMap map) =>
        map.VisiblePools.Where(pool =>
            !ProtectedPools.IsOfS3(pool)
            && (HasTiers(pool) || map.TierWishes.Subjects.Any(subject => subject.Pool == pool.Id))
        );

    private static bool HasTiers(PoolInfo? pool) => pool is { Tiering.HasSeveral: true };

    private static TierWish Parse(string text) =>
        TierWishes.Parse(text) ?? throw new ServiceException(ErrorCode.Invalid, "the tier is auto, fast or slow");

    private async ValueTask ForgetRemovedBucketsAsync(TierWishes wishes, CancellationToken cancellation)
    {
        List<WishChange> gone = [];
        foreach (WishSubject subject in wishes.Subjects.Where(subject => subject.Kind == WishKind.Bucket))
        {
            string name = wishes.LabelOf(subject);
            if (!await Task.Run(() => _s3.Buckets.ExistsAsync(name, subject.Name, cancellation), cancellation))
            {
                gone.Add(new WishChange(subject, TierWish.Auto, name));
            }
        }

        await Wishes.ChangeAsync(gone, cancellation);
    }

    // A command's own identity is judged by the monitors too, but their refusal could not name the way out.
    private bool WritesPool(Caller caller, long pool)
    {
        Principal who =
            caller.Principal == Caller.Self.Principal ? _context.Client.Identity ?? caller.Principal : caller.Principal;
        return Map.FindPool(pool) is { } found && who.RightsIn(Map)?.In(found) == Access.All;
    }

    private bool HasRoomForTenant(VolumeInfo volume) =>
        VolumeObjects.TryParseId(volume.Id, out ulong id) && Map.TierWishes.HasRoomForTenant(volume.PoolId, id);

    // In a fast namespace, a volume's own 'fast' would outlast the operator's permission. So it gets no entry.
    private TierWish LimitToTenant(TierWish wish, VolumeInfo volume)
    {
        string inside = volume.Name.Namespace ?? "";
        return wish switch
        {
            TierWish.Fast when Map.TierWishes.Of(new WishSubject(WishKind.Namespace, volume.PoolId, inside)) == wish =>
                TierWish.Auto,
            TierWish.Fast => throw new ServiceException(
                ErrorCode.NotPermitted,
                $"all tenants of pool {volume.Name.Pool} share its fast tier, so this needs the right to write the "
                    + $"whole pool. An operator can run 'storage volume set {volume.Name} --tier fast', or allow it "
                    + $"for all your volumes: 'storage volume namespace set {volume.Name.Pool}/{inside} --tier fast'"
            ),
            TierWish.Slow when !HasRoomForTenant(volume) => throw new ServiceException(
                ErrorCode.Full,
                $"the identities of a namespace may give {TierWishes.MostOfTenant} volumes a tier preference, while "
                    + $"the cluster has fewer than {TierWishes.MostWishes / 2}: ask an operator to give the "
                    + "namespace one"
            ),
            _ => wish,
        };
    }

    private void WarnWithoutTiers(TierWish wish, long pool, Caller caller)
    {
        if (wish != TierWish.Auto && Map.FindPool(pool) is { } found && !HasTiers(found))
        {
            caller.Warn($"pool {found.Name} has one tier, so the preference has no effect until it has several");
        }
    }
}
