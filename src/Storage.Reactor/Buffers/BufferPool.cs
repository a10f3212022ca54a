using System.Collections.Concurrent;
using System.Diagnostics;
using System.Numerics;
using Storage.Reactor.Native;

namespace Storage.Reactor;

/// <summary>
/// Pools <see cref="PageBuffer"/>s in sizes that are powers of two, 4 KiB to 16 MiB. Thread-safe. Memory that is not
/// rented is kept up to a budget, the rest goes back to the system.
/// </summary>
public sealed class BufferPool
{
    /// <summary>The largest buffer, in bytes.</summary>
    public const int LargestBuffer = 16 << 20;

    private const int Classes = 13;
    private const int SmallerClassesGivingWay = 6; // so 64 buffers at most go for one
    private readonly BufferStack[] _free = new BufferStack[Classes];
    private readonly ConcurrentDictionary<PageBuffer, StackTrace>? _traces;
    private readonly long _idleBudget;
    private long _idleBytes;
    private long _outstanding;

    [ThreadStatic]
    private static PageBuffer?[]? t_last;

    [ThreadStatic]
    private static ThreadBuffers? t_own;

    private readonly ConcurrentQueue<ThreadBuffers> _threads = new();
    private readonly ConcurrentDictionary<Thread, PageBuffer?[]> _lastBuffers = new();

    /// <summary>Creates a pool.</summary>
    /// <param name="idleBudget">Bytes kept for reuse, at most.</param>
    /// <param name="trace">Remembers where each buffer was rented, to name leaks in tests.</param>
    public BufferPool(long idleBudget = 64 << 20, bool trace = false)
    {
        _idleBudget = idleBudget;
        _traces = trace ? new ConcurrentDictionary<PageBuffer, StackTrace>() : null;
        for (int i = 0; i < Classes; i++)
        {
            _free[i] = new BufferStack();
        }
    }

    /// <summary>The process's pool.</summary>
    public static BufferPool Shared { get; } = new();

    /// <summary>Buffers rented and not yet given back.</summary>
    public long Outstanding => Interlocked.Read(ref _outstanding) + _threads.Sum(thread => thread.Outstanding);

    /// <summary>Lets the calling thread keep up to 12 MiB of small idle buffers of <see cref="Shared"/> for itself.
    /// This is for the few loops of a process that work side by side for as long as it lives.</summary>
    public static void KeepForThisThread()
    {
        if (t_own is null)
        {
            Shared._threads.Enqueue(t_own = new ThreadBuffers());
        }
    }

    /// <summary>Where the buffers that are out were rented; empty unless the pool traces.</summary>
    public IEnumerable<string> OutstandingTraces => _traces?.Values.Select(trace => trace.ToString()) ?? [];

    /// <summary>Rents a buffer; its bytes are whatever they were.</summary>
    /// <param name="size">Bytes needed, from 0 to <see cref="LargestBuffer"/>.</param>
    /// <returns>A buffer with one reference, held by the caller.</returns>
    public PageBuffer Rent(int size)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan((uint)size, (uint)LargestBuffer);
        int index = Math.Max(0, BitOperations.Log2((uint)Math.Max(1, size - 1)) + 1 - 12);
        ThreadBuffers? own = ReferenceEquals(this, Shared) ? t_own : null;
        PageBuffer? buffer = own?.Take(index);
        if (buffer is null && ReferenceEquals(this, Shared) && t_last is { } last && last[index] is { } kept)
        {
            last[index] = null;
            buffer = kept;
        }
        else if (buffer is null && (buffer = _free[index].Pop()) is not null)
        {
            Interlocked.Add(ref _idleBytes, -buffer.Capacity);
        }

        buffer ??= Create(index);
        buffer.BeginUse();
        Count(own, 1);
        // Without line numbers, and not as text yet: both cost more than all else that most tests do.
        _traces?.TryAdd(buffer, new StackTrace(fNeedFileInfo: false));
        return buffer;
    }

    /// <summary>Bytes kept for reuse, but for the buffers that each thread has at hand.</summary>
    public long IdleBytes => Interlocked.Read(ref _idleBytes);

    /// <summary>Gives the memory of idle buffers back to the system, but for those that other threads have at hand. For
    /// quiet times: the next ones are made anew.</summary>
    public void Trim()
    {
        for (int index = 0; ReferenceEquals(this, Shared) && index < ThreadBuffers.Classes; index++)
        {
            while (t_own?.Take(index) is { } idle)
            {
                Keep(idle, index);
            }
        }

        if (ReferenceEquals(this, Shared) && t_last is { } last)
        {
            for (int i = 0; i < Classes; i++)
            {
                if (last[i] is { } kept)
                {
                    last[i] = null;
                    _free[i].Forget(kept);
                    kept.Free();
                }
            }
        }

        for (int index = 0; index < Classes; index++)
        {
            while (_free[index].Pop() is { } idle)
            {
                Free(idle, index);
            }
        }

        TrimHeap();
    }

    /// <summary>Frees the idle buffers that nobody has rented since the last call. So a process that is never quiet
    /// does not keep for good what its largest burst has needed.</summary>
    /// <returns>The bytes that were freed.</returns>
    public long FreeUnused()
    {
        ReclaimFromEndedThreads();
        long freed = 0;
        var used = new Stack<PageBuffer>();
        for (int index = 0; index < Classes; index++)
        {
            while (_free[index].Pop() is { } idle)
            {
                if (idle.IsUnused)
                {
                    freed += idle.Capacity;
                    Free(idle, index);
                }
                else
                {
                    idle.IsUnused = true;
                    used.Push(idle);
                }
            }

            while (used.TryPop(out PageBuffer? kept))
            {
                _free[index].Push(kept);
            }
        }

        return freed;
    }

    /// <summary>Gives native memory that was freed back to the system. It may take milliseconds: not for a loop's
    /// thread.</summary>
    public static void TrimHeap() => Libc.TrimHeap();

    /// <summary>Makes the C library give back the free end of each of its arenas, which <see cref="TrimHeap"/> does
    /// not reach. Left alone, it keeps up to 64 MiB there, in eight arenas for each core.</summary>
    public static void LimitFreeHeap()
    {
        Libc.SetHeapOption(Libc.MTrimThreshold, 256 << 10);

        // Setting one threshold freezes the other, at which every buffer from 128 KiB on would be mapped anew.
        Libc.SetHeapOption(Libc.MMmapThreshold, 2 * LargestBuffer);
    }

    private PageBuffer Create(int index)
    {
        int capacity = PageBuffer.PageSize << index;
        if (capacity != HugePages.Size / 2)
        {
            return new PageBuffer(this, capacity, new BufferRegion(capacity, 1));
        }

        // The most common large ones are half a huge page: two are made at once.
        var region = new BufferRegion(HugePages.Size, 2);
        Keep(new PageBuffer(this, capacity, region, capacity), index);
        return new PageBuffer(this, capacity, region);
    }

    internal void Return(PageBuffer buffer)
    {
        ThreadBuffers? own = ReferenceEquals(this, Shared) ? t_own : null;
        Count(own, -1);
        _traces?.TryRemove(buffer, out _);
        int index = BitOperations.Log2((uint)buffer.Capacity) - 12;
        if (own?.TryKeep(buffer, index) == true)
        {
            return;
        }

        if (ReferenceEquals(this, Shared))
        {
            PageBuffer?[] last = t_last ??= AddThread();
            if (last[index] is null)
            {
                last[index] = buffer; // the common case: no shared state is touched
                return;
            }
        }

        Keep(buffer, index);
    }

    private PageBuffer?[] AddThread()
    {
        ReclaimFromEndedThreads();
        var buffers = new PageBuffer?[Classes];
        _lastBuffers[Thread.CurrentThread] = buffers;
        return buffers;
    }

    // Threads of the thread pool end when they are idle, and nothing else would free what they had at hand.
    private void ReclaimFromEndedThreads()
    {
        foreach (Thread ended in _lastBuffers.Keys.Where(thread => !thread.IsAlive))
        {
            _lastBuffers.TryRemove(ended, out PageBuffer?[]? buffers);
            for (int index = 0; index < buffers?.Length; index++)
            {
                if (buffers[index] is { } buffer)
                {
                    Keep(buffer, index);
                }
            }
        }
    }

    private void Count(ThreadBuffers? own, int change)
    {
        if (own is null)
        {
            Interlocked.Add(ref _outstanding, change);
        }
        else
        {
            own.Outstanding += change;
        }
    }

    private void Keep(PageBuffer buffer, int index)
    {
        if (Interlocked.Add(ref _idleBytes, buffer.Capacity) > _idleBudget && !TryMakeRoom(index))
        {
            Free(buffer, index);
            return;
        }

        _free[index].Push(buffer);
    }

    // Other sizes give way: what an earlier load has left would else keep the present one from using any buffer twice.
    private bool TryMakeRoom(int index)
    {
        for (int other = Classes - 1; other >= Math.Max(0, index - SmallerClassesGivingWay); other--)
        {
            while (other != index && _free[other].Pop() is { } idle)
            {
                Free(idle, other);
                if (IdleBytes <= _idleBudget)
                {
                    return true;
                }
            }
        }

        return false;
    }

    private void Free(PageBuffer idle, int index)
    {
        Interlocked.Add(ref _idleBytes, -idle.Capacity);
        _free[index].Forget(idle);
        idle.Free();
    }
}
