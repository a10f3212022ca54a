namespace Storage.Reactor.Sockets;

/// <summary>A stream that can go on on another loop of its process. It keeps its handler, and all bytes that have
/// arrived.</summary>
public interface IMovableStream
{
    /// <summary>Pauses receiving and leaves the loop. Nothing may be queued. The handler hears nothing, and must not
    /// call the stream, until <see cref="JoinLoop"/>.</summary>
    /// <param name="left">Called in a later pass of this loop, which touches the stream no more from then on.</param>
    /// <returns>False if the connection is ending. It stays on this loop then.</returns>
    bool TryLeaveLoop(Action left);

    /// <summary>Goes on after it has left a loop. Receiving stays paused until
    /// <see cref="IByteStream.ResumeReceiving"/>.</summary>
    /// <param name="loop">The loop on which this is called.</param>
    void JoinLoop(ReactorLoop loop);
}
