using Storage.Messaging;

namespace Storage.Monitor.Quorum;

/// <summary>Is told what happens on the connection of a <see cref="MonitorPeer"/>.</summary>
internal interface IPeerListener
{
    /// <summary>Whether the monitor that has answered may take part.</summary>
    bool Admits(IConnection connection);

    /// <summary>The connection has opened.</summary>
    void OnPeerOpened(MonitorPeer peer);

    /// <summary>The connection was open and has closed.</summary>
    void OnPeerClosed(MonitorPeer peer);

    /// <summary>Nothing listens at the peer's address, which proves that its process is dead.</summary>
    void OnPeerRefused(MonitorPeer peer);

    /// <summary>The peer has sent a message.</summary>
    void OnPeerReply(MonitorPeer peer, MessageType type, ReadOnlySpan<byte> body);
}
