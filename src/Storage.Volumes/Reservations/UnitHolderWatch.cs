using Storage.Block;

namespace Storage.Volumes;

/// <summary>Finds out whether the gateway that has made a RESERVE(6) still serves the volume.</summary>
/// <param name="own">The gateway that asks.</param>
/// <param name="pool">The volume's pool.</param>
public sealed class UnitHolderWatch(VolumeGateway own, long pool)
{
    private readonly GatewayWatch _lives = new(own.Client, pool, own.Time, own.Store.LockTimes);

    /// <summary>Whether the gateway was fenced, has left the volume, has ended, or has been silent for
    /// <see cref="VolumeLockTimes.PathSilence"/>. To be asked again and again.</summary>
    /// <param name="holder">The reservation.</param>
    /// <param name="volume">The header in which the reservation was found.</param>
    public async ValueTask<bool> IsGoneAsync(UnitReservation holder, VolumeInfo volume) =>
        own.Client.Map?.Blocklist.ContainsKey(holder.LockOwner) == true
        || volume.Openers.All.FirstOrDefault(opener => opener.LockOwner == holder.LockOwner) is not { } other
        || await own.Peers.SilenceOfAsync(pool, other) >= own.Store.LockTimes.PathSilence
        || (own.Store.CallGateway is { } call && await _lives.HasEndedAsync(other.Gateway, volume.Name, call, default));
}
