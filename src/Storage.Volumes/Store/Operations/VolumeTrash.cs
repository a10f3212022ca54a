using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// The trash of each pool: volumes that lost their name, and come back under it or another one until somebody purges
/// them.
/// </summary>
public sealed class VolumeTrash(VolumeStore store)
{
    /// <summary>Puts a volume into the trash, or removes it for good if it holds nothing to keep: its removal or its
    /// making was interrupted, or it is the old name of a volume that was moved.</summary>
    /// <param name="name">The volume, which nobody may have open.</param>
    /// <param name="keep">How long at least; null removes it for good in any case.</param>
    /// <param name="withSnapshots">Also if it has snapshots, which go along.</param>
    /// <param name="progress">Told the share done of a removal for good, 0 to 1; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume in the trash; null if it is gone.</returns>
    /// <exception cref="VolumeException">No such volume, or it has snapshots, or somebody has it open.</exception>
    internal ValueTask<TrashedVolume?> TrashOrRemoveAsync(
        VolumeName name,
        TimeSpan? keep,
        bool withSnapshots,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    ) => TrashOrRemoveAsync(name, null, keep, withSnapshots, progress, cancellation);

    /// <summary>The same, provided that the name still belongs to the volume with an id; null for any.</summary>
    public async ValueTask<TrashedVolume?> TrashOrRemoveAsync(
        VolumeName name,
        string? id,
        TimeSpan? keep,
        bool withSnapshots,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        VolumeGuards.RefuseSnapshot(name);
        VolumeInfo? info = await store.GetAsync(name, cancellation).OrNullAsync();
        LookUps.ExpectId(name, info, id);
        if (keep is { } time && info is not null && IsWorthKeeping(info))
        {
            return await TrashAsync(info, time, withSnapshots, cancellation);
        }

        // Only the volume that was looked at skips the trash, and only if its import has not ended meanwhile.
        byte[]? entry = info is null ? null : VolumeDirectory.EncodeEntry(info.Id);
        bool onlyUnfinished = keep is not null && info is { IsImporting: true };
        await store.Removal.RemoveAsync(name, withSnapshots, progress, cancellation, entry, onlyUnfinished);
        return null;
    }

    // The snapshots of a volume whose import was interrupted are whole.
    private static bool IsWorthKeeping(VolumeInfo info) =>
        info is { IsRemoving: false, MovedTo: null, Maker: null }
        && (!info.IsImporting || info.Snapshots.Visible.Count > 0);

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
        VolumeGuards.RefuseSnapshot(name);
        return await TrashAsync(await store.GetAsync(name, cancellation), keep, withSnapshots, cancellation);
    }

    private async ValueTask<TrashedVolume> TrashAsync(
        VolumeInfo info,
        TimeSpan keep,
        bool withSnapshots,
        CancellationToken cancellation
    )
    {
        Check(info);
        DateTimeOffset now = store.Time.GetUtcNow();
        var trashed = new TrashedVolume(info.Name, info.Id, now, now + keep);
        var volume = new Volume(store.Client, info, null, store);
        await store.Locks.RunLockedAsync(
            volume,
            async () =>
            {
                // A guest whose disk is a snapshot would lose it at its next reconnect.
                var gateways = new GatewayWatch(store.Client, info.PoolId, store.Time, store.LockTimes);
                while (!await store.Openers.HaveAllReadersDiedAsync(gateways, await RereadAsync(), cancellation))
                {
                    await Task.Delay(OpenerCalls.s_glance, store.Time, cancellation);
                    await DataObjects.KeepLockAsync(volume, cancellation);
                }

                await MoveEntryAsync(volume, trashed.Key, trashed.Encode(), cancellation);
                await store.Shares.SetPausedAsync(info, true, cancellation);
            },
            cancellation
        );
        return trashed;

        async Task<VolumeInfo> RereadAsync()
        {
            VolumeInfo found = await store.Headers.RereadAsync(info, cancellation);
            Check(found);
            return found;
        }

        void Check(VolumeInfo found)
        {
            if (!IsWorthKeeping(found))
            {
                store.Guards.RefuseUnlessWhole(found);
            }

            store.Guards.RefuseMirrored(found);
            TargetMarks.RefuseAnyOf(found);
            if (!withSnapshots)
            {
                store.Guards.RefuseWithDependents(found);
            }
        }
    }

    /// <summary>Lists a pool's trash.</summary>
    /// <param name="pool">The pool's name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volumes, the one that was removed last first.</returns>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    internal async ValueTask<IReadOnlyList<TrashedVolume>> ListTrashAsync(
        string pool,
        CancellationToken cancellation = default
    ) => [.. (await ReadPageAsync(pool, "", int.MaxValue, cancellation)).Volumes.OrderByDescending(one => one.Removed)];

    /// <summary>Lists a part of a pool's trash, in the order of the ids.</summary>
    /// <param name="pool">The pool's name.</param>
    /// <param name="afterId">Only larger ids are listed; empty for all.</param>
    /// <param name="most">The most volumes to list; at least 1.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volumes, and whether more may follow.</returns>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public async ValueTask<(List<TrashedVolume> Volumes, bool More)> ReadPageAsync(
        string pool,
        string afterId,
        int most,
        CancellationToken cancellation
    )
    {
        PoolInfo info = await store.Directory.FindPoolAsync(new VolumeName(pool, ""), cancellation);
        (List<KeyValuePair<string, byte[]>> entries, bool more) = await store.Tenant.ReadDirectoryAsync(
            info.Id,
            $"list the trash of pool {pool}",
            TrashedVolume.Keys,
            cancellation,
            TrashedVolume.Keys + afterId,
            most
        );
        return (entries.ConvertAll(entry => TrashedVolume.Decode(new VolumeName(pool, entry.Key), entry.Value)!), more);
    }

    /// <summary>Finds the volumes of the trash that have an id, or that had a name.</summary>
    /// <param name="wanted">The name, or the pool with the id. Only a search by name reads the whole trash.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public async ValueTask<IReadOnlyList<TrashedVolume>> FindAsync(VolumeName wanted, CancellationToken cancellation)
    {
        PoolInfo pool = await store.Directory.FindPoolAsync(wanted, cancellation);
        var key = new VolumeName(wanted.Pool, TrashedVolume.Keys + wanted.Name);
        return
            VolumeObjects.TryParseId(wanted.Name, out _)
            && await store.Directory.TryFindEntryAsync(pool.Id, key, cancellation) is { } entry
            ? [TrashedVolume.Decode(key, entry)!]
            : [.. (await ListTrashAsync(wanted.Pool, cancellation)).Where(volume => volume.Name == wanted)];
    }

    /// <summary>Gives a volume of the trash its name back.</summary>
    /// <param name="trashed">The volume.</param>
    /// <param name="name">Another name of the same pool, if its own is taken; null for its own.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume.</returns>
    /// <exception cref="VolumeException">The name is taken, or the volume is not in the trash any more, or its purge
    /// has begun.</exception>
    public async ValueTask<VolumeInfo> RestoreAsync(
        TrashedVolume trashed,
        VolumeName? name = null,
        CancellationToken cancellation = default
    )
    {
        name ??= trashed.Name;
        VolumeGuards.RefuseSnapshot(name);
        if (name.Pool != trashed.Name.Pool)
        {
            throw new VolumeException(VolumeProblem.Invalid, $"the volume belongs to pool {trashed.Name.Pool}");
        }

        // With the lock, so that no purge goes on to remove a volume that has its name back. An attach or export that
        // raced with the removal and was cut off may have left a mark, which only a volume with a name can lose.
        PoolInfo pool = await store.Directory.FindPoolAsync(name, cancellation);
        var volume = new Volume(store.Client, await ReadWholeAsync(), null, store);
        await store.Locks.RunLockedAsync(
            volume,
            async () =>
            {
                await ReadWholeAsync();
                await new UuidSuccession(store).ReclaimAsync(volume, trashed.Name, cancellation);
                await MoveEntryAsync(volume, name, VolumeDirectory.EncodeEntry(trashed.Id), cancellation);
            },
            cancellation,
            evenIfAttached: true,
            evenIfExported: true
        );
        await new TrashReturns(store.Client).NoteAsync(pool.Id, trashed, cancellation);
        await new VolumeNames(store).NoteAsync(pool.Id, trashed.Id, name, cancellation);
        await store.Creation.RemoveAbandonedAsync(pool.Id, name, cancellation);
        await store.Wishes.RefreshAsync(volume.Info with { Name = name }, cancellation);
        await store.Shares.SetPausedAsync(volume.Info, false, cancellation);
        return await store.Headers.RereadAsync(volume.Info with { Name = name }, cancellation);

        async ValueTask<VolumeInfo> ReadWholeAsync() =>
            await store.Headers.ReadHeaderAsync(pool.Id, trashed.Key, trashed.Id, cancellation)
                is { IsRemoving: false } info
                ? info
                : throw new VolumeException(
                    VolumeProblem.Removing,
                    $"the purge of volume {trashed.Name} has begun, so its data is not whole any more: 'storage volume "
                        + $"trash purge {trashed.Name with { Name = trashed.Id }}' removes the rest"
                );
    }

    /// <summary>Removes a volume of the trash for good, its snapshots included. May be called again after it was
    /// interrupted.</summary>
    /// <param name="trashed">The volume.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null.</param>
    /// <param name="cancellation">Stops; the volume is then no longer whole.</param>
    /// <returns>When it is gone.</returns>
    public ValueTask PurgeAsync(
        TrashedVolume trashed,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    ) => store.Removal.RemoveAsync(trashed.Key, withSnapshots: true, progress, cancellation, trashed.Encode());

    /// <summary>Removes what has expired in the trash. A volume or pool that fails does not stop the others.</summary>
    /// <param name="failed">Told what could not be removed, and why. If null, that is thrown in the end.</param>
    /// <param name="pool">The pool's name; null for all pools of volumes.</param>
    /// <param name="progress">Told the share done of each volume, 0 to 1; may be null.</param>
    /// <param name="cancellation">Stops.</param>
    /// <returns>What is gone.</returns>
    public async ValueTask<IReadOnlyList<TrashedVolume>> PurgeExpiredAsync(
        Action<string>? failed = null,
        string? pool = null,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        ClusterMap map = await store.Client.WaitForMapAsync(Epoch.None, cancellation);
        var gone = new List<TrashedVolume>();
        var round = new VolumeRound(failed);
        using var pools = new PoolRound(store, PoolRound.ChorePatience);
        VolumeTrash trash = pool is null ? pools.Store.Trash : this;
        foreach (string name in pool is null ? map.Pools.Where(VolumeName.IsListed).Select(one => one.Name) : [pool])
        {
            await round.TryAsync($"the trash of pool {name} was not emptied", () => PurgePoolAsync(name));
        }

        round.ThrowIfFailed();
        return gone;

        async ValueTask PurgePoolAsync(string name)
        {
            long id = (await store.Directory.FindPoolAsync(new VolumeName(name, ""), cancellation)).Id;
            foreach (TrashedVolume volume in await trash.ListTrashAsync(name, cancellation))
            {
                (DateTimeOffset now, string? doubt) = store.Time.Judge();
                if (doubt is not null)
                {
                    throw new VolumeException(VolumeProblem.Conflict, $"nothing expires now, because {doubt}");
                }

                if (volume.Expires <= now || volume.Removed > now + ClusterClock.Tolerance)
                {
                    await round.TryAsync($"volume {volume.Name} stays in the trash", () =>
                        PurgeOneAsync(id, volume, now)
                    );
                }
            }

            await new PoolDepartures(store).CollectAsync(id, cancellation);
        }

        async ValueTask PurgeOneAsync(long poolId, TrashedVolume volume, DateTimeOffset now)
        {
            try
            {
                await trash.RefuseIfRestoredAsync(poolId, volume, cancellation);
                if (!await trash.TryRedateAsync(volume, now, cancellation))
                {
                    await trash.PurgeAsync(volume, progress, cancellation);
                    gone.Add(volume);
                }
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
            {
                // Somebody else has purged or restored it since it was listed.
            }
        }
    }

    // The entry is read again, since the restore may have come after the list was read.
    private async ValueTask RefuseIfRestoredAsync(long pool, TrashedVolume volume, CancellationToken cancellation)
    {
        if (
            await new TrashReturns(store.Client).HasNotedAsync(pool, volume, cancellation)
            && await store.Directory.TryFindEntryAsync(pool, volume.Key, cancellation) is { } entry
            && entry.SequenceEqual(volume.Encode())
        )
        {
            VolumeName byId = volume.Name with { Name = volume.Id };
            throw new VolumeException(
                VolumeProblem.Conflict,
                "it was restored, and the pool's list of volumes has forgotten that: run 'storage volume trash restore "
                    + $"{byId}' again, or 'storage volume trash purge {byId}'"
            );
        }
    }

    // A removal that is dated in the future, or before the volume or one of its snapshots was made, has its date from a
    // wrong clock. Its time in the trash then begins anew. Returns false if the date can be right.
    private async ValueTask<bool> TryRedateAsync(
        TrashedVolume volume,
        DateTimeOffset now,
        CancellationToken cancellation
    )
    {
        long pool = (await store.Directory.FindPoolAsync(volume.Name, cancellation)).Id;
        long removed = (volume.Removed + ClusterClock.Tolerance).ToUnixTimeMilliseconds();
        bool isMisdated =
            volume.Removed > now + ClusterClock.Tolerance
            || (
                await store.Headers.ReadHeaderAsync(pool, volume.Key, volume.Id, cancellation)
                    is { IsRemoving: false } info
                && info.Snapshots.All.Select(snapshot => snapshot.CreatedUnixMilliseconds)
                    .Append(info.CreatedUnixMilliseconds)
                    .Any(made => made > removed && made <= now.ToUnixTimeMilliseconds())
            );
        if (isMisdated)
        {
            byte[] key = Encoding.UTF8.GetBytes(volume.Key.Name);
            TrashedVolume anew = volume with { Removed = now, Expires = now + (volume.Expires - volume.Removed) };
            ObjectOperation change = new ObjectOperation()
                .Add(OperationCode.CompareOmap, key: key, value: volume.Encode())
                .Add(OperationCode.SetOmap, key: key, value: anew.Encode());
            ResultCode result = await store.Client.TryRunAsync(
                pool,
                VolumeObjects.Directory,
                change,
                cancellation,
                evenIfFull: true
            );
            ObjectCalls.ThrowUnless(
                result is ResultCode.Ok or ResultCode.GuardFailed,
                result,
                "correct a date in the trash"
            );
        }

        return isMisdated;
    }

    // With a command's lock.
    private async ValueTask MoveEntryAsync(Volume volume, VolumeName to, byte[] entry, CancellationToken cancellation)
    {
        (long pool, VolumeName from) = (volume.Info.PoolId, volume.Info.Name);
        byte[] oldKey = Encoding.UTF8.GetBytes(from.Name),
            newKey = Encoding.UTF8.GetBytes(to.Name);
        byte[] there = await store.Directory.FindEntryAsync(pool, from, cancellation);
        var operation = new ObjectOperation()
            .Add(OperationCode.CompareOmap, key: newKey)
            .Add(OperationCode.CompareOmap, key: oldKey, value: there)
            .Add(OperationCode.SetOmap, key: newKey, value: entry)
            .Add(OperationCode.RemoveOmap, key: oldKey);
        if (
            to.Namespace is not null
            && await store.Headers.ReadHeaderAsync(pool, to, VolumeDirectory.DecodeEntry(to, entry), cancellation)
                is { } info
        )
        {
            await store.Namespaces.AddToNamespaceAsync(operation, info, cancellation);
        }

        if (from.Name.StartsWith(TrashedVolume.Keys, StringComparison.Ordinal))
        {
            await store.Release.BeforeLeavingAsync(volume, to, cancellation);
        }

        ResultCode result = await store.Client.TryRunAsync(
            pool,
            VolumeObjects.Directory,
            operation,
            cancellation,
            evenIfFull: true,
            volume.Maintenance
        );
        if (result == ResultCode.GuardFailed)
        {
            byte[]? taken = await store.Directory.TryFindEntryAsync(pool, to, cancellation);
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

            throw new VolumeException(VolumeProblem.Exists, $"volume {to} exists: choose another name with --as");
        }

        ObjectCalls.ThrowUnless(result == ResultCode.Ok, result, $"move volume {from} to {to}");
    }
}
