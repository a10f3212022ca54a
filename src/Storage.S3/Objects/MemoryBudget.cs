using System.Numerics;
using Storage.Invariants;

namespace Storage.S3.Objects;

/// <summary>
/// Bytes of objects' data that all requests of a gateway hold together. No request waits for memory while it keeps some
/// for a client's sake: who waits for a client lets go when memory is short, so slow clients hold nothing that quick
/// ones need.
/// </summary>
/// <param name="total">Bytes there are.</param>
/// <param name="patience">How long a client may keep its request's memory waiting while others want it.</param>
/// <param name="time">The clock.</param>
internal sealed class MemoryBudget(long total, TimeSpan patience, TimeProvider time)
{
    /// <summary>The most that a request takes at once while memory is short.</summary>
    private const int SmallPiece = 256 << 10;

    private readonly Lock _lock = new();
    private readonly Queue<Waiter> _waiters = [];
    private readonly long _total = total;
    private long _free = total;
    private long _given;

    /// <summary>Whether requests wait for memory, or soon will.</summary>
    internal bool IsShort
    {
        get
        {
            lock (_lock)
            {
                return _waiters.Count > 0 || _free < _total / 4;
            }
        }
    }

    /// <summary>Bytes taken since the beginning, given back or not.</summary>
    internal long TakenEver
    {
        get
        {
            lock (_lock)
            {
                return _total - _free + _given;
            }
        }
    }

    /// <summary>Bytes taken and not given back.</summary>
    internal long InUse
    {
        get
        {
            lock (_lock)
            {
                return _total - _free;
            }
        }
    }

    /// <summary>How much to take for so many bytes of data.</summary>
    internal int PieceOf(long bytes) => (int)Math.Min(bytes, IsShort ? SmallPiece : Math.Min(_total, int.MaxValue));

    /// <summary>Takes memory if nobody waits for it.</summary>
    internal bool TryTake(int bytes)
    {
        long cost = CostOf(bytes);
        lock (_lock)
        {
            if (_waiters.Count > 0 || _free < cost)
            {
                return false;
            }

            _free -= cost;
            return true;
        }
    }

    /// <summary>Takes memory, in the order of asking. The caller keeps none meanwhile that depends on a
    /// client.</summary>
    internal async ValueTask TakeAsync(int bytes, CancellationToken cancellation)
    {
        long cost = CostOf(bytes);
        Invariant.Holds(cost <= _total);
        Waiter waiter;
        lock (_lock)
        {
            if (_waiters.Count == 0 && _free >= cost)
            {
                _free -= cost;
                return;
            }

            waiter = new Waiter(cost);
            _waiters.Enqueue(waiter);
        }

        using (cancellation.UnsafeRegister(static state => ((Waiter)state!).TrySetCanceled(), waiter))
        {
            await waiter.Task;
        }
    }

    /// <summary>Gives memory back.</summary>
    internal void Give(int bytes)
    {
        lock (_lock)
        {
            _free += CostOf(bytes);
            _given += CostOf(bytes);
            while (_waiters.TryPeek(out Waiter? next) && (next.Task.IsCompleted || _free >= next.Cost))
            {
                _waiters.Dequeue();
                _free -= next.TrySetResult() ? next.Cost : 0;
            }
        }
    }

    /// <summary>Waits for a client on behalf of a request that holds memory.</summary>
    /// <returns>True once the client has done its part; false if it takes long and memory is short, so that the request
    /// must let go.</returns>
    internal async ValueTask<bool> WaitAsync(Task client)
    {
        while (!client.IsCompleted)
        {
            await client.WaitAsync(patience, time).Ended();
            if (!client.IsCompleted && IsShort)
            {
                return false;
            }
        }

        return true;
    }

    // Buffers come in powers of two, from a page on.
    private static long CostOf(int bytes) => Math.Max(4096, BitOperations.RoundUpToPowerOf2((uint)bytes));

    private sealed class Waiter(long cost) : TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        internal long Cost => cost;
    }
}
