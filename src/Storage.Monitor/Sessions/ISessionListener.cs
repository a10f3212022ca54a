using Storage.Messaging;

namespace Storage.Monitor.Sessions;

/// <summary>Is told what happens on the connection of a <see cref="NodeSession"/>.</summary>
internal interface ISessionListener
{
    /// <summary>The connection has opened.</summary>
    void OnSessionOpened(NodeSession session);

    /// <summary>The other end has sent a message.</summary>
    void OnSessionMessage(NodeSession session, MessageType type, ReadOnlySpan<byte> body);

    /// <summary>The connection's queue has room again.</summary>
    void OnSessionDrained(NodeSession session);

    /// <summary>The connection has closed.</summary>
    void OnSessionClosed(NodeSession session, CloseReason reason);
}
