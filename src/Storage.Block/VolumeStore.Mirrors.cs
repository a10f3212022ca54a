using Storage.Cluster;

namespace Storage.Block;

// What mirrors do to their volumes, and what others may not. Each step can be repeated.
public sealed partial class VolumeStore
{
    /// <summary>In whose name this store works for a mirror; 0 if it does not.</summary>
    internal ulong MirrorOwner { get; init; }

    /// <summary>Gives a volume to a mirror, makes it a copy or usable again, or gives it free.</summary>
    /// <exception cref="VolumeException">It is another mirror's, or is to be a copy and is in use.</exception>
    internal async ValueTask MarkAsync(VolumeInfo info, MirrorMark mark, CancellationToken cancellation)
    {
        if (info.Mirror.IsSome && mark.IsSome && info.Mirror.Id != mark.Id)
        {
            throw Mirrored(info);
        }

        if (mark.IsCopy)
        {
            var volume = new Volume(_client, info, null, this);
            await RunLockedAsync(
                volume,
                async () =>
                {
                    await ChangeHeaderAsync(
                        info.Name,
                        now => now with { Mirror = mark },
                        cancellation,
                        volume.Maintenance
                    );
                    await MakeAllLookAsync(volume, cancellation);
                },
                cancellation
            );
        }
        else if (info.Mirror != mark)
        {
            await WaitForCommandAsync(new VolumeLockSteps(_client, info), info.Name, cancellation);
            await ReplaceHeaderAsync(info, info with { Mirror = mark }, null, cancellation, unlessCommand: true);
        }
    }

    /// <summary>Makes an empty copy, and its namespace if there is none.</summary>
    internal async ValueTask CreateCopyAsync(VolumeInfo wanted, CancellationToken cancellation)
    {
        PoolInfo pool = await FindPoolAsync(wanted.Name, cancellation);
        if (!VolumeName.MayHoldVolumes(pool))
        {
            throw new VolumeException($"pool {pool.Name} is not for volumes here: its application is not 'block'");
        }

        if (
            wanted.Name.Namespace is { } inside
            && await TryFindEntryAsync(pool.Id, new VolumeName(pool.Name, VolumeNamespace.Keys + inside), cancellation)
                is null
        )
        {
            await CreateNamespaceAsync(new VolumeNamespace(pool.Name, inside, null, null), cancellation);
        }

        VolumeInfo info = await WithMapAsync(wanted with { Id = NewId(), PoolId = pool.Id }, cancellation);
        await WriteHeaderAsync(info, cancellation);
        await EnterAsync(info, cancellation);
    }

    /// <summary>Removes a copy with its snapshots.</summary>
    internal async ValueTask PurgeCopyAsync(VolumeInfo copy, CancellationToken cancellation)
    {
        foreach (VolumeSnapshot snapshot in copy.Snapshots.Visible)
        {
            await RemoveSnapshotAsync(copy.Name with { Snapshot = snapshot.Name }, cancellation);
        }

        await RemoveAsync(copy.Name, null, cancellation);
    }

    /// <summary>Removes a name that an interrupted removal has left without a volume.</summary>
    internal async ValueTask EndRemovalAsync(VolumeName name, CancellationToken cancellation)
    {
        if (
            _client.Map!.FindPool(name.Pool) is { } pool
            && await TryFindEntryAsync(pool.Id, name, cancellation) is { } entry
            && await ReadHeaderAsync(pool.Id, name, DecodeEntry(name, entry), cancellation) is null
        )
        {
            await RemoveAsync(name, null, cancellation);
        }
    }

    /// <summary>Opens a copy for writing, with the size of the moment that it is to become.</summary>
    internal async ValueTask<Volume> OpenCopyAsync(VolumeName name, long size, CancellationToken cancellation)
    {
        Volume volume = await OpenAsync(name, null, cancellation);
        await SetSizeAsync(volume, size, cancellation);
        return volume;
    }

    /// <summary>Takes a snapshot of each volume, all at one instant.</summary>
    /// <exception cref="VolumeException">It has failed; the caller removes what there is of it.</exception>
    internal async ValueTask CreateSnapshotsAsync(
        IReadOnlyList<VolumeName> names,
        string snapshot,
        CancellationToken cancellation
    )
    {
        if (names is [var only])
        {
            await CreateSnapshotAsync(only with { Snapshot = snapshot }, cancellation); // no writer has to wait
            return;
        }

        var volumes = new List<VolumeInfo>();
        var parts = new List<(VolumeGroupMember, ulong)>();
        foreach (VolumeName name in names)
        {
            await WaitForCommandAsync(
                new VolumeLockSteps(_client, await GetAsync(name, cancellation)),
                name,
                cancellation
            );
            VolumeInfo volume = await GetWholeAsync(name, cancellation);
            RefuseTooManySnapshots(volume);
            volumes.Add(volume);
            parts.Add(
                (
                    new VolumeGroupMember(volume.PoolId, volume.Id),
                    await Authority.CreateAsync(volume.PoolId, NewNumber(), cancellation)
                )
            );
        }

        if (
            !await TryGatherAsync(
                volumes,
                new VolumeGroupSnapshot(snapshot, _time.GetUtcNow().ToUnixTimeMilliseconds(), false, parts),
                cancellation
            )
        )
        {
            throw new VolumeException(
                VolumeProblem.Conflict,
                "no snapshot was taken: a volume was changed meanwhile, or the cluster is too slow"
            );
        }
    }

    /// <summary>Gives a snapshot another name, if it has the old one.</summary>
    internal async ValueTask RenameSnapshotAsync(
        VolumeName volume,
        string from,
        string to,
        CancellationToken cancellation
    ) =>
        await ChangeHeaderAsync(
            volume,
            info =>
                info.Snapshots.Find(from) is { } snapshot
                    ? info with
                    {
                        Snapshots = info.Snapshots.With(snapshot with { Name = to }),
                    }
                    : info,
            cancellation
        );

    /// <summary>Refuses what would take a volume away from under its mirror.</summary>
    internal void RefuseMirrored(VolumeInfo info)
    {
        if (info.Mirror.IsSome && MirrorOwner == 0)
        {
            throw Mirrored(info);
        }
    }

    private static VolumeException Mirrored(VolumeInfo info) =>
        new(
            VolumeProblem.InUse,
            $"volume {info.Name} is mirrored, alone or in a group: 'storage mirror disable' ends that"
        );

    private void RefuseCopy(VolumeInfo info)
    {
        if (info is { Mirror.IsCopy: true, Snapshot: null } && MirrorOwner == 0)
        {
            throw new VolumeException(
                VolumeProblem.InUse,
                $"volume {info.Name} is a mirror's copy: 'storage mirror promote' makes it usable, "
                    + "'storage mirror test-failover' a clone of it"
            );
        }
    }

    private void RefuseMirrorsSnapshot(VolumeInfo info, string snapshot)
    {
        if (info.Mirror.Owns(snapshot) && MirrorOwner == 0)
        {
            throw new VolumeException(
                VolumeProblem.InUse,
                $"snapshot {snapshot} is the mirror's, which removes it when it has a newer one"
            );
        }
    }
}
