namespace Storage.S3.Objects;

/// <summary>How full one of the gateways' pools is.</summary>
/// <param name="Pool">The pool's id.</param>
/// <param name="StoredBytes">What it holds, garbage included.</param>
/// <param name="AvailableBytes">What it still takes before a disk is full or its quota is reached.</param>
public readonly record struct PoolFill(long Pool, long StoredBytes, long AvailableBytes);

/// <summary>Tells from successive figures of the pools whether one of them is about to run out of room.</summary>
internal sealed class RoomForecast
{
    private const int LeastFreeParts = 16;

    // Several times what a collector in a hurry needs to give room back.
    private static readonly TimeSpan s_lookAhead = TimeSpan.FromMinutes(5);

    private Dictionary<long, long> _available = [];

    /// <summary>Whether a pool is nearly full, or will be full within minutes at its present pace.</summary>
    /// <param name="pools">The newest figures.</param>
    /// <param name="elapsed">The time since the figures before.</param>
    internal bool IsShort(IReadOnlyList<PoolFill> pools, TimeSpan elapsed)
    {
        Dictionary<long, long> before = _available;
        _available = pools.ToDictionary(pool => pool.Pool, pool => pool.AvailableBytes);
        return pools.Any(pool =>
            pool.AvailableBytes < pool.StoredBytes / LeastFreeParts
            || pool.AvailableBytes
                < (before.GetValueOrDefault(pool.Pool) - pool.AvailableBytes) * (s_lookAhead / elapsed)
        );
    }
}
