namespace Storage.Gateway;

/// <summary>Judges one client's pace in the middle of a request, once in each period.</summary>
/// <param name="period">The time between two calls of <see cref="IsOverdue"/>.</param>
public sealed class StallWatch(TimeSpan period)
{
    /// <summary>Bytes a second that a client must move while it holds memory that others wait for.</summary>
    public const long LeastRate = 32 << 10;

    /// <summary>Periods for which a client may stand still while nobody waits for its memory.</summary>
    public const int MostIdlePeriods = 10;

    private long _movedBefore;
    private bool _wasInRequest;
    private int _idlePeriods;

    /// <summary>Whether the client is to be disconnected.</summary>
    /// <param name="moved">Bytes that the connection has sent and received in all.</param>
    /// <param name="isInRequest">The client has a payload to send, or answers to take.</param>
    /// <param name="holdsUpOthers">It holds shared memory, and others wait for some.</param>
    public bool IsOverdue(long moved, bool isInRequest, bool holdsUpOthers)
    {
        long progress = moved - _movedBefore;
        bool wholePeriod = _wasInRequest && isInRequest;
        (_movedBefore, _wasInRequest) = (moved, isInRequest);
        _idlePeriods = wholePeriod && progress == 0 ? _idlePeriods + 1 : 0;
        return _idlePeriods >= MostIdlePeriods
            || (wholePeriod && holdsUpOthers && progress < LeastRate * period.TotalSeconds);
    }
}
