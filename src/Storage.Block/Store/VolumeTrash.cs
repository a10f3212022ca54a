using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Block;

/// <summary>
/// The trash of each pool: volumes that lost their name, and come back under it or another one until somebody purges
/// them.
/// </summary>
internal sealed class VolumeTrash(VolumeStore store)
{
    /// <summary>Takes a volume's name away, and keeps the volume.</summary>
    /// <param name="name">The volume, which nobody may have open.</param>
    /// <param name="keep">How long at least.</param>
    /// <param name="withSnapshots">Also if it has snapshots, which go along.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume in the trash.</returns>
    /// <exception cref="VolumeException">No such volume, or it has snapshots, or somebody has it open.</exception>
    internal async ValueTask<TrashedVolume> TrashAsync(
        VolumeName name,
        TimeSpan keep,
        bool withSnapshots = false,
        CancellationToken cancellation = default
    )
    {
        VolumeStore.RefuseSnapshot(name);
        VolumeInfo info = await store.GetWholeAsync(name, cancellation);
        store.Mirrors.RefuseMirrored(info);
        if (!withSnapshots)
        {
            store.RefuseWithDependents(info);
        }

        DateTimeOffset now = store.Time.GetUtcNow();
        var trashed = new TrashedVolume(name, info.Id, now, now + keep);
        await store.RunLockedAsync(
            new Volume(store.Client, info, null, store),
            () => MoveEntryAsync(info.PoolId, name, trashed.Key, trashed.Encode(), cancellation),
            cancellation
        );
        return trashed;
    }

    /// <summary>Lists a pool's trash.</summary>
    /// <param name="pool">The pool's name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volumes, the one that was removed last first.</returns>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    internal async ValueTask<IReadOnlyList<TrashedVolume>> ListTrashAsync(
        string pool,
        CancellationToken cancellation = default
    )
    {
        PoolInfo info = await store.FindPoolAsync(new VolumeName(pool, ""), cancellation);
        List<KeyValuePair<string, byte[]>> entries = await store.Client.ReadOmapAsync(
            info.Id,
            VolumeStore.Directory,
            $"list the trash of pool {pool}",
            cancellation,
            TrashedVolume.Keys
        );
        return
        [
            .. entries
                .Select(entry => TrashedVolume.Decode(new VolumeName(pool, entry.Key), entry.Value)!)
                .OrderByDescending(volume => volume.Removed),
        ];
    }

    /// <summary>Gives a volume of the trash its name back.</summary>
    /// <param name="trashed">The volume.</param>
    /// <param name="name">Another name of the same pool, if its own is taken; null for its own.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume.</returns>
    /// <exception cref="VolumeException">The name is taken, or the volume is not in the trash any more.</exception>
    internal async ValueTask<VolumeInfo> RestoreAsync(
        TrashedVolume trashed,
        VolumeName? name = null,
        CancellationToken cancellation = default
    )
    {
        name ??= trashed.Name;
        VolumeStore.RefuseSnapshot(name);
        if (name.Pool != trashed.Name.Pool)
        {
            throw new VolumeException(VolumeProblem.Invalid, $"the volume belongs to pool {trashed.Name.Pool}");
        }

        PoolInfo pool = await store.FindPoolAsync(name, cancellation);
        await MoveEntryAsync(pool.Id, trashed.Key, name, VolumeStore.EncodeEntry(trashed.Id), cancellation);
        return await store.GetAsync(name, cancellation);
    }

    /// <summary>Removes a volume of the trash for good, its snapshots included. May be called again after it was
    /// interrupted.</summary>
    /// <param name="trashed">The volume.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null.</param>
    /// <param name="cancellation">Stops; the volume is then no longer whole.</param>
    /// <returns>When it is gone.</returns>
    internal async ValueTask PurgeAsync(
        TrashedVolume trashed,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        foreach (VolumeSnapshot snapshot in await store.ListSnapshotsAsync(trashed.Key, cancellation))
        {
            await store.RemoveSnapshotAsync(trashed.Key with { Snapshot = snapshot.Name }, cancellation);
        }

        await store.RemoveEntryAsync(trashed.Key, progress, cancellation);
    }

    /// <summary>Removes what has expired in the trash of all pools.</summary>
    /// <param name="cancellation">Stops.</param>
    /// <returns>What is gone.</returns>
    internal async ValueTask<IReadOnlyList<TrashedVolume>> PurgeExpiredAsync(CancellationToken cancellation = default)
    {
        ClusterMap map = await store.Client.WaitForMapAsync(Epoch.None, cancellation);
        var gone = new List<TrashedVolume>();
        foreach (PoolInfo pool in map.Pools.Where(VolumeName.MayHoldVolumes))
        {
            foreach (TrashedVolume volume in await ListTrashAsync(pool.Name, cancellation))
            {
                if (volume.Expires <= store.Time.GetUtcNow())
                {
                    await PurgeAsync(volume, null, cancellation);
                    gone.Add(volume);
                }
            }
        }

        return gone;
    }

    private async ValueTask MoveEntryAsync(
        long pool,
        VolumeName from,
        VolumeName to,
        byte[] entry,
        CancellationToken cancellation
    )
    {
        byte[] oldKey = Encoding.UTF8.GetBytes(from.Name),
            newKey = Encoding.UTF8.GetBytes(to.Name);
        byte[] there = await store.FindEntryAsync(pool, from, cancellation);
        var operation = new ObjectOperation()
            .Add(OperationCode.CompareOmap, key: newKey)
            .Add(OperationCode.CompareOmap, key: oldKey, value: there)
            .Add(OperationCode.SetOmap, key: newKey, value: entry)
            .Add(OperationCode.RemoveOmap, key: oldKey);
        if (
            to.Namespace is not null
            && await store.ReadHeaderAsync(pool, to, VolumeStore.DecodeEntry(to, entry), cancellation) is { } info
        )
        {
            await store.Namespaces.AddToNamespaceAsync(operation, info, cancellation);
        }

        ResultCode result = await store.TryRunAsync(
            pool,
            VolumeStore.Directory,
            operation,
            cancellation,
            evenIfFull: true
        );
        if (result == ResultCode.GuardFailed)
        {
            byte[]? taken = await store.TryFindEntryAsync(pool, to, cancellation);
            if (taken is null)
            {
                throw new VolumeException(
                    VolumeProblem.Conflict,
                    $"volume {from} or the namespace of {to} was changed by somebody else meanwhile: try again"
                );
            }

            // What was sent again after an OSD had forgotten it finds its own work in the way.
            if (taken.AsSpan().SequenceEqual(entry))
            {
                return;
            }

            throw new VolumeException(VolumeProblem.Exists, $"volume {to} exists");
        }

        VolumeStore.ThrowUnless(result == ResultCode.Ok, result, $"move volume {from} to {to}");
    }
}
