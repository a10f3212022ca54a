using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Security.Tls;

/// <summary>Makes <see cref="TlsStream"/>s.</summary>
/// <param name="Loop">The loop that they live on.</param>
/// <param name="Context">What this end shows, and whom it believes.</param>
/// <param name="Options">Buffers and watermark, and the time that a handshake may take; as of the streams
/// below.</param>
public sealed record TlsLayer(ReactorLoop Loop, TlsContext Context, StreamOptions Options) : IStreamLayer
{
    /// <summary>Whom this end dials: the next connection there resumes the session. Null for no resumption.</summary>
    public string? Peer { get; init; }

    /// <summary>Bytes are signed and not encrypted, if the other end says so too.</summary>
    public bool MaySign { get; init; }

    /// <summary>The key that both ends must have, with a context from <see cref="TlsContext.ForSharedKeys"/>.</summary>
    public PreSharedKey? SharedKey { get; init; }

    /// <summary>For a peer that cannot take a KeyUpdate message: the connection keeps its keys, and ends once it has
    /// sent this many bytes. Null to change keys as RFC 8446 advises.</summary>
    public long? BytesWithoutKeyUpdate { get; init; }

    /// <inheritdoc/>
    public IByteStream Connect(Func<IStreamHandler, IByteStream> connect, IStreamHandler handler) =>
        new TlsStream(this, handler, connect);

    /// <inheritdoc/>
    public IStreamHandler Accept(IStreamHandler handler) => new TlsStream(this, handler, null);
}
