using Storage.Reactor;

namespace Storage.Nvme;

/// <summary>
/// Ends a controller when its host may give it up, so that no waiting write begins after the host has repeated it on
/// another path. A host gives up when a Keep Alive has had no answer for the timeout, so the time counts from the last
/// Keep Alive. Traffic-based keep-alive is not offered, because it lets a controller live for up to twice the timeout.
/// Until the first Keep Alive any command counts, since some hosts send none while they connect their queues.
/// </summary>
/// <param name="loop">The clock.</param>
/// <param name="onExpired">Ends the controller.</param>
internal sealed class KeepAliveTimer(ReactorLoop loop, Action onExpired)
{
    private ILoopTimer? _timer;
    private TimeSpan _timeout;
    private TimeSpan _heardAt;
    private bool _hasHadKeepAlive;

    /// <summary>Starts the timer anew; a timeout of zero stops it.</summary>
    public void Start(TimeSpan timeout)
    {
        (_timeout, _heardAt) = (timeout, loop.Now);
        _timer?.Cancel();
        if (timeout > TimeSpan.Zero)
        {
            Check();
        }
    }

    /// <summary>A command has arrived on one of the controller's queues.</summary>
    public void NoteCommand(bool isKeepAlive = false)
    {
        if (isKeepAlive || !_hasHadKeepAlive)
        {
            (_heardAt, _hasHadKeepAlive) = (loop.Now, isKeepAlive);
        }
    }

    private void Check()
    {
        TimeSpan left = _heardAt + _timeout - loop.Now;
        if (left > TimeSpan.Zero)
        {
            _timer = loop.Schedule(left, static timer => ((KeepAliveTimer)timer!).Check(), this);
        }
        else
        {
            onExpired();
        }
    }
}
