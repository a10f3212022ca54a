using Google.Protobuf.Collections;
using Storage.Cluster;
using Storage.Monitor.Gateways;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Admin;

/// <summary>
/// What an identity with rights to namespaces only may ask of the monitors. Snapshot ids are the pool's and fences the
/// cluster's, so each request must name only what has the tag of a namespace that the identity may write.
/// </summary>
/// <param name="rights">The identity's capabilities.</param>
/// <param name="map">The newest map.</param>
internal sealed class NamespaceRights(Capabilities rights, ClusterMap map)
{
    /// <summary>The most fenced lock owners of one namespace to which its identities may add another.</summary>
    public const int MostFences = 4096;

    private const uint LongestFenceSeconds = 30 * 24 * 3600;

    public bool Allow(NamespaceTagCreateRequest request) =>
        map.FindPool(request.PoolId) is { TierOf: 0 } pool && rights.OnVolumes(pool, request.Namespace) == Access.All;

    /// <summary>The request's number says to which namespace the snapshot is to belong.</summary>
    public bool Allow(PoolSnapshotCreateRequest request) => FindWritable(request.RequestId)?.Pool == request.PoolId;

    public bool Allow(PoolSnapshotPublishRequest request) => AreOwn(request.PoolId, request.Volumes);

    /// <summary>A snapshot that is removed already may be named, so that a request can be repeated.</summary>
    public bool Allow(PoolSnapshotRemoveRequest request)
    {
        if (request.Volumes is not [ulong volume] || !AreOwn(request.PoolId, request.Volumes))
        {
            return false;
        }

        PoolInfo pool = map.FindPool(request.PoolId)!;
        HashSet<ulong> own = [.. VolumeTenants.SnapshotsOf(map, VolumeTenants.TagOf(volume))];
        return request.Snapshots.All(id => own.Contains(id) || pool.RemovedSnapshots.Contains(id));
    }

    /// <summary>A tenant may send one of its volumes to the slow tier, and take its volumes' wishes back.</summary>
    public bool Allow(TierWishSetRequest request) =>
        request.Wishes.Count > 0
        && request.Wishes.All(entry =>
            VolumeObjects.TryParseId(entry.Name, out ulong volume)
            && map.Tenants.OwnerOf(request.PoolId, volume) is not null
            && FindWritable(volume) is not null
            && (WishSubject.ParseKind(entry.Kind), TierWishes.Parse(entry.Wish)) switch
            {
                (WishKind.Volume or WishKind.Implied, TierWish.Auto) => true,
                (WishKind.Volume, TierWish.Slow) => request.Wishes.Count == 1
                    && map.TierWishes.HasRoomForTenant(request.PoolId, volume),
                _ => false,
            }
        );

    /// <summary>A tenant may share its own volumes. The monitors choose the port, which is one of the gateways'
    /// machines.</summary>
    public bool Allow(ShareChange change) =>
        change.Places.All(place =>
            map.Tenants.OwnerOf(place.Pool, place.Id) is not null && FindWritable(place.Id) is not null
        )
        && (
            change.After is not { } after
            || (
                after.Port == (change.Before?.Port ?? 0)
                && after.Place == VolumeObjects.OriginOf(change.Volume)
                && (change.Before is not null || ShareRecord.HasRoomForTenant(map, after.Place.Id))
            )
        );

    /// <summary>Half of the blocklist stays free for the cluster's own gateways.</summary>
    public bool Allow(BlocklistAddRequest request)
    {
        if (
            request is not { Kind: BlocklistKind.LockOwner, DurationSeconds: <= LongestFenceSeconds }
            || !BlocklistVerbs.TryParseClient(request.ClientId, out ulong owner)
            || FindWritable(owner) is not { } tagged
        )
        {
            return false;
        }

        return map.Blocklist.ContainsKey(owner)
            || (
                map.Blocklist.Count < BlocklistVerbs.MostFences / 2
                && map.Blocklist.Keys.Count(fenced => VolumeTenants.TagOf(fenced) == tagged.Tag) < MostFences
            );
    }

    // No volumes, or too many, would stand for the whole pool.
    private bool AreOwn(long pool, RepeatedField<ulong> volumes) =>
        volumes.Count is > 0 and <= VolumeBarriers.MostVolumes
        && volumes.All(volume => map.Tenants.OwnerOf(pool, volume) is not null && FindWritable(volume) is not null);

    private TaggedNamespace? FindWritable(ulong number) =>
        map.Tenants.Find(VolumeTenants.TagOf(number)) is { } tagged
        && map.FindPool(tagged.Pool) is { } pool
        && rights.OnVolumes(pool, tagged.Name) == Access.All
            ? tagged
            : null;
}
