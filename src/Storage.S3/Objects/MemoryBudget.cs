using System.Numerics;
using Storage.Invariants;

namespace Storage.S3.Objects;

/// <summary>
/// Bytes of objects' data that all requests of a gateway hold together. No request waits for memory while it keeps some
/// for a client's sake: who waits for a client lets go when memory is short, so slow clients hold nothing that quick
/// ones need. Requests wait in line for whole chunks, because a disk seeks as long for a piece as for a chunk.
/// </summary>
/// <param name="total">Bytes there are.</param>
/// <param name="patience">How long a client may keep its request's memory waiting while others want it.</param>
/// <param name="time">The clock.</param>
internal sealed class MemoryBudget(long total, TimeSpan patience, TimeProvider time)
{
    /// <summary>The bytes that a request takes at once if its client is slow and memory is short.</summary>
    internal const int SmallPiece = 256 << 10;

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

    /// <summary>The bytes that there are.</summary>
    internal long Total => _total;

    /// <summary>The most bytes that can be taken at once.</summary>
    internal int LargestPiece { get; } = 1 << BitOperations.Log2((ulong)Math.Min(total, int.MaxValue));

    /// <summary>A timestamp of its clock.</summary>
    internal long Now => time.GetTimestamp();

    /// <summary>Takes memory for reading ahead, if nobody waits and half of all stays free.</summary>
    internal bool TryTakeSpare(int bytes)
    {
        long cost = CostOf(bytes);
        lock (_lock)
        {
            if (_waiters.Count > 0 || _free - cost < _total / 2)
            {
                return false;
            }

            _free -= cost;
            return true;
        }
    }

    /// <summary>Takes memory, in the order of asking. The caller keeps none meanwhile that depends on a
    /// client.</summary>
    internal async ValueTask TakeAsync(int bytes, CancellationToken cancellation) =>
        await TakeAsync(bytes, bytes, cancellation);

    /// <summary>The same for a request that can do with less.</summary>
    /// <param name="bytes">What it wants.</param>
    /// <param name="least">What it gets instead if it waits in a long line behind slow clients.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The bytes taken: one of the two.</returns>
    internal async ValueTask<int> TakeAsync(int bytes, int least, CancellationToken cancellation)
    {
        long cost = CostOf(bytes);
        Invariant.Holds(cost <= _total);
        Waiter waiter;
        lock (_lock)
        {
            if (_waiters.Count == 0 && _free >= cost)
            {
                _free -= cost;
                return bytes;
            }

            waiter = new Waiter(bytes, least);
            _waiters.Enqueue(waiter);
        }

        using (cancellation.UnsafeRegister(static state => ((Waiter)state!).TrySetCanceled(), waiter))
        {
            await waiter.Task;
        }

        return waiter.Bytes;
    }

    /// <summary>Gives memory back.</summary>
    internal void Give(int bytes)
    {
        lock (_lock)
        {
            _free += CostOf(bytes);
            _given += CostOf(bytes);
            while (_waiters.TryPeek(out Waiter? next) && (next.Task.IsCompleted || _free >= CostOf(next.Bytes)))
            {
                _waiters.Dequeue();
                _free -= next.TrySetResult() ? CostOf(next.Bytes) : 0;
            }
        }
    }

    /// <summary>Waits for a client on behalf of a request that holds memory.</summary>
    /// <param name="client">Ends when the client has done its next step.</param>
    /// <param name="since">The <see cref="Now"/> from which on the memory has depended on the client.</param>
    /// <returns>True once the client has done its step. False if the request must let go: its client stalls while
    /// memory is short, or is slow while others wait.</returns>
    internal async ValueTask<bool> WaitAsync(Task client, long since)
    {
        while (!client.IsCompleted)
        {
            bool mustLetGo = time.GetElapsedTime(since) > patience && Waiting > 0;
            if (!mustLetGo)
            {
                await client.WaitAsync(patience, time).Ended();
                mustLetGo = !client.IsCompleted && IsShort;
            }

            if (mustLetGo)
            {
                ShortenLine();
                return false;
            }
        }

        return true;
    }

    /// <summary>Whether a client would have got through twice as much in good time.</summary>
    internal bool WasQuick(long since) => time.GetElapsedTime(since) < patience / 4;

    /// <summary>How many requests wait for memory.</summary>
    internal int Waiting
    {
        get
        {
            lock (_lock)
            {
                return _waiters.Count;
            }
        }
    }

    // The clients in line may be as slow as the one that has just been found out. Each filling of the whole memory
    // with their chunks would then hold up those behind them for as long again.
    private void ShortenLine()
    {
        lock (_lock)
        {
            if (_waiters.Sum(waiter => CostOf(waiter.Bytes)) > _total)
            {
                foreach (Waiter waiter in _waiters)
                {
                    waiter.Bytes = waiter.Least;
                }
            }
        }
    }

    // Buffers come in powers of two, from a page on.
    private static long CostOf(int bytes) => Math.Max(4096, BitOperations.RoundUpToPowerOf2((uint)bytes));

    private sealed class Waiter(int bytes, int least)
        : TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        internal int Bytes { get; set; } = bytes;

        internal int Least => least;
    }
}
