using Storage.Reactor;

namespace Storage.Gateway;

/// <summary>Notices that a busy time is over. A guest that only writes its logs is not busy. Used on the loop; no timer
/// runs while no requests come.</summary>
/// <param name="time">The loop's clock.</param>
/// <param name="period">How long the clients have to be nearly idle.</param>
/// <param name="onIdle">Called once after each busy time.</param>
public sealed class IdleWatch(TimeProvider time, TimeSpan period, Action onIdle)
{
    private const long NearlyIdleBytes = 8 << 20; // of all requests in one period

    private bool _isWatching;
    private long _bytes;

    /// <summary>A request has come that needs so many bytes of memory.</summary>
    public void Note(long bytes)
    {
        _bytes += bytes;
        if (!_isWatching)
        {
            WatchAsync().Watch();
        }
    }

    private async Task WatchAsync()
    {
        _isWatching = true;
        int busyPeriods = 0;
        while (true)
        {
            await Task.Delay(period, time);
            (long bytes, _bytes) = (_bytes, 0);
            if (bytes <= NearlyIdleBytes)
            {
                break;
            }

            busyPeriods++;
        }

        _isWatching = false;
        if (busyPeriods > 0)
        {
            onIdle();
        }
    }
}
