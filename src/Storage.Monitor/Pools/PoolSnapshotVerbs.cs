using Google.Protobuf.Collections;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Pools;

/// <summary>The admin methods that give out, publish and remove the snapshot ids of pools.</summary>
internal sealed class PoolSnapshotVerbs(MapLeader leader)
{
    private const int MostRemovedAtOnce = 10_000;

    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<PoolSnapshotCreateRequest>("PoolSnapshotCreate", CreateSnapshot);
        verbs.Change<PoolSnapshotPublishRequest>("PoolSnapshotPublish", PublishSnapshots);
        verbs.Change<PoolSnapshotRemoveRequest>("PoolSnapshotRemove", RemoveSnapshots);
    }

    private void CreateSnapshot(PoolSnapshotCreateRequest request, AdminReplyTo reply)
    {
        if (request.RequestId == 0)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                "the request needs a number (request_id), drawn at random"
            );
        }

        ulong given = 0;
        leader.Request(
            new MapChange(
                (draft, change) =>
                {
                    if (FindPool(draft, request.PoolId) is not { } pool)
                    {
                        return change.Refuse(RefusalReason.NotFound, $"there is no pool with id {request.PoolId}");
                    }

                    foreach (SnapshotAllocation known in pool.SnapshotAllocations)
                    {
                        if (known.Request == request.RequestId)
                        {
                            given = known.Snapshot;
                            return Verdict.NoChange;
                        }
                    }

                    if (QuotaExcess.FindObjection(draft.Base, leader.Statistics, pool) is { } objection)
                    {
                        return change.Refuse(RefusalReason.LimitReached, objection);
                    }

                    given = pool.SnapshotSequence + 1;
                    if (!NamespaceVerbs.TryAddSnapshot(draft, pool.Id, request.RequestId, given))
                    {
                        return change.Refuse(
                            RefusalReason.LimitReached,
                            $"the identities of this namespace have taken {VolumeTenants.MostSnapshots} snapshots "
                                + "themselves: remove some, or take further ones through a gateway's API"
                        );
                    }

                    draft.Set(
                        pool with
                        {
                            SnapshotSequence = given,
                            SnapshotAllocations =
                            [
                                .. pool.SnapshotAllocations.TakeLast(PoolInfo.MostAllocations - 1),
                                new SnapshotAllocation(request.RequestId, given),
                            ],
                        }
                    );
                    return Verdict.Drafted;
                },
                outcome =>
                    reply(
                        outcome.Failure,
                        new PoolSnapshotCreateReply
                        {
                            Epoch = outcome.Epoch.Value,
                            Snapshot = given,
                            Created = outcome.Changed,
                        }
                    )
            )
        );
    }

    private void PublishSnapshots(PoolSnapshotPublishRequest request, AdminReplyTo reply) =>
        leader.Change(
            (draft, change) =>
            {
                if (FindPool(draft, request.PoolId) is not { } pool)
                {
                    return change.Refuse(RefusalReason.NotFound, $"there is no pool with id {request.PoolId}");
                }

                draft.Set(MoveBarrier(draft, pool, request.Volumes));
                return Verdict.Drafted;
            },
            reply
        );

    private void RemoveSnapshots(PoolSnapshotRemoveRequest request, AdminReplyTo reply)
    {
        if (request.Snapshots.Count is 0 or > MostRemovedAtOnce)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"1 to {MostRemovedAtOnce} snapshots are removed at once, not {request.Snapshots.Count}"
            );
        }

        leader.Change(
            (draft, change) =>
            {
                if (FindPool(draft, request.PoolId) is not { } pool)
                {
                    return change.Refuse(RefusalReason.NotFound, $"there is no pool with id {request.PoolId}");
                }

                SnapshotIntervals removed = pool.RemovedSnapshots;
                foreach (ulong id in request.Snapshots)
                {
                    if (id == 0 || id > pool.SnapshotSequence)
                    {
                        return change.Refuse(
                            RefusalReason.InvalidRequest,
                            $"{id} is no snapshot id that pool '{pool.Name}' gave out"
                        );
                    }

                    removed = removed.Add(id);
                }

                if (removed.Equals(pool.RemovedSnapshots))
                {
                    return Verdict.NoChange;
                }

                // A command of release 1.3 does not say whose snapshots these are.
                IEnumerable<ulong> owners =
                    request.Volumes.Count > 0
                        ? request.Volumes
                        : draft.Base.Tenants.All.Select(tagged => (ulong)tagged.Tag << 32);
                foreach (ulong volume in owners.DistinctBy(VolumeTenants.TagOf))
                {
                    NamespaceVerbs.ForgetSnapshots(draft, pool.Id, volume, request.Snapshots);
                }

                draft.Set(MoveBarrier(draft, pool with { RemovedSnapshots = removed }, request.Volumes));
                return Verdict.Drafted;
            },
            reply
        );
    }

    // Below that level the map cannot name volumes. It cannot keep more than so many either: then all are meant.
    private PoolInfo MoveBarrier(MapDraft draft, PoolInfo pool, RepeatedField<ulong> volumes) =>
        pool.MoveBarrier(
            draft.Base.Level >= FormatLevel.VolumeBarriers && volumes.Count <= VolumeBarriers.MostVolumes
                ? volumes
                : [],
            leader.Policy.BarrierVolumes
        );

    private static PoolInfo? FindPool(MapDraft draft, long id) =>
        draft.FindPool(id) is { TierOf: 0, Trash: null } pool ? pool : null;
}
