using Storage.Reactor;

namespace Storage.Gateway;

/// <summary>The connections of one protocol's server. The table limits their number, and has each of them checked once
/// in a period. No timer runs while it is empty. Used on the loop.</summary>
/// <typeparam name="T">The protocol's connection.</typeparam>
/// <param name="loop">The server's loop.</param>
/// <param name="most">Connections at once.</param>
/// <param name="period">The time between two calls of <see cref="IServedConnection.EndIfStalled"/>.</param>
public sealed class ConnectionTable<T>(IEventLoop loop, int most, TimeSpan period)
    where T : class, IServedConnection
{
    private readonly HashSet<T> _connections = [];
    private ILoopTimer? _timer;

    /// <summary>Connections at the moment.</summary>
    public int Count => _connections.Count;

    /// <summary>The server has stopped.</summary>
    public bool IsClosed { get; private set; }

    /// <summary>The connections, as a copy that stays valid while they end.</summary>
    public T[] ToArray() => [.. _connections];

    /// <summary>Adds a connection for a new peer. If the table is full, the oldest connection without a volume ends.
    /// Otherwise strangers who connect and say nothing would keep everybody out.</summary>
    /// <returns>Null if the table is closed, or if no connection can make room.</returns>
    public T? TryAccept(Func<T> create)
    {
        if (IsClosed)
        {
            return null;
        }

        if (_connections.Count >= most)
        {
            if (_connections.Where(other => other.MayBeDisplaced).MinBy(other => other.AcceptedAt) is not { } oldest)
            {
                return null;
            }

            oldest.Displace();
        }

        T connection = create();
        Add(connection);
        return connection;
    }

    /// <summary>Adds a connection whatever their number is.</summary>
    public void Add(T connection)
    {
        _connections.Add(connection);
        Schedule();
    }

    /// <summary>Removes a connection that has ended.</summary>
    public void Remove(T connection) => _connections.Remove(connection);

    /// <summary>Stops accepting and checking, and ends every connection by <paramref name="close"/>.</summary>
    public void Close(Action<T> close)
    {
        IsClosed = true;
        _timer?.Cancel();
        Array.ForEach(ToArray(), close);
    }

    private void Schedule() =>
        _timer ??= loop.Schedule(period, static table => ((ConnectionTable<T>)table!).EndStalled(), this);

    private void EndStalled()
    {
        _timer = null;
        if (!IsClosed && _connections.Count > 0)
        {
            Array.ForEach(ToArray(), connection => connection.EndIfStalled());
            Schedule();
        }
    }
}
