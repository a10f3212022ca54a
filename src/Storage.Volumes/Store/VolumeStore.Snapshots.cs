using System.Diagnostics.CodeAnalysis;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Block;

// Snapshots of volumes. Taking one: an id from the monitors, into the header, then the volume's barrier moves on, so
// that every OSD refuses writers who have not read the header since, and when all PGs of the volume are seen to
// know the barrier the snapshot counts.
public sealed partial class VolumeStore
{
    /// <summary>The monitors; throws <see cref="InvalidOperationException"/> if the store was made without
    /// them.</summary>
    [Experimental(NoPromise.Id)]
    public IVolumeAuthority Authority =>
        _authority
        ?? throw new InvalidOperationException("this store was made without the monitors' snapshot authority");

    /// <summary>Takes a snapshot: what was acknowledged before this call began is in it, what is written after it
    /// returned is not. Writers go on meanwhile. May be called again after it was interrupted.</summary>
    /// <param name="name">The volume with the new snapshot's name.</param>
    /// <param name="cancellation">Gives up; the snapshot may then stay in the state of being taken.</param>
    /// <returns>The volume at the snapshot.</returns>
    /// <exception cref="VolumeException">No such volume, or the name is taken, or it has
    /// <see cref="VolumeSnapshots.Most"/> already.</exception>
    public ValueTask<VolumeInfo> CreateSnapshotAsync(VolumeName name, CancellationToken cancellation = default) =>
        CreateSnapshotAsync(name, null, cancellation);

    /// <summary>Takes a snapshot. With a volume's id, it refuses if the name has passed to another volume.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask<VolumeInfo> CreateSnapshotAsync(
        VolumeName name,
        string? volumeId,
        CancellationToken cancellation
    )
    {
        string wanted = NeedSnapshot(name);
        VolumeName volume = name with { Snapshot = null };
        ulong id = 0;
        VolumeInfo info;
        while (true)
        {
            // A snapshot of a volume that is being shrunk would lack what is gone already.
            info = await GetAsync(volume, cancellation);
            await Openers.WaitForCommandAsync(new VolumeLockSteps(_client, info), volume, cancellation);
            info = await GetWholeAsync(volume, cancellation);
            if (info.Id != (volumeId ?? info.Id))
            {
                throw new VolumeException(VolumeProblem.Conflict, $"volume {volume} was replaced meanwhile: try again");
            }

            Mirrors.RefuseMirrorsSnapshot(info, wanted);
            if (info.Snapshots.Find(wanted) is { } known)
            {
                if (known.State != SnapshotState.Creating)
                {
                    throw known.State == SnapshotState.Ready
                        ? new VolumeException(VolumeProblem.Exists, $"snapshot {name} exists")
                        : new VolumeException(VolumeProblem.Removing, $"snapshot {name} is being removed");
                }

                id = known.Id;
                break;
            }

            RefuseTooManySnapshots(info);

            // Ids of other volumes' snapshots lie between; but within a volume a later entry has a larger id.
            // The header need not be read again afterwards: its replacement fails if it has changed meanwhile.
            while (id <= info.Snapshots.Newest)
            {
                id = await Tags.NewSnapshotAsync(info, cancellation);
            }

            var snapshot = new VolumeSnapshot(
                id,
                wanted,
                info.Size,
                _time.GetUtcNow().ToUnixTimeMilliseconds(),
                SnapshotState.Creating
            )
            {
                ParentOverlap = info.Parent?.Overlap ?? 0,
            };
            if (
                await TryReplaceHeaderAsync(
                    info,
                    info with
                    {
                        Snapshots = info.Snapshots.Add(snapshot),
                    },
                    cancellation,
                    unlessCommand: true
                )
            )
            {
                break;
            }
        }

        return await PublishAsync(info, id, cancellation);
    }

    internal static void RefuseTooManySnapshots(VolumeInfo info)
    {
        if (info.Snapshots.All.Count >= VolumeSnapshots.Most)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"volume {info.Name} has {info.Snapshots.All.Count} snapshots; {VolumeSnapshots.Most} are allowed: "
                    + "remove some first"
            );
        }
    }

    /// <summary>Lists a volume's snapshots.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The snapshots, oldest first.</returns>
    /// <exception cref="VolumeException">No such volume.</exception>
    public async ValueTask<IReadOnlyList<VolumeSnapshot>> ListSnapshotsAsync(
        VolumeName name,
        CancellationToken cancellation = default
    ) => (await GetAsync(name with { Snapshot = null }, cancellation)).Snapshots.Visible;

    /// <summary>Removes a snapshot; its space comes back in the background. May be called again after it was
    /// interrupted.</summary>
    /// <param name="name">The volume with the snapshot.</param>
    /// <param name="cancellation">Gives up; the snapshot may then stay in the state of being removed.</param>
    /// <returns>When the cluster has forgotten it.</returns>
    /// <exception cref="VolumeException">No such volume or snapshot, or somebody has the snapshot open.</exception>
    public async ValueTask RemoveSnapshotAsync(VolumeName name, CancellationToken cancellation = default)
    {
        string wanted = NeedSnapshot(name);
        await RemoveSnapshotAsync(await GetAsync(name with { Snapshot = null }, cancellation), wanted, cancellation);
    }

    // It follows the ids of the volume and the snapshot: both names may be given to others while this waits.
    /// <summary>Removes a snapshot of a volume that was found before.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask RemoveSnapshotAsync(VolumeInfo info, string wanted, CancellationToken cancellation)
    {
        VolumeName volume = info.Name;
        VolumeSnapshot snapshot = info.Snapshots.Find(wanted) ?? throw NoSnapshot(volume, wanted);
        Tenant.RefuseOthersSnapshots(info, [snapshot]);
        GatewayWatch? gateways = null;
        for (; ; info = await RereadAsync(info, cancellation))
        {
            if (info.Snapshots.Find(wanted) is not { } same || same.Id != snapshot.Id)
            {
                return; // another command has removed it
            }

            snapshot = same;
            Mirrors.RefuseMirrorsSnapshot(info, wanted);
            info.Targets.RefuseExported(volume with { Snapshot = wanted }, snapshot.Id);
            if (info.State == new VolumeState.RollingBack(wanted) && !info.IsRemoving)
            {
                throw new VolumeException(
                    VolumeProblem.InUse,
                    $"volume {volume} is being rolled back to snapshot {wanted}: if that was interrupted, repeat "
                        + "it first"
                );
            }

            gateways ??= new GatewayWatch(_client, info.PoolId, _time, LockTimes);
            if (!await OpenerCalls.HaveAllDiedAsync(gateways, info, snapshot, cancellation))
            {
                await Task.Delay(OpenerCalls.s_glance, _time, cancellation);
            }
            else if (info.HasClones && await Clones.HasClonesAsync(info, snapshot.Id, cancellation))
            {
                if (await TryKeepAsync(info, snapshot, cancellation))
                {
                    return;
                }
            }
            else if (await TryMarkAsync(info, snapshot, cancellation))
            {
                break;
            }
        }

        await ForgetAsync(info, snapshot.Id, cancellation);
    }

    // Clones need it: only its name is given free. It goes with the last of them.
    private async ValueTask<bool> TryKeepAsync(
        VolumeInfo info,
        VolumeSnapshot snapshot,
        CancellationToken cancellation
    ) =>
        await TryReplaceHeaderAsync(info, info with { Snapshots = info.Snapshots.With(snapshot.Keep()) }, cancellation);

    // Of a snapshot that is marked as being removed.
    internal async ValueTask ForgetAsync(VolumeInfo info, ulong snapshot, CancellationToken cancellation)
    {
        await Authority.RemoveAsync(info.PoolId, snapshot, BarrierScopeOf([info]), cancellation);
        while (
            await ReadHeaderAsync(info.PoolId, info.Name, info.Id, cancellation) is { } header
            && !await TryReplaceHeaderAsync(
                header,
                header with
                {
                    Snapshots = header.Snapshots.Without(snapshot),
                },
                cancellation
            )
        )
        {
            // Somebody else changed it: look again.
        }
    }

    // Writers stop naming a snapshot before the OSDs trim it. Nobody opens it from here on; those who have are dead,
    // and forgotten.
    internal async ValueTask<bool> TryMarkAsync(
        VolumeInfo info,
        VolumeSnapshot snapshot,
        CancellationToken cancellation
    )
    {
        VolumeOpeners stay = info.Openers.Without(opener => opener.Snapshot == snapshot.Id);
        var operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, VolumeSnapshots.Attribute, info.Snapshots.Encode())
            .AddAttribute(OperationCode.CompareAttribute, VolumeOpeners.Attribute, info.Openers.Packed)
            .AddAttribute(OperationCode.CompareAttribute, VolumeState.Attribute, info.State.Encode())
            .AddAttribute(
                OperationCode.SetAttribute,
                VolumeSnapshots.Attribute,
                info.Snapshots.With(snapshot with { State = SnapshotState.Removing }).Encode()
            )
            .AddAttribute(OperationCode.SetAttribute, VolumeOpeners.Attribute, stay.Packed);
        if (info.HasClones)
        {
            operation.Add(OperationCode.AssertNoOmap, key: Encoding.UTF8.GetBytes(VolumeClone.KeysOf(snapshot.Id)));
        }
        else
        {
            // A first clone may have been made since the header was read; that has changed this attribute.
            operation.AddAttribute(OperationCode.CompareAttribute, VolumeInfo.HeaderAttribute, info.EncodeHeader());
        }

        ResultCode result = await TryRunAsync(
            info.PoolId,
            info.HeaderObject,
            operation,
            cancellation,
            evenIfFull: true
        );
        ThrowUnless(
            result is ResultCode.Ok or ResultCode.GuardFailed or ResultCode.NotFound,
            result,
            $"change the header of volume {info.Name}"
        );
        return result == ResultCode.Ok;
    }

    /// <summary>Makes a volume what it was at a snapshot, its size included. Takes the exclusive lock for it. Newer
    /// snapshots stay as they are. May be called again after it was interrupted.</summary>
    /// <param name="name">The volume with the snapshot.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null.</param>
    /// <param name="cancellation">Stops; the volume is then partly rolled back.</param>
    /// <returns>The volume.</returns>
    /// <exception cref="VolumeException">No such volume or snapshot, or somebody has the volume open.</exception>
    public ValueTask<VolumeInfo> RollBackAsync(
        VolumeName name,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    ) => Rollbacks.RollBackAsync(name, isOfGroup: false, progress, cancellation);

    /// <summary>Refuses the rollback of a volume that is being removed or made, or lacks the snapshot.</summary>
    [Experimental(NoPromise.Id)]
    public static void RefuseRollback(VolumeInfo info, string wanted)
    {
        if (info.IsRemoving)
        {
            throw new VolumeException(VolumeProblem.Removing, $"volume {info.Name} is being removed");
        }

        RefuseUnfinished(info);
        RefuseSizeBelowKeys(AtSnapshot(info, wanted));
    }

    // Before the first change. A volume that was shrunk grows by a rollback, and needs room in its namespace for that.
    internal async ValueTask ReserveForRollbackAsync(VolumeInfo info, string wanted, CancellationToken cancellation)
    {
        RefuseRollback(info, wanted);
        long size = AtSnapshot(info, wanted).Size;
        if (size > info.Size)
        {
            await Namespaces.GrowInNamespaceAsync(info with { Size = size }, cancellation);
        }
    }

    /// <summary>Reads the header again because an OSD refused what an open volume knows of its snapshots.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="refused">The barrier that it named.</param>
    internal async ValueTask LearnSnapshotsAsync(Volume volume, ulong refused)
    {
        // The refusal came from a newer map than ours, perhaps.
        ClusterMap map = await _client.WaitForMapAsync(Epoch.None);
        while (map.FindPool(volume.Info.PoolId) is { } pool && pool.SnapshotBarrier <= refused)
        {
            map = await _client.WaitForMapAsync(map.Epoch.Next);
        }

        await RefreshAsync(volume);
    }

    /// <summary>A volume as one of its snapshots shows it; throws <see cref="VolumeException"/> unless that one is
    /// ready.</summary>
    [Experimental(NoPromise.Id)]
    public static VolumeInfo AtSnapshot(VolumeInfo info, string wanted)
    {
        VolumeSnapshot snapshot = info.Snapshots.Find(wanted)
            ?? throw NoSnapshot(info.Name with { Snapshot = null }, wanted);
        return snapshot.State switch
        {
            SnapshotState.Ready => At(info, snapshot),
            SnapshotState.Creating => throw new VolumeException(
                VolumeProblem.NotFound,
                $"snapshot {info.Name with { Snapshot = wanted }} was not finished: create it again, or remove it"
            ),
            _ => throw new VolumeException(
                VolumeProblem.Removing,
                $"snapshot {info.Name with { Snapshot = wanted }} is being removed"
            ),
        };
    }

    internal static VolumeInfo At(VolumeInfo info, VolumeSnapshot snapshot) =>
        info with
        {
            Snapshot = snapshot,
            Size = snapshot.Size,
            Parent = ParentAt(info, snapshot),
        };

    /// <summary>What the parent showed at a snapshot.</summary>
    internal static VolumeParent? ParentAt(VolumeInfo info, VolumeSnapshot snapshot) =>
        info.Parent is { } parent ? parent with { Overlap = snapshot.ParentOverlap } : null;

    private static VolumeException NoSnapshot(VolumeName volume, string wanted) =>
        new(VolumeProblem.NotFound, $"no snapshot {wanted} of volume {volume}");

    /// <summary>The snapshot's part of a name; throws <see cref="VolumeException"/> if it has none.</summary>
    [Experimental(NoPromise.Id)]
    public static string NeedSnapshot(VolumeName name) =>
        name.Snapshot
        ?? throw new VolumeException(VolumeProblem.Invalid, $"{name} names no snapshot: write VOLUME@SNAPSHOT");

    // From here on OSDs refuse writers who do not know the snapshot; those that were accepted before are in it.
    // It follows the volume's id: a renaming or the trash may take the name away while the snapshot is half taken.
    private async ValueTask<VolumeInfo> PublishAsync(VolumeInfo info, ulong id, CancellationToken cancellation)
    {
        info = await RereadAsync(info, cancellation);
        RefuseUnlessWhole(info);
        await this.ReachGroupsAsync(info, await MoveBarrierAsync([info], cancellation), cancellation);
        info = await RereadAsync(info, cancellation);
        while (info.Snapshots.All.FirstOrDefault(one => one.Id == id) is { State: SnapshotState.Creating } mine)
        {
            VolumeInfo ready = info with { Snapshots = info.Snapshots.With(mine with { State = SnapshotState.Ready }) };
            info = await TryReplaceHeaderAsync(info, ready, cancellation)
                ? ready
                : await RereadAsync(info, cancellation);
        }

        VolumeSnapshot taken = info.Snapshots.All.FirstOrDefault(snapshot => snapshot.Id == id)
            ?? throw new VolumeException(
                VolumeProblem.Conflict,
                $"the snapshot of volume {info.Name} was removed while it was being taken"
            );
        return AtSnapshot(info, taken.Name);
    }

    /// <summary>Moves the snapshot barrier for some volumes of one pool. An OSD that has the new map refuses those who
    /// have not read these volumes' headers since.</summary>
    /// <returns>A map that has the barrier.</returns>
    internal async ValueTask<ClusterMap> MoveBarrierAsync(
        IReadOnlyList<VolumeInfo> volumes,
        CancellationToken cancellation
    )
    {
        Epoch epoch = await Authority.PublishAsync(volumes[0].PoolId, BarrierScopeOf(volumes), cancellation);
        return await _client.WaitForMapAsync(epoch, cancellation);
    }

    // None stands for the whole pool. Older monitors refuse a request that names volumes.
    private ulong[] BarrierScopeOf(IReadOnlyList<VolumeInfo> volumes)
    {
        var ids = new ulong[volumes.Count];
        for (int i = 0; i < ids.Length; i++)
        {
            if (
                _client.Map is not { Level: >= FormatLevel.VolumeBarriers }
                || !VolumeObjects.TryParseId(volumes[i].Id, out ids[i])
            )
            {
                return [];
            }
        }

        return ids;
    }

    /// <summary>Finds a volume, and refuses as <see cref="RefuseUnlessWhole"/> does.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask<VolumeInfo> GetWholeAsync(VolumeName volume, CancellationToken cancellation)
    {
        VolumeInfo info = await GetAsync(volume, cancellation);
        RefuseUnlessWhole(info);
        return info;
    }

    // What operations say of the snapshots, once the client's map knows their ids.
    internal async ValueTask<SnapshotContext> MakeContextAsync(
        VolumeInfo info,
        ulong barrier,
        CancellationToken cancellation
    )
    {
        ClusterMap map = await _client.WaitForMapAsync(Epoch.None, cancellation);
        while (map.FindPool(info.PoolId) is { } pool && pool.SnapshotSequence < info.Snapshots.Newest)
        {
            map = await _client.WaitForMapAsync(map.Epoch.Next, cancellation);
        }

        return new SnapshotContext(barrier, info.Snapshots.Named());
    }
}
