using Microsoft.Extensions.Logging;
using Storage.Block;
using Storage.Cluster;
using Storage.Mirror;
using Storage.Volumes;

namespace Storage.Csi.Controllers;

/// <summary>Deletes volumes and snapshots, which callers take to be independent. A volume whose snapshots live on is
/// renamed, and goes with the last of them. Each deletion makes its own change first and looks at the other's
/// afterwards, so one of two that race sees both.</summary>
internal sealed class VolumeDeleter(ControllerCall call)
{
    // The monitors look at a mirrored pool every 30 seconds, and the sidecars wait for two minutes.
    private static readonly TimeSpan s_untilMirrorEnds = TimeSpan.FromSeconds(50);
    private static readonly TimeSpan s_poll = TimeSpan.FromSeconds(1);

    public async Task<DeleteVolumeResponse> DeleteAsync(DeleteVolumeRequest request)
    {
        if (VolumeId.TryParse(request.VolumeId) is { } id)
        {
            await DeleteAsync(id);
        }

        return new DeleteVolumeResponse();
    }

    /// <summary>Deletes a volume; succeeds if there is none.</summary>
    /// <exception cref="RpcException">It is attached, or has a target or a mirror of its own, or its pool is in
    /// the trash.</exception>
    public async Task DeleteAsync(VolumeId id)
    {
        VolumeInfo? volume = await call.FindAsync(id);
        if (volume is null)
        {
            await MissingVolume.RefuseTrashedPoolAsync(call, id);
        }
        else if (!StoredNames.IsDeleted(volume))
        {
            RefuseInUse(volume);
            if (volume.IsShare && await new SharePublications(call, volume).ListAsync() is [var node, ..])
            {
                throw CsiErrors.Precondition($"share {volume.Name} is published to {node}: unpublish it first");
            }

            volume = await LeaveMirrorAsync(volume);
            if (volume.Snapshots.Visible.Count == 0 && await TryRemoveAsync(volume))
            {
                return;
            }

            await call.Services.Volumes.RenameAsync(
                new() { Volume = id.Reference, NewName = StoredNames.OfDeleted(id) },
                call.Caller,
                call.Cancellation
            );
        }

        if (await call.FindAsync(id) is { IsRemoving: false } kept && StoredNames.IsDeleted(kept))
        {
            try
            {
                await call.Store.Shares.SetPausedAsync(kept, true, call.Cancellation);
                await LiftPrivilegesAsync(kept);
            }
            catch (Exception e) when (CsiErrors.CodeOf(e) == StatusCode.NotFound)
            {
                // It has gone with its last snapshot meanwhile.
            }
        }

        await CollectAsync(id);
    }

    /// <summary>Removes a snapshot, and its volume if that was kept only for it; succeeds if there is none.</summary>
    public async Task RemoveSnapshotAsync(SnapshotId id)
    {
        await RemoveOnlyAsync(id);
        await CollectAsync(id.Volume);
    }

    private static void RefuseInUse(VolumeInfo volume)
    {
        if (volume.Attachments.Active is [var attachment, ..])
        {
            throw CsiErrors.Precondition($"volume {volume.Name} is attached to {attachment.Name}: detach it first");
        }

        // The rename would not mind a target. That of a caller's snapshot holds up only this snapshot's deletion.
        VolumeName? exported = volume.Targets.Contains(0)
            ? volume.Name
            : volume
                .Snapshots.Visible.Where(one => volume.Targets.Contains(one.Id) && !StoredNames.IsRequested(one.Name))
                .Select(one => volume.Name with { Snapshot = one.Name })
                .FirstOrDefault();
        if (exported is not null)
        {
            throw CsiErrors.Precondition($"{exported} has a target: run 'storage target rm {exported}' first");
        }
    }

    private static Contracts.RemoveShareRequest ForShare(Contracts.RemoveVolumeRequest request)
    {
        var same = new Contracts.RemoveShareRequest
        {
            Volume = request.Volume,
            Now = request.Now,
            WithSnapshots = request.WithSnapshots,
        };
        if (request.HasKeepSeconds)
        {
            same.KeepSeconds = request.KeepSeconds;
        }

        return same;
    }

    // The driver's identity may not change mirrors, so the monitors end the one that the volume has from its pool.
    private async Task<VolumeInfo> LeaveMirrorAsync(VolumeInfo volume)
    {
        string advice = $"run 'storage mirror disable {volume.Name}'";
        if (volume.Mirror.IsSome && !await PoolMirrors.TryAskToLeaveAsync(call.Store, volume, call.Cancellation))
        {
            throw CsiErrors.Precondition($"volume {volume.Name} is mirrored: {advice} first");
        }

        for (long began = call.Store.Time.GetTimestamp(); volume.Mirror.IsSome; )
        {
            if (call.Store.Time.GetElapsedTime(began) > s_untilMirrorEnds)
            {
                throw CsiErrors.Of(
                    StatusCode.Unavailable,
                    $"the mirror of volume {volume.Name} has not ended yet; repeat this call, and if it lasts, {advice}"
                );
            }

            await Task.Delay(s_poll, call.Store.Time, call.Cancellation);
            volume = await call.FindAsync(new VolumeId(volume.Uuid))
                ?? throw CsiErrors.Of(StatusCode.Aborted, $"somebody else removes {volume.Name}; repeat this call");
        }

        return volume;
    }

    // Snapshots may keep a volume for years, and others need what it was promised. The guarantee is lifted even if the
    // header shows none: a call that was cut off may have left it in the pool's list.
    private async Task LiftPrivilegesAsync(VolumeInfo volume)
    {
        var id = new VolumeId(volume.Uuid);
        if ((await call.ListPlacesAsync()).Contains(new Place(volume.Name.Pool, null)))
        {
            await new MutableParameters(new() { MinIops = 0 }, null).ApplyAsync(call, id);
        }
        else if (volume.GuaranteedOperations > 0)
        {
            call.Log.LogWarning(
                "the deleted volume {Volume} keeps its guarantee, which the driver's identity may not lift",
                volume.Name
            );
        }

        if (call.Store.Client.Map!.TierWishes.Of(VolumeWishes.Own(volume.Place)) == TierWish.Fast)
        {
            await new MutableParameters(null, "auto").ApplyAsync(call, id);
        }
    }

    // This follows the header, not the name: the volume's deletion may rename it meanwhile.
    private async Task RemoveOnlyAsync(SnapshotId id)
    {
        if (
            await call.FindAsync(id.Volume) is { IsRemoving: false } volume
            && volume.Snapshots.Find(id.Name) is not null
        )
        {
            await call.Store.Snapshots.RemoveSnapshotAsync(volume, id.Name, call.Cancellation);
        }
    }

    // Removes a volume that was deleted before, unless a snapshot needs it.
    private async Task CollectAsync(VolumeId id)
    {
        if (await call.FindAsync(id) is not { } volume)
        {
            List<VolumePlace> left = await MissingVolume.ConfirmAsync(call, id);
            await RemoveLeftNameAsync(id);
            await new DriverVolumes(call.Store).ForgetAsync(left, call.Cancellation);
            return;
        }

        if (!StoredNames.IsDeleted(volume))
        {
            return;
        }

        if (!volume.IsRemoving)
        {
            if (volume.Snapshots.Visible.Any(snapshot => StoredNames.IsRequested(snapshot.Name)))
            {
                return;
            }

            volume = await LeaveMirrorAsync(volume);

            // Clones that were cut off and never asked for again have left these.
            foreach (VolumeSnapshot helper in volume.Snapshots.Visible.Where(one => StoredNames.IsHelper(one.Name)))
            {
                await RemoveOnlyAsync(new SnapshotId(id, helper.Name));
            }
        }

        if (!await TryRemoveAsync(volume))
        {
            throw CsiErrors.Of(StatusCode.Aborted, $"volume {id} has got a snapshot meanwhile; repeat this call");
        }
    }

    // A removal takes the header first and the name last.
    private async Task RemoveLeftNameAsync(VolumeId id)
    {
        if (
            VolumeUuid.OriginOf(id.Uuid) is { } origin
            && await call.Store.Moved.ReadAsync(origin, call.Cancellation) is null
            && await call.FindAsync(id) is null
        )
        {
            await call.Services.Volumes.RemoveAsync(new() { Volume = id.Reference }, call.Caller, call.Cancellation);
        }
    }

    // What others have made goes to the trash for its usual time: a volume that was provisioned by hand, and one with
    // snapshots of an operator, a schedule or a backup. False if the volume has got a snapshot since it was read.
    private async Task<bool> TryRemoveAsync(VolumeInfo volume)
    {
        VolumeNotes notes = await VolumeNotes.ReadAsync(call, volume);
        var request = new Contracts.RemoveVolumeRequest
        {
            Volume = new VolumeId(volume.Uuid).Reference,
            WithSnapshots = volume.Snapshots.Visible.Any(snapshot => !StoredNames.IsHelper(snapshot.Name)),
        };
        if (notes[VolumeNotes.Unfinished] is null && notes.Number(VolumeNotes.Keep) is { } seconds)
        {
            request.KeepSeconds = seconds;
        }
        else
        {
            request.Now = notes[VolumeNotes.Request] is not null && !request.WithSnapshots;
        }

        try
        {
            await (
                volume.IsShare
                    ? call.Services.Shares.RemoveClaimAsync(ForShare(request), call.Caller, call.Cancellation)
                    : call.Services.Volumes.RemoveClaimAsync(request, call.Caller, call.Cancellation)
            );
            if (volume.Place != VolumeUuid.OriginOf(volume.Uuid))
            {
                await CollectAsync(new VolumeId(volume.Uuid)); // the traces of its moves
            }

            return true;
        }
        catch (ServiceException e) when (e.Code == ErrorCode.HasSnapshots)
        {
            return false;
        }
    }
}
