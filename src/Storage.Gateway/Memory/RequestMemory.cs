using Storage.Invariants;

namespace Storage.Gateway;

/// <summary>
/// The memory that the requests of all connections share, beyond what each connection has for itself. A connection that
/// finds too little waits in a queue, and no later one is served before it. Used on the loop.
/// </summary>
/// <param name="limit">Bytes; no single request needs more.</param>
/// <param name="idle">Is told of every request; may be null.</param>
public sealed class RequestMemory(long limit, IdleWatch? idle = null)
{
    /// <summary>The least that a gateway may have: twice the longest request.</summary>
    public const long LeastBytes = 64 << 20;

    /// <summary>What a gateway has unless it is told otherwise.</summary>
    public const long DefaultBytes = 1L << 30;

    private readonly Queue<(ConnectionMemory Connection, long Bytes)> _waiting = new();

    /// <summary>The bytes that connections have borrowed.</summary>
    public long Lent { get; private set; }

    /// <summary>Whether a connection waits.</summary>
    public bool IsShort => _waiting.Count > 0;

    /// <summary>A request has got so many bytes, of its connection's own or borrowed ones.</summary>
    internal void NoteRequest(long bytes) => idle?.Note(bytes);

    /// <summary>Lends at once, or puts the connection into the queue and calls it back in its turn.</summary>
    internal bool TryLend(ConnectionMemory connection, long bytes)
    {
        Invariant.Holds(bytes <= limit);
        if (_waiting.Count == 0 && Lent + bytes <= limit)
        {
            Lent += bytes;
            return true;
        }

        _waiting.Enqueue((connection, bytes));
        return false;
    }

    /// <summary>Takes memory back, and serves those whose turn has come.</summary>
    internal void TakeBack(long bytes)
    {
        Lent -= bytes;
        Invariant.Holds(Lent >= 0);
        while (
            _waiting.TryPeek(out (ConnectionMemory Connection, long Bytes) next)
            && (next.Connection.IsClosed || Lent + next.Bytes <= limit)
        )
        {
            _waiting.Dequeue();
            if (!next.Connection.IsClosed)
            {
                Lent += next.Bytes;
                next.Connection.OnLent(next.Bytes);
            }
        }
    }
}
