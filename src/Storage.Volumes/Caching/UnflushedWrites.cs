using System.Runtime.CompilerServices;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// Writes that were acknowledged and are still on their way; no two overlap. One that fails keeps its data, and is sent
/// again for each request that depends on it: so no flush succeeds before it has. Loop only.
/// </summary>
/// <param name="below">Where they go.</param>
/// <param name="memory">What their data counts against, beside the volume's own budget.</param>
/// <param name="failures">Takes what a write throws unexpectedly.</param>
internal sealed class UnflushedWrites(IVolume below, CacheMemory memory, VolumeFailures failures)
{
    // More under way make no cluster faster, and so few can be searched one by one.
    private const int Most = 128;

    private readonly IVolume _below = below;
    private readonly VolumeFailures _failures = failures;
    private readonly LinkedItems<Write> _writes = new();
    private readonly Stack<Write> _free = new();
    private ulong _lastTicket;
    private long _bytes;
    private int _failed;

    /// <summary>Whether there are any.</summary>
    public bool Any => _writes.Count > 0;

    /// <summary>Whether one touches a range.</summary>
    public bool Touch(long offset, long length) => Find(offset, length, _lastTicket) is not null;

    /// <summary>Sends a write that overlaps no other.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="data">The bytes, in a buffer that nobody changes any more; a reference is taken.</param>
    /// <returns>False, and nothing is sent, if there is no room or a write has failed.</returns>
    public bool TryAdd(long offset, BufferSegment data)
    {
        if (
            data.Buffer is not { } buffer
            || _failed > 0
            || _writes.Count == Most
            || _bytes + buffer.Capacity > _below.Info.CacheBytes
            || !memory.TryTake(buffer.Capacity)
        )
        {
            return false;
        }

        buffer.Retain();
        _bytes += buffer.Capacity;
        Write write = _free.TryPop(out Write? pooled) ? pooled : new Write(this);
        (write.Offset, write.Data, write.Ticket) = (offset, data, ++_lastTicket);
        _writes.Add(write);
        write.Send();
        return true;
    }

    /// <summary>Waits until the writes are durable that touch a range now.</summary>
    /// <returns>Ok, or why one is not.</returns>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<ResultCode> SettleAsync(long offset = 0, long length = long.MaxValue)
    {
        ulong last = _lastTicket;
        while (Find(offset, length, last) is { } write)
        {
            Task<ResultCode> outcome = (write.Waiters ??= new TaskCompletionSource<ResultCode>()).Task;
            if (write.HasFailed)
            {
                write.HasFailed = false;
                _failed--;
                write.Send();
            }

            if (await outcome is not ResultCode.Ok and ResultCode failure)
            {
                return failure;
            }
        }

        return ResultCode.Ok;
    }

    /// <summary>The volume is closed: waits for what is under way, and gives up what has failed.</summary>
    public async ValueTask AbandonAsync()
    {
        while (_writes.First is { } write)
        {
            if (write.HasFailed)
            {
                write.HasFailed = false;
                _failed--;
                Forget(write);
            }
            else
            {
                await (write.Waiters ??= new TaskCompletionSource<ResultCode>()).Task;
            }
        }
    }

    // The newest first: when that is done, so are most others.
    private Write? Find(long offset, long length, ulong last)
    {
        for (Write? write = _writes.Last; write is not null; write = write.Previous)
        {
            if (write.Ticket <= last && write.Offset - offset < length && offset < write.Offset + write.Data.Length)
            {
                return write;
            }
        }

        return null;
    }

    private void OnEnded(Write write, ResultCode result)
    {
        TaskCompletionSource<ResultCode>? waiters = write.Waiters;
        write.Waiters = null;
        if (result == ResultCode.Ok)
        {
            Forget(write);
        }
        else
        {
            write.HasFailed = true;
            _failed++;
        }

        waiters?.SetResult(result);
    }

    private void Forget(Write write)
    {
        PageBuffer buffer = write.Data.Buffer!;
        _bytes -= buffer.Capacity;
        memory.Give(buffer.Capacity);
        buffer.Release();
        write.Data = default;
        _writes.Remove(write);
        _free.Push(write);
    }

    private sealed class Write(UnflushedWrites owner) : ILinked<Write>
    {
        private ValueTaskAwaiter<ResultCode> _awaiter;
        private Action? _onCompleted;

        public long Offset { get; set; }

        public BufferSegment Data { get; set; }

        public ulong Ticket { get; set; }

        public bool HasFailed { get; set; }

        public TaskCompletionSource<ResultCode>? Waiters { get; set; }

        public Write? Previous { get; set; }

        public Write? Next { get; set; }

        public void Send()
        {
#pragma warning disable CA2012 // the awaiter is used once, in OnCompleted
            _awaiter = owner._below.WriteAsync(Offset, Data).GetAwaiter();
#pragma warning restore CA2012
            if (_awaiter.IsCompleted)
            {
                OnCompleted();
            }
            else
            {
                _awaiter.UnsafeOnCompleted(_onCompleted ??= OnCompleted);
            }
        }

        private void OnCompleted()
        {
            ResultCode result;
            try
            {
                result = _awaiter.GetResult();
            }
            catch (Exception e) when (ClusterFailure.Is(e))
            {
                result = ResultCode.IoError; // the next flush says so
            }
            catch (Exception failure) when (owner._failures.AreContained)
            {
                result = ResultCode.IoError;
                owner._failures.Report(failure);
            }

            _awaiter = default;
            owner.OnEnded(this, result);
        }
    }
}
