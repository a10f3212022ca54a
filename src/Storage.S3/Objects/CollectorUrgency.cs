namespace Storage.S3.Objects;

/// <summary>Decides when the <see cref="GarbageCollector"/> hurries: after a request has found no room, and before one
/// does.</summary>
internal sealed class CollectorUrgency(S3Options options, TimeProvider time)
{
    private static readonly TimeSpan s_lasts = TimeSpan.FromMinutes(5);

    private readonly RoomForecast _forecast = new();
    private long _refusedUntil = long.MinValue;
    private long _shortUntil = long.MinValue;
    private long _pollsUntil = long.MinValue;
    private long _polledAt = time.GetTimestamp();

    /// <summary>A request has found no room in the last minutes.</summary>
    internal bool WasRefused => time.GetTimestamp() < Volatile.Read(ref _refusedUntil);

    /// <summary>Room has run out, or is about to.</summary>
    internal bool IsUrgent => WasRefused || time.GetTimestamp() < _shortUntil;

    /// <summary>Called on any thread.</summary>
    internal void OnRefused() => Volatile.Write(ref _refusedUntil, After(s_lasts));

    /// <summary>Asks how full the pools are, as long as garbage of this gateway may wait.</summary>
    /// <param name="hasChanged">Whether the gateway has changed an index since the last call.</param>
    /// <param name="cancellation">Gives up.</param>
    internal async ValueTask PollAsync(bool hasChanged, CancellationToken cancellation)
    {
        _pollsUntil = hasChanged ? After(options.GarbageDelay + options.GarbageInterval) : _pollsUntil;
        if (options.ReadPoolFills is { } read && time.GetTimestamp() < _pollsUntil)
        {
            bool isShort = _forecast.IsShort(await read(cancellation), time.GetElapsedTime(_polledAt));
            _polledAt = time.GetTimestamp();
            _shortUntil = isShort ? After(s_lasts) : _shortUntil;
        }
    }

    private long After(TimeSpan span) => time.GetTimestamp() + (long)(span.TotalSeconds * time.TimestampFrequency);
}
