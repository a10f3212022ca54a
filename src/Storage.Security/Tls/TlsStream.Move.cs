using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Security.Tls;

// Moving to another loop, after the handshake. OpenSSL's connection belongs to no thread.
public sealed partial class TlsStream : IMovableStream
{
    /// <inheritdoc/>
    public bool TryLeaveLoop(Action left)
    {
        PauseReceiving();
        return !_isEnding && _records is not null && ((IMovableStream)_carrier.Stream).TryLeaveLoop(left);
    }

    /// <inheritdoc/>
    public void JoinLoop(ReactorLoop loop)
    {
        _layer = _layer with { Loop = loop };
        ((IMovableStream)_carrier.Stream).JoinLoop(loop);
    }
}
