using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Csi.Controllers;

/// <summary>Tells a volume that is gone from one that the driver merely cannot find. Deleting and detaching succeed for
/// the first, and Kubernetes then forgets the volume.</summary>
internal static class MissingVolume
{
    // A damaged header could lead in a circle.
    private const int MostMoves = 64;

    /// <summary>Follows the moves of a volume that was not found.</summary>
    /// <returns>The places that it has left.</returns>
    /// <exception cref="RpcException">It may still exist.</exception>
    public static async Task<List<VolumePlace>> ConfirmAsync(ControllerCall call, VolumeId id) =>
        (await FollowAsync(call, id)).Left;

    /// <summary>Keeps a volume that was not found from counting as deleted while it may come back with its pool.
    /// </summary>
    /// <exception cref="RpcException">Its last known place is in a pool in the trash.</exception>
    public static async Task RefuseTrashedPoolAsync(ControllerCall call, VolumeId id)
    {
        if (
            call.Store.Client.Map!.TrashedPools.ToArray() is [_, ..] trashed
            && (await FollowAsync(call, id)).Last is { } last
            && Array.Find(trashed, pool => pool.Id == last.PoolId) is { } home
            && await call.Store.Lookup.FindAsync(id.Uuid, call.Cancellation) is null
        )
        {
            throw CsiErrors.Precondition(
                $"volume {id} may come back with pool {home.Name}, which is in the trash: repeat this call when the "
                    + "pool has been restored or purged ('storage pool trash ls' says when it expires)"
            );
        }
    }

    private static async Task<(List<VolumePlace> Left, VolumePlace? Last)> FollowAsync(ControllerCall call, VolumeId id)
    {
        List<VolumePlace> left = [];
        VolumePlace? last = null;
        VolumePlace? place = VolumeUuid.OriginOf(id.Uuid);
        while (place is not null && left.Count < MostMoves)
        {
            VolumeInfo? header = await ReadAsync(call, id, place);

            // A search by name can miss a volume that is being renamed.
            if (
                header is { MovedTo: null, IsRemoving: false }
                && header.Uuid == id.Uuid
                && await call.Store.Lookup.FindAsync(id.Uuid, call.Cancellation) is not { IsInTrash: true }
            )
            {
                throw CsiErrors.Of(StatusCode.Aborted, $"volume {id} is being renamed or moved; repeat this call");
            }

            VolumePlace? next = header is null
                ? await new DriverVolumes(call.Store).FindTraceAsync(place, call.Cancellation)
                : header.MovedTo;
            left.AddRange(next is null ? [] : [place]);
            (last, place) = (place, next);
        }

        return (left, last);
    }

    private static async Task<VolumeInfo?> ReadAsync(ControllerCall call, VolumeId id, VolumePlace place)
    {
        try
        {
            return await call.Store.Moved.ReadAsync(place, call.Cancellation);
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted)
        {
            throw CsiErrors.Of(
                StatusCode.PermissionDenied,
                $"volume {id} was moved to pool {call.Store.Client.Map?.FindPool(place.PoolId)?.Name}, where the "
                    + "driver's identity does not reach it: allow that pool with 'storage auth caps'"
            );
        }
    }
}
