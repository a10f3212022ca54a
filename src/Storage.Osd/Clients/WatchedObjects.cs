using Storage.Messaging;

namespace Storage.Osd;

/// <summary>The clients that are told of the next write to an object (<see cref="OperationFlags.Watch"/>). A needless
/// message costs a client only a read, so objects are known by their hashes, and watches may end at any time.</summary>
internal sealed class WatchedObjects(OsdState state)
{
    /// <summary>The watches that an OSD keeps. With more of them, clients are back to polling.</summary>
    public const int Most = 16_384;

    private readonly Dictionary<long, List<IConnection>> _watchers = [];
    private int _count;

    /// <summary>Called before the PG gets a read, so each write either shows in that read or ends later.</summary>
    public void Add(ClientOperation read)
    {
        if (_count == Most)
        {
            EndAll();
        }

        if (!_watchers.TryGetValue(KeyOf(read), out List<IConnection>? clients))
        {
            _watchers[KeyOf(read)] = clients = [];
        }

        if (!clients.Contains(read.Connection))
        {
            clients.Add(read.Connection);
            _count++;
        }
    }

    /// <summary>An operation has ended. A write that was dropped without an answer may have taken effect too.</summary>
    public void OnEnded(ClientOperation operation)
    {
        if (operation.IsWrite && _watchers.Remove(KeyOf(operation), out List<IConnection>? clients))
        {
            _count -= clients.Count;
            Tell(clients);
        }
    }

    /// <summary>Ends all watches. By a new map, which a client may lack, writes may go to other OSDs.</summary>
    public void EndAll()
    {
        List<IConnection> clients = [.. _watchers.Values.SelectMany(some => some).Distinct()];
        _watchers.Clear();
        _count = 0;
        Tell(clients);
    }

    /// <summary>A client has gone.</summary>
    public void Forget(IConnection connection)
    {
        foreach ((long key, List<IConnection> clients) in _watchers)
        {
            _count -= clients.Remove(connection) ? 1 : 0;
            if (clients.Count == 0)
            {
                _watchers.Remove(key);
            }
        }
    }

    private static long KeyOf(ClientOperation operation) => (operation.Pool << 32) | operation.Object.Hash;

    private void Tell(List<IConnection> clients)
    {
        foreach (IConnection client in clients)
        {
            if (state.IsRunning && client.IsAlive)
            {
                client.Send(MessageType.WatchesEnded, [1]);
            }
        }
    }
}
