using Storage.S3.Backend;

namespace Storage.S3.Protocol;

/// <summary>
/// When a request began. It shows the freeze that <see cref="FreezeGuard"/> cannot see: that of a whole machine, whose
/// clocks stand still too. The cluster's time then jumps as soon as a monitor is heard again.
/// </summary>
/// <param name="Timestamp">By this machine's monotonic clock.</param>
/// <param name="At">By the cluster's time, as this machine knew it.</param>
internal readonly record struct RequestStart(long Timestamp, DateTimeOffset At)
{
    private static readonly TimeSpan s_slack = FreezeGuard.Freeze / 2;

    /// <summary>Whether a version was made so long after it that the request's client may have given it up.</summary>
    internal bool IsOvertakenBy(ObjectEntry version) => IsLater(version, At);

    /// <summary>Refuses to replace such a version if the machine was paused in the request.</summary>
    /// <exception cref="S3Exception">It was.</exception>
    internal async ValueTask ExpectNoPauseAsync(ObjectEntry version, Pool pool, CancellationToken cancellation)
    {
        if (IsLater(version, pool.Time.GetUtcNow()))
        {
            await pool.Client.ConfirmMapAsync(cancellation); // the monitor tells the time first
        }

        if (pool.Time.GetUtcNow() - At - pool.Time.GetElapsedTime(Timestamp) >= s_slack)
        {
            throw FreezeGuard.Refusal();
        }
    }

    private static bool IsLater(ObjectEntry version, DateTimeOffset time) =>
        version.ModifiedUnixMilliseconds > (time + s_slack).ToUnixTimeMilliseconds();
}
