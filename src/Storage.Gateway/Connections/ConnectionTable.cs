using System.Collections.Concurrent;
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
    // Connections that may be taken beyond the limit while other loops are asked for room.
    private const int MostOnTrial = 16;

    private readonly HashSet<T> _connections = [];
    private Total _total = new();
    private ILoopTimer? _timer;

    /// <summary>Connections of the server that are between two loops.</summary>
    public int Moving => Volatile.Read(ref _total.Moving);

    /// <summary>Makes the table of the same server on another loop. The limit holds for all of them together.</summary>
    public ConnectionTable<T> CreateFor(IEventLoop other)
    {
        var table = new ConnectionTable<T>(other, most, period) { _total = _total };
        _total.Others.Enqueue(table);
        return table;
    }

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

        int count = Volatile.Read(ref _total.Count);
        bool lacksRoom = count >= most && !TryDisplaceOldest();
        if (lacksRoom && (_total.Others.IsEmpty || count >= most + MostOnTrial))
        {
            return null;
        }

        T connection = create();
        Add(connection);
        if (lacksRoom)
        {
            FindRoomElsewhere(connection, new Queue<ConnectionTable<T>>(_total.Others));
        }

        return connection;
    }

    /// <summary>Adds a connection whatever their number is.</summary>
    public void Add(T connection)
    {
        Interlocked.Increment(ref _total.Count);
        _connections.Add(connection);
        Schedule();
    }

    /// <summary>Removes a connection that has ended.</summary>
    public void Remove(T connection)
    {
        if (_connections.Remove(connection))
        {
            Interlocked.Decrement(ref _total.Count);
        }
    }

    /// <summary>A connection leaves for another loop. It still counts against the limit.</summary>
    public void Depart(T connection)
    {
        Interlocked.Increment(ref _total.Moving);
        _connections.Remove(connection);
    }

    /// <summary>A connection has come from another loop.</summary>
    public void Arrive(T connection)
    {
        _connections.Add(connection);
        Interlocked.Decrement(ref _total.Moving);
        Schedule();
    }

    /// <summary>Stops accepting and checking, and ends every connection by <paramref name="close"/>.</summary>
    public void Close(Action<T> close)
    {
        IsClosed = true;
        _timer?.Cancel();
        Array.ForEach(ToArray(), close);
    }

    private bool TryDisplaceOldest()
    {
        T? oldest = _connections.Where(other => other.MayBeDisplaced).MinBy(other => other.AcceptedAt);
        oldest?.Displace();
        return oldest is not null;
    }

    // Asks one loop after the other. If none of them has a connection without a volume, the newcomer ends.
    private void FindRoomElsewhere(T newcomer, Queue<ConnectionTable<T>> tables)
    {
        ConnectionTable<T> next = tables.TryDequeue(out ConnectionTable<T>? other) ? other : this;
        next.Post(() =>
        {
            if (next != this && !next.TryDisplaceOldest())
            {
                FindRoomElsewhere(newcomer, tables);
            }
            else if (next == this && _connections.Contains(newcomer))
            {
                newcomer.Displace();
            }
        });
    }

    private void Post(Action action) => loop.Post(static action => ((Action)action!)(), action);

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

    /// <summary>What the tables of all loops share.</summary>
    private sealed class Total
    {
        public readonly ConcurrentQueue<ConnectionTable<T>> Others = new();
        public int Count;
        public int Moving;
    }
}
