using System.Net;

namespace Storage.Reactor.Sockets;

/// <summary>
/// A connection to those who read and write its bytes, whatever carries them: a socket or shared memory
/// (<see cref="StreamSocket"/>), or an <see cref="IStreamLayer"/> on one of these. Its <see cref="IStreamHandler"/>
/// gets what arrives. All members are called on the loop.
/// </summary>
public interface IByteStream
{
    /// <summary>The peer's address; null before the connection stands and where it has none.</summary>
    EndPoint? RemoteEndPoint { get; }

    /// <summary>Bytes queued or being sent.</summary>
    long QueuedBytes { get; }

    /// <summary>True from <see cref="StreamOptions.HighWatermark"/> queued bytes on until
    /// <see cref="IStreamHandler.OnWritable"/>. Sends are still taken; the caller stops producing.</summary>
    bool IsCongested { get; }

    /// <summary>Bytes received since the start; grows while the peer lives and sends.</summary>
    long BytesReceived { get; }

    /// <summary>Bytes sent since the start; grows while the peer takes them.</summary>
    long BytesSent { get; }

    /// <summary>Gives room for a small piece, to be filled in and then sent by <see cref="Commit"/>.</summary>
    /// <param name="length">Bytes, at most <see cref="StreamOptions.StagingBufferSize"/>.</param>
    /// <returns>The room; its bytes are whatever they were.</returns>
    Span<byte> Reserve(int length);

    /// <summary>Queues what was written into the room of <see cref="Reserve"/>.</summary>
    /// <param name="length">Bytes, at most what was reserved.</param>
    void Commit(int length);

    /// <summary>Queues a copy of some bytes.</summary>
    /// <param name="bytes">The bytes; any length, meant for short ones.</param>
    void Send(ReadOnlySpan<byte> bytes);

    /// <summary>Queues a range of a buffer. The stream takes a reference of its own until the bytes are sent; they must
    /// not change until then. On a closed stream it does nothing.</summary>
    /// <param name="segment">The range.</param>
    void Send(BufferSegment segment);

    /// <summary>Sends the next bytes of the stream, those behind what the handler has consumed, to a buffer of the
    /// caller's. The stream holds a reference to the buffer until <see cref="IStreamHandler.OnPayload"/> or the
    /// end.</summary>
    /// <param name="payload">Where they go; not empty. The previous payload must be complete.</param>
    void ReceiveInto(BufferSegment payload);

    /// <summary>As <see cref="ReceiveInto"/>, for a payload that will not change and whose checksum will be needed: a
    /// stream that copies it may keep those of its blocks (<see cref="BufferSegment.FillAndSum"/>).</summary>
    /// <param name="payload">Where it goes; not empty, in a buffer just rented.</param>
    void ReceiveAndSum(BufferSegment payload) => ReceiveInto(payload);

    /// <summary>Stops deliveries until <see cref="ResumeReceiving"/>; the peer is slowed down once the buffers between
    /// are full.</summary>
    void PauseReceiving();

    /// <summary>Goes on after <see cref="PauseReceiving"/>; what has arrived is delivered in the loop's next
    /// pass.</summary>
    void ResumeReceiving();

    /// <summary>Closes the connection once everything queued has been handed over.</summary>
    void CloseWhenFlushed();

    /// <summary>Ends the connection at once: what is queued is dropped. <see cref="IStreamHandler.OnClosed"/>
    /// follows.</summary>
    void Close();
}

/// <summary>Puts streams on others that change the bytes on their way, as encryption does. To the one below such a
/// stream is the handler.</summary>
public interface IStreamLayer
{
    /// <summary>Connects.</summary>
    /// <param name="connect">Makes the stream below for its handler, and starts to connect it.</param>
    /// <param name="handler">Whom the new stream is for.</param>
    /// <returns>The new stream; may be closed, and data may be queued, before it is connected.</returns>
    IByteStream Connect(Func<IStreamHandler, IByteStream> connect, IStreamHandler handler);

    /// <summary>Takes a connection that a peer made.</summary>
    /// <param name="handler">Whom the new stream is for; hears of it by
    /// <see cref="IStreamHandler.OnConnected"/>.</param>
    /// <returns>The handler of the stream below.</returns>
    IStreamHandler Accept(IStreamHandler handler);
}
