using Storage.Block;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.Volumes;

namespace Storage.Simulation.Clusters;

/// <summary>The monitors' part in volumes, by an operator's commands.</summary>
internal sealed class CommandAuthority(SimulatedCluster cluster) : IVolumeAuthority, IShareAuthority
{
    public async ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation) =>
        (
            await cluster.CommandAsync(
                "PoolSnapshotCreate",
                new PoolSnapshotCreateRequest { PoolId = pool, RequestId = request },
                PoolSnapshotCreateReply.Parser
            )
        ).Snapshot;

    public ValueTask<Epoch> PublishAsync(long pool, CancellationToken cancellation) =>
        PublishAsync(pool, [], cancellation);

    public async ValueTask<Epoch> PublishAsync(
        long pool,
        IReadOnlyCollection<ulong> volumes,
        CancellationToken cancellation
    ) =>
        new(
            (
                await cluster.CommandAsync(
                    "PoolSnapshotPublish",
                    new PoolSnapshotPublishRequest { PoolId = pool, Volumes = { volumes } },
                    ChangeReply.Parser
                )
            ).Epoch
        );

    public ValueTask RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation) =>
        RemoveAsync(pool, snapshot, [], cancellation);

    public async ValueTask RemoveAsync(
        long pool,
        ulong snapshot,
        IReadOnlyCollection<ulong> volumes,
        CancellationToken cancellation
    ) =>
        await cluster.CommandAsync(
            "PoolSnapshotRemove",
            new PoolSnapshotRemoveRequest
            {
                PoolId = pool,
                Snapshots = { snapshot },
                Volumes = { volumes },
            },
            ChangeReply.Parser
        );

    public async ValueTask<Epoch> SetShareAsync(
        Guid volume,
        ShareRecord? before,
        ShareRecord? after,
        CancellationToken cancellation
    )
    {
        var request = new ShareSetRequest
        {
            Volume = volume.ToString(),
            Expected = before?.Encode() ?? "",
            Record = after?.Encode() ?? "",
        };
        return new Epoch((await cluster.CommandAsync("ShareSet", request, ChangeReply.Parser)).Epoch);
    }

    public async ValueTask<Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation)
    {
        cluster.Coverage.Count("volume.owner_fenced");

        // A machine may be paused for longer than a fence lasts. Older clients rely on the fence alone.
        bool isShort = !cluster.Upgrade.Happens && lockOwner % 3 == 0;
        cluster.Coverage.Count(isShort ? "volume.fence_short" : "volume.fence_long");
        var request = new BlocklistAddRequest
        {
            ClientId = $"client.{lockOwner:x}",
            DurationSeconds = isShort ? 1u : 30 * 86_400,
            Kind = BlocklistKind.LockOwner,
        };
        var epoch = new Epoch((await cluster.CommandAsync("BlocklistAdd", request, ChangeReply.Parser)).Epoch);
        cluster.FencedOwners.TryAdd(lockOwner, epoch);
        return epoch;
    }
}
