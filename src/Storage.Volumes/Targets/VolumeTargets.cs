using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Finds and changes the targets of volumes. It checks no caller's rights, and needs an operator's identity.
/// </summary>
/// <remarks>
/// A target is a mark in the volume's header and a record in its pool's table, with the same random token. It is made
/// in this order: mark, record. It is removed in this order: the record loses its hosts, then mark and record go.
/// So whatever is served is protected by its mark, also after a kill between two steps, and a repeated command finishes
/// the work. A token is never used again, so a record that has lost its mark stays dead.
/// </remarks>
public sealed class VolumeTargets(VolumeStore store)
{
    /// <summary>Whether this store's identity can read and write the records.</summary>
    public bool IsReachable => store.Client is not { Identity: { } own, Map: { } map } || !own.IsTenantIn(map);

    /// <summary>The pools that may have tables; none if the cluster cannot have targets or this identity cannot read
    /// them.</summary>
    public async ValueTask<IReadOnlyList<PoolInfo>> PoolsAsync(CancellationToken cancellation) =>
        await store.Client.WaitForMapAsync(Epoch.None, cancellation) is { Level: >= FormatLevel.BlockTargets } map
        && IsReachable
            ? [.. map.VisiblePools.Where(pool => !ProtectedPools.IsOfS3(pool))]
            : [];

    /// <summary>The tables of <see cref="PoolsAsync"/>.</summary>
    public async ValueTask<IReadOnlyList<TargetTable>> TablesAsync(CancellationToken cancellation) =>
        [.. (await PoolsAsync(cancellation)).Select(TableOf)];

    /// <summary>The table of one of <see cref="PoolsAsync"/>.</summary>
    public TargetTable TableOf(PoolInfo pool) => new(store, pool.Id);

    /// <summary>Finds a target in any pool; null if there is none.</summary>
    /// <exception cref="SilentPoolException">It may be in a pool that does not answer.</exception>
    public async ValueTask<StoredTarget?> FindAsync(TargetId id, CancellationToken cancellation)
    {
        // Most volumes are where they were created.
        long? origin = VolumeUuid.OriginOf(id.Volume)?.PoolId;
        using var round = new PoolRound(store);
        StoredTarget? found = await round.FirstAsync(
            [.. (await PoolsAsync(cancellation)).OrderBy(pool => pool.Id != origin)],
            pool => round.Store.Targets.FindInAsync(pool, id, cancellation)
        );

        // The volume tells which pool counts. So the hosts of a removed target are cut off whichever other is down.
        return
            found is null
            && round.Unread.Count > 0
            && await store.Lookup.FindAsync(id.Volume, cancellation) is { IsInTrash: false, Info: var volume }
            ? await ReadAsync(volume, id, cancellation)
            : found;
    }

    private async Task<StoredTarget?> FindInAsync(PoolInfo pool, TargetId id, CancellationToken cancellation)
    {
        if (
            await TableOf(pool).ReadAsync(id, cancellation) is not { Hosts.Count: > 0 } record
            || await store.Lookup.FindAsync(new VolumePlace(pool.Id, record.VolumeId), cancellation)
                is not { IsInTrash: false, Info: var volume }
        )
        {
            return null;
        }

        // The lookup follows a move, and the record in the new pool is the one that counts.
        TargetRecord? current =
            volume.PoolId == pool.Id ? record : await new TargetTable(store, volume.PoolId).ReadAsync(id, cancellation);
        return Join(id, current, volume);
    }

    /// <summary>Finds the volume of a record that was listed; null if the record does not count.</summary>
    public async ValueTask<StoredTarget?> ResolveAsync(
        long pool,
        TargetId id,
        TargetRecord record,
        CancellationToken cancellation
    ) =>
        await store.Lookup.FindAsync(new VolumePlace(pool, record.VolumeId), cancellation)
            is { IsInTrash: false, Info: var volume }
        && volume.PoolId == pool
            ? Join(id, record, volume)
            : null;

    /// <summary>Reads the target of a volume, or of the snapshot at which it was read; null if it has none.</summary>
    public ValueTask<StoredTarget?> ReadAsync(VolumeInfo volume, CancellationToken cancellation) =>
        ReadAsync(volume, TargetId.Of(volume), cancellation);

    /// <summary>Reads one of the targets of a volume and its snapshots; null if there is no such target.</summary>
    public async ValueTask<StoredTarget?> ReadAsync(VolumeInfo volume, TargetId id, CancellationToken cancellation) =>
        volume.Targets.Contains(id.Snapshot)
            ? Join(id, await new TargetTable(store, volume.PoolId).ReadAsync(id, cancellation), volume)
            : null;

    /// <summary>Makes, changes or removes a target.</summary>
    /// <param name="volume">The volume, at the snapshot if one is meant.</param>
    /// <param name="change">Gets the record, or null if there is no target, and gives the new one. Null, or a record
    /// without hosts, removes the target. It may throw to refuse, and is called again after a race.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The record before and after; null where there was or is no target.</returns>
    /// <exception cref="VolumeException">The volume cannot be exported, or a command is changing it as a whole.
    /// </exception>
    public async ValueTask<(TargetRecord? Before, TargetRecord? After)> ChangeAsync(
        VolumeInfo volume,
        Func<TargetRecord?, TargetRecord?> change,
        CancellationToken cancellation
    )
    {
        await store.Guards.ExpectLevelAsync(FormatLevel.BlockTargets, cancellation);
        var id = TargetId.Of(volume);
        var table = new TargetTable(store, volume.PoolId);
        volume = volume with { Name = volume.Name with { Snapshot = null } };
        while (true)
        {
            // The record is read first. The other way round, a newer target's record would look like a dead one.
            TargetRecord? stored = await table.ReadAsync(id, cancellation);
            volume = await ReadSettledAsync(volume, cancellation);
            ulong token = volume.Targets.TokenOf(id.Snapshot);
            if (stored is { Hosts.Count: 0 })
            {
                await FinishRemovalAsync(table, volume, id, stored, cancellation);
                continue;
            }

            TargetRecord? before = Join(id, stored, volume)?.Record;
            TargetRecord? after = change(before) is { Hosts.Count: > 0 } wanted ? CheckSize(wanted) : null;
            if (token == 0 && after is null)
            {
                return (null, null);
            }

            if (token == 0)
            {
                await CheckExportableAsync(volume, id, cancellation);
                if (await TryMarkAsync(volume, id.Snapshot, store.NewNumber(), cancellation))
                {
                    await RefuseTrashedAsync(volume, id, cancellation);
                }

                continue;
            }

            TargetRecord next = (after ?? new(default, 512, false, [])) with { VolumeId = volume.Id, Token = token };
            if (!await table.TryReplaceAsync(id, stored, next, cancellation))
            {
                continue;
            }

            if (after is null)
            {
                await FinishRemovalAsync(table, volume, id, next, cancellation);
                return (before, null);
            }

            // A move may have copied the record just before this change, or a removal may have taken the mark.
            if ((await ReadSettledAsync(volume, cancellation)).Targets.TokenOf(id.Snapshot) == token)
            {
                return (before, next);
            }
        }
    }

    /// <summary>Refuses a move whose identity could not take the target along.</summary>
    internal void RefuseUnlessMovable(VolumeInfo volume)
    {
        if (volume.Targets.Any && !IsReachable)
        {
            throw new ObjectOperationException(
                ResultCode.NotPermitted,
                $"volume {volume.Name} is exported, and only administrators and gateways can move its target with it: "
                    + "move it through the API of a gateway"
            );
        }
    }

    /// <summary>Copies the target of a volume that is moving. The caller holds a command's lock, and a volume that
    /// moves has no snapshots.</summary>
    internal async ValueTask CopyAsync(VolumeInfo from, VolumeInfo to, CancellationToken cancellation)
    {
        if (!from.Targets.Any)
        {
            return;
        }

        var id = new TargetId(from.Uuid, 0);
        TargetRecord? record = await new TargetTable(store, from.PoolId).ReadAsync(id, cancellation);
        TargetRecord? copy = record is null ? null : record with { VolumeId = to.Id };
        var table = new TargetTable(store, to.PoolId);
        if (!await table.TryReplaceAsync(id, await table.ReadAsync(id, cancellation), copy, cancellation))
        {
            throw new VolumeException(
                VolumeProblem.Conflict,
                $"the target of volume {from.Name} has changed during the move: repeat 'storage volume move'"
            );
        }
    }

    /// <summary>Removes the record from a place that a volume has left, or has not reached.</summary>
    internal async ValueTask ForgetAsync(VolumeInfo place, CancellationToken cancellation)
    {
        var id = new TargetId(place.Uuid, 0);
        var table = new TargetTable(store, place.PoolId);
        while (
            place.Targets.Any
            && IsReachable
            && await table.ReadAsync(id, cancellation) is { } record
            && record.VolumeId == place.Id
            && store.Client.Map!.FindPool(place.PoolId) is not null
        )
        {
            await table.TryReplaceAsync(id, record, null, cancellation);
        }
    }

    private static StoredTarget? Join(TargetId id, TargetRecord? record, VolumeInfo volume)
    {
        if (
            record is not { Hosts.Count: > 0 }
            || (record.VolumeId, record.Token, id.Volume)
                != (volume.Id, volume.Targets.TokenOf(id.Snapshot), volume.Uuid)
        )
        {
            return null;
        }

        return id.Snapshot == 0 ? new StoredTarget(volume, record)
            : FindSnapshot(volume, id) is { } snapshot
                ? new StoredTarget(
                    SnapshotViews.At(volume, snapshot) with
                    {
                        Name = volume.Name with { Snapshot = snapshot.Name },
                    },
                    record
                )
            : null;
    }

    private static VolumeSnapshot? FindSnapshot(VolumeInfo volume, TargetId id) =>
        volume.Snapshots.Visible.FirstOrDefault(one => one.Id == id.Snapshot && one.State == SnapshotState.Ready);

    private static TargetRecord CheckSize(TargetRecord record) =>
        record.Hosts.Count <= TargetRecord.MostHosts && record.Encode().Length <= RecordObject.LongestRecord
            ? record
            : throw new VolumeException(
                VolumeProblem.Invalid,
                $"a target can have {TargetRecord.MostHosts} hosts, with {RecordObject.LongestRecord >> 10} KiB of "
                    + "names and secrets: remove some ('storage target rm VOLUME --host NAME')"
            );

    private async ValueTask CheckExportableAsync(VolumeInfo volume, TargetId id, CancellationToken cancellation)
    {
        store.Guards.RefuseUnlessWholeOrCopy(volume);
        if (volume.Mirror.IsCopy)
        {
            await store.Guards.ExpectLevelAsync(FormatLevel.PreparedCopies, cancellation);
        }

        if (id.Snapshot != 0)
        {
            VolumeSnapshot snapshot = FindSnapshot(volume, id)
                ?? throw new VolumeException(VolumeProblem.NotFound, $"that snapshot of volume {volume.Name} is gone");
            store.Guards.RefuseMirrorsSnapshot(volume, snapshot.Name);
        }
        else
        {
            VolumeGuards.RefuseShare(volume, "be exported by iSCSI or NVMe");
        }

        // Who may write to a whole pool can give a header the UUID of another's volume, and so its target's name.
        FoundVolume? found = await store.Lookup.FindAsync(id.Volume, cancellation);
        if (found is not { IsInTrash: false } || found.Info.Place != volume.Place)
        {
            throw new VolumeException(
                VolumeProblem.Conflict,
                $"volume {volume.Name} was moved or removed meanwhile, or its UUID belongs to another volume"
            );
        }
    }

    // A header does not show that its volume went to the trash just before the mark. From the mark on, it cannot go.
    private async ValueTask RefuseTrashedAsync(VolumeInfo volume, TargetId id, CancellationToken cancellation)
    {
        if (await store.Lookup.FindAsync(volume.Place, cancellation) is { IsInTrash: true, Info: var trashed })
        {
            await TryMarkAsync(trashed, id.Snapshot, 0, cancellation);
            throw new VolumeException(VolumeProblem.NotFound, $"volume {volume.Name} was removed meanwhile");
        }
    }

    // Reads the header once no command changes the volume as a whole.
    private async ValueTask<VolumeInfo> ReadSettledAsync(VolumeInfo volume, CancellationToken cancellation)
    {
        await store.Openers.WaitForCommandAsync(new VolumeLockSteps(store.Client, volume), volume.Name, cancellation);
        VolumeInfo now = await store.Headers.RereadAsync(volume, cancellation);
        return now.MovedTo is null
            ? now
            : throw new VolumeException(
                VolumeProblem.Conflict,
                $"volume {volume.Name} was moved meanwhile: repeat this command"
            );
    }

    private async ValueTask FinishRemovalAsync(
        TargetTable table,
        VolumeInfo volume,
        TargetId id,
        TargetRecord empty,
        CancellationToken cancellation
    )
    {
        while (
            volume.Targets.TokenOf(id.Snapshot) == empty.Token
            && !await TryMarkAsync(volume, id.Snapshot, 0, cancellation)
        )
        {
            volume = await ReadSettledAsync(volume, cancellation);
        }

        await table.TryReplaceAsync(id, empty, null, cancellation); // If it fails, another command has done it.
    }

    private async ValueTask<bool> TryMarkAsync(
        VolumeInfo volume,
        ulong snapshot,
        ulong token,
        CancellationToken cancellation
    )
    {
        VolumeInfo after = volume with { Targets = volume.Targets.With(snapshot, token) };
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, VolumeHead.MaintenanceAttribute)
            .AddAttribute(OperationCode.CompareAttribute, VolumeState.Attribute, volume.State.Encode())
            .AddAttribute(OperationCode.CompareAttribute, VolumeInfo.HeaderAttribute, volume.EncodeHeader())
            .AddAttribute(OperationCode.CompareAttribute, VolumeSnapshots.Attribute, volume.Snapshots.Encode())
            .AddAttribute(OperationCode.CompareAttribute, TargetMarks.Attribute, volume.Targets.Packed)
            .AddAttribute(OperationCode.SetAttribute, VolumeInfo.HeaderAttribute, after.EncodeHeader());
        VolumeHeaders.Put(operation, TargetMarks.Attribute, after.Targets.Packed);
        ResultCode result = await store.Client.TryRunAsync(
            volume.PoolId,
            volume.HeaderObject,
            operation,
            cancellation,
            evenIfFull: true
        );
        ObjectCalls.ThrowUnless(
            result is ResultCode.Ok or ResultCode.GuardFailed or ResultCode.NotFound,
            result,
            $"change the targets of volume {volume.Name}"
        );
        return result == ResultCode.Ok;
    }
}
