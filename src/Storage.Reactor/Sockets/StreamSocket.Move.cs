using Storage.Invariants;

namespace Storage.Reactor.Sockets;

// Moving to another loop. The receive that is under way is cancelled; what it has brought stays in the buffers. If the
// peer has closed the connection meanwhile, the next receive on the new loop says so again.
public sealed partial class StreamSocket : IMovableStream
{
    private Action? _left;

    /// <inheritdoc/>
    public bool TryLeaveLoop(Action left)
    {
        _loop.AssertCurrent();
        if (_state != State.Open || _closeWhenFlushed)
        {
            return false;
        }

        Invariant.Holds(QueuedBytes == 0 && !_sharing);
        (_state, _paused, _left) = (State.Moving, true, left);
        if (IsInFlight)
        {
            _loop.CancelAll(_fd);
        }
        else
        {
            Leave();
        }

        return true;
    }

    /// <inheritdoc/>
    public void JoinLoop(ReactorLoop loop)
    {
        loop.AssertCurrent();
        Invariant.Holds(_state == State.Moving && !IsInFlight);
        (_loop, _state, _left) = (loop, State.Open, null);
    }

    private void OnReceivedWhileMoving(int result)
    {
        if (result > 0)
        {
            CountReceived(result);
        }

        Leave();
    }

    // Behind all that the socket and the layers on it have posted or deferred on this loop.
    private void Leave() => _loop.Post(static left => ((Action)left!)(), _left);
}
