using Storage.Block;

namespace Storage.Volumes;

/// <summary>Waits until the gateways have cut off hosts that were removed from a target. A gateway lists its clients in
/// the volume's header, and takes a host off that list when its last request has ended.</summary>
public static class HostDeparture
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);

    // Beyond the time after which a silent gateway counts as dead.
    private static readonly TimeSpan s_grace = TimeSpan.FromSeconds(5);

    /// <summary>Waits until every gateway has taken the hosts off its list or counts as dead, and for at most five
    /// seconds longer than <see cref="VolumeLockTimes.Patience"/>. A gateway that was only frozen ends its hosts'
    /// connections when it goes on.</summary>
    /// <param name="store">The volumes.</param>
    /// <param name="volume">The volume, at the snapshot if one was exported.</param>
    /// <param name="hosts">The names of the hosts; none for all hosts.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The gateways that may still serve one of the hosts; none if all are cut off.</returns>
    public static async ValueTask<IReadOnlyList<string>> WaitAsync(
        VolumeStore store,
        VolumeInfo volume,
        IReadOnlyCollection<string> hosts,
        CancellationToken cancellation
    )
    {
        ulong snapshot = volume.Snapshot?.Id ?? 0;
        var gateways = new GatewayWatch(store.Client, volume.PoolId, store.Time, store.LockTimes);
        for (long began = store.Time.GetTimestamp(); ; await Task.Delay(s_pause, store.Time, cancellation))
        {
            VolumeInfo? now = await store.Moved.ReadAsync(volume.Place, cancellation);
            var serving = new List<string>();
            foreach (VolumeOpener opener in now?.Openers.All ?? [])
            {
                if (
                    opener.Snapshot == snapshot
                    && (hosts.Count == 0 ? opener.HasAnyHost : hosts.Any(opener.HasHost))
                    && await gateways.LookAsync(opener.Gateway, opener.Instance, cancellation) != GatewayState.Dead
                )
                {
                    serving.Add(opener.Gateway);
                }
            }

            if (serving.Count == 0 || store.Time.GetElapsedTime(began) >= store.LockTimes.Patience + s_grace)
            {
                return serving;
            }
        }
    }
}
