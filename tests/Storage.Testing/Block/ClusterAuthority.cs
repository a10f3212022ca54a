using Storage.Block;
using Storage.Cluster;
using Storage.Tests.Kit.Osd;
using Storage.Volumes;

namespace Storage.Tests.Kit.Block;

/// <summary>The monitors' part in volumes, on the map authority of an <see cref="OsdCluster"/>.</summary>
public sealed class ClusterAuthority(OsdCluster cluster) : IVolumeAuthority, IWishAuthority, IShareAuthority
{
    private readonly Dictionary<ulong, ulong> _given = [];

    /// <summary>There is no quorum for changes of snapshots that have their id.</summary>
    public bool Fails { get; set; }

    public ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation)
    {
        if (!_given.TryGetValue(request, out ulong id))
        {
            _given[request] = id = cluster.Monitor.Map.FindPool(pool)!.SnapshotSequence + 1;
            cluster.Monitor.EditPool(pool, known => known with { SnapshotSequence = id });
        }

        return new ValueTask<ulong>(id);
    }

    public ValueTask<Epoch> PublishAsync(long pool, CancellationToken cancellation) =>
        PublishAsync(pool, [], cancellation);

    public ValueTask<Epoch> PublishAsync(long pool, IReadOnlyCollection<ulong> volumes, CancellationToken cancellation)
    {
        ThrowIfFailing();
        cluster.Monitor.EditPool(pool, known => known.MoveBarrier(volumes));
        return new ValueTask<Epoch>(cluster.Monitor.Map.Epoch);
    }

    public ValueTask RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation) =>
        RemoveAsync(pool, snapshot, [], cancellation);

    public ValueTask RemoveAsync(
        long pool,
        ulong snapshot,
        IReadOnlyCollection<ulong> volumes,
        CancellationToken cancellation
    )
    {
        ThrowIfFailing();
        cluster.Monitor.EditPool(pool, known =>
            known.RemovedSnapshots.Contains(snapshot)
                ? known
                : known.MoveBarrier(volumes) with
                {
                    RemovedSnapshots = known.RemovedSnapshots.Add(snapshot),
                }
        );
        return ValueTask.CompletedTask;
    }

    public ValueTask<Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation)
    {
        cluster.Monitor.ChangeNow(increment => increment.Blocklisted[lockOwner] = long.MaxValue);
        return new ValueTask<Epoch>(cluster.Monitor.Map.Epoch);
    }

    public ValueTask<Epoch> SetWishesAsync(IReadOnlyList<WishChange> changes, CancellationToken cancellation)
    {
        cluster.Monitor.ChangeNow(increment =>
        {
            foreach (WishChange change in changes)
            {
                increment.Configuration[change.Subject.Key] = TierWishes.ValueOf(change.Wish, change.Label);
            }
        });
        return new ValueTask<Epoch>(cluster.Monitor.Map.Epoch);
    }

    public ValueTask<Epoch> SetShareAsync(
        Guid volume,
        ShareRecord? before,
        ShareRecord? after,
        CancellationToken cancellation
    )
    {
        ThrowIfFailing();
        ClusterMap map = cluster.Monitor.Map;
        if (ShareRecord.FindStored(map, volume) == before)
        {
            int free = ShareRecord
                .StoredIn(map)
                .Select(one => one.Port + 1)
                .DefaultIfEmpty(KnownSettings.ShareFirstPort.Usual)
                .Max();
            after = after is { Port: 0 } ? after with { Port = free } : after;
            cluster.Monitor.ChangeNow(increment =>
                increment.Configuration[ShareRecord.KeyOf(volume)] = after?.Encode()
            );
        }

        return new ValueTask<Epoch>(cluster.Monitor.Map.Epoch);
    }

    private void ThrowIfFailing()
    {
        if (Fails)
        {
            throw new IOException("no quorum");
        }
    }
}
