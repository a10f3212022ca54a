using Storage.Cluster;

namespace Storage.Messaging.Tcp;

/// <summary>
/// Bounds the connections that a transport has accepted. Those that have not said who they are, and those of each kind
/// of peer, are counted apart, so that neither strangers nor clients can keep the cluster's daemons out.
/// </summary>
internal sealed class AcceptedConnections(TcpTransport transport)
{
    private static readonly TimeSpan s_betweenWarnings = TimeSpan.FromMinutes(1);

    private readonly LinkedList<TcpConnection> _strangers = []; // the oldest first
    private readonly Dictionary<TcpConnection, LinkedListNode<TcpConnection>> _places = [];
    private readonly Dictionary<EntityKind, HashSet<TcpConnection>> _admitted = [];
    private TimeSpan _quietUntil = TimeSpan.MinValue;

    /// <summary>Counts a new connection. If too many have not said who they are, the oldest of them ends.</summary>
    public void Add(TcpConnection connection)
    {
        if (_places.ContainsKey(connection))
        {
            return; // It has gone on under TLS.
        }

        _places[connection] = _strangers.AddLast(connection);
        if (_strangers.Count > transport.Options.MostStrangers)
        {
            TcpConnection oldest = _strangers.First!.Value;
            Warn($"{transport.Options.MostStrangers} connections have not said who they are: the oldest ones end");
            Remove(oldest);
            oldest.Close();
        }
    }

    /// <summary>Counts a connection as one of its peer's kind.</summary>
    /// <returns>False if there are too many of that kind; the caller then ends it.</returns>
    public bool TryAdmit(TcpConnection connection)
    {
        Remove(connection);
        EntityKind kind = connection.Peer.Kind;
        if (!_admitted.TryGetValue(kind, out HashSet<TcpConnection>? same))
        {
            _admitted[kind] = same = [];
        }

        if (same.Count >= transport.Options.MostOfOneKind)
        {
            Warn($"refusing {connection.Peer} at {connection.RemoteAddress}: {same.Count} of its kind are connected");
            return false;
        }

        same.Add(connection);
        return true;
    }

    /// <summary>Stops counting a connection.</summary>
    public void Remove(TcpConnection connection)
    {
        if (_places.Remove(connection, out LinkedListNode<TcpConnection>? place))
        {
            _strangers.Remove(place);
        }

        _admitted.GetValueOrDefault(connection.Peer.Kind)?.Remove(connection);
    }

    private void Warn(string message)
    {
        if (transport.Loop.Now >= _quietUntil)
        {
            _quietUntil = transport.Loop.Now + s_betweenWarnings;
            transport.Warn(message);
        }
    }
}
