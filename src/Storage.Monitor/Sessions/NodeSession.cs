using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Monitor.Sessions;

/// <summary>A connection that somebody dialled: an OSD, a client, or another monitor.</summary>
internal sealed class NodeSession(ISessionListener listener, PeerIdentity peer, Principal principal)
    : IConnectionHandler
{
    public IConnection? Connection { get; private set; }

    public PeerIdentity Peer { get; } = peer;

    public Principal Principal => principal;

    /// <summary>When it began, by the loop's time.</summary>
    public TimeSpan OpenedAt { get; set; }

    /// <summary>Snapshots that another monitor sends.</summary>
    public SnapshotParts.Receiver Parts { get; } = new();

    /// <summary>Its calls of the admin API that wait for an answer.</summary>
    public int OpenCalls { get; set; }

    /// <summary>Whether its clock was last reported to the leader as far off.</summary>
    public bool HasWrongClock { get; set; }

    /// <summary>Wants map changes.</summary>
    public bool IsSubscribed { get; set; }

    /// <summary>The newest epoch sent to it.</summary>
    public Epoch Sent { get; set; }

    /// <summary>The subscriber's map, until this monitor has found it in its own history.</summary>
    public MapStamp? UnknownMap { get; set; }

    /// <summary>Whether <see cref="UnknownMap"/> is of another history, and not merely newer.</summary>
    public bool IsForked { get; set; }

    public void OnOpened(IConnection connection)
    {
        Connection = connection;
        listener.OnSessionOpened(this);
    }

    public void OnMessage(IConnection connection, in Message message)
    {
        Connection = connection;
        listener.OnSessionMessage(this, message.Type, message.Body);
    }

    public void OnDrained(IConnection connection) => listener.OnSessionDrained(this);

    public void OnClosed(IConnection connection, CloseReason reason) => listener.OnSessionClosed(this, reason);
}
