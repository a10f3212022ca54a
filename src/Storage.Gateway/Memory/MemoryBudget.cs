using Storage.Invariants;

namespace Storage.Gateway;

/// <summary>
/// A limit on borrowed memory: that of a volume, of a tenant, or of the whole gateway. A loan counts against a budget
/// and then against each of its parents. A connection waits at the first budget that is used up, so it stands only in
/// front of those who share that budget.
/// </summary>
/// <param name="limit">Bytes; no single request needs more.</param>
/// <param name="parent">The budget that this one is a part of; null for the gateway's.</param>
internal sealed class MemoryBudget(long limit, MemoryBudget? parent)
{
    private readonly Queue<(ConnectionMemory Connection, long Bytes)> _waiting = new();

    /// <summary>Bytes that are lent, or set aside for connections that wait at a parent.</summary>
    public long Lent { get; private set; }

    /// <summary>The number of connections whose loans count here.</summary>
    public int Users { get; set; }

    /// <summary>Whether a connection waits here or at a parent.</summary>
    public bool IsShort => _waiting.Count > 0 || parent is { IsShort: true };

    /// <summary>Whether so many bytes would be lent at once.</summary>
    public bool HasRoomFor(long bytes) =>
        _waiting.Count == 0 && Lent + bytes <= limit && parent?.HasRoomFor(bytes) != false;

    /// <summary>Lends at once, or puts the connection into a queue and calls it back in its turn.</summary>
    public bool TryLend(ConnectionMemory connection, long bytes)
    {
        Invariant.Holds(bytes <= limit);
        if (_waiting.Count == 0 && Lent + bytes <= limit)
        {
            return LendAndAskParent(connection, bytes);
        }

        _waiting.Enqueue((connection, bytes));
        connection.WaitsAt = this;
        return false;
    }

    /// <summary>Takes memory back, and serves those whose turn has come.</summary>
    /// <param name="bytes">How much.</param>
    /// <param name="unreached">The first parent that has not counted these bytes; null if all have.</param>
    public void TakeBack(long bytes, MemoryBudget? unreached = null)
    {
        bytes = this == unreached ? 0 : bytes;
        Lent -= bytes;
        Invariant.Holds(Lent >= 0);
        parent?.TakeBack(bytes, unreached);
        while (
            _waiting.TryPeek(out (ConnectionMemory Connection, long Bytes) next)
            && (next.Connection.IsClosed || Lent + next.Bytes <= limit)
        )
        {
            _waiting.Dequeue();
            if (!next.Connection.IsClosed && LendAndAskParent(next.Connection, next.Bytes))
            {
                next.Connection.OnLent();
            }
        }
    }

    private bool LendAndAskParent(ConnectionMemory connection, long bytes)
    {
        Lent += bytes;
        return parent?.TryLend(connection, bytes) ?? true;
    }
}
