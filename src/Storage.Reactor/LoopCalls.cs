using System.Collections.Concurrent;
using System.Runtime.ExceptionServices;
using Storage.Invariants;

namespace Storage.Reactor;

/// <summary>
/// Lets any thread run functions on a loop and wait for their outcome. Calls that come while the loop is busy reach it
/// in one batch; callers continue on the thread pool (or their own context), never on the loop.
/// </summary>
/// <param name="loop">Where the functions run.</param>
public sealed class LoopCalls(IEventLoop loop)
{
    private readonly ConcurrentQueue<Call> _waiting = new();
    private readonly LinkedItems<Call> _underWay = new(); // the loop's own
    private volatile Exception? _closed;
    private int _posted;

    /// <summary>Runs a function on the loop.</summary>
    /// <typeparam name="T">What it returns.</typeparam>
    /// <param name="function">Called on the loop, where it also continues.</param>
    /// <returns>Its outcome. An <see cref="InvariantException"/> also ends the loop.</returns>
    public ValueTask<T> InvokeAsync<T>(Func<ValueTask<T>> function)
    {
        var call = new Call<T>(this, function);
        _waiting.Enqueue(call);
        if (_closed is not null)
        {
            FailWaiting();
        }
        else if (Interlocked.Exchange(ref _posted, 1) == 0)
        {
            loop.Post(static calls => ((LoopCalls)calls!).Drain(), this);
        }

        return new ValueTask<T>(call.Task);
    }

    /// <summary>As <see cref="InvokeAsync"/>, for a function without a result.</summary>
    /// <param name="function">Called on the loop, where it also continues.</param>
    /// <returns>When it is done.</returns>
    public Task RunAsync(Func<Task> function) =>
        InvokeAsync<bool>(async () =>
            {
                await function();
                return true;
            })
            .AsTask();

    /// <summary>Ends all calls, those to come included. To be called on the loop's thread, or after that thread has
    /// ended.</summary>
    /// <param name="reason">What callers are told.</param>
    public void Close(Exception reason)
    {
        // This is a fence too: a caller either sees the reason, or has its call in the queue that is read below.
        Interlocked.CompareExchange(ref _closed, reason, null);
        while (_underWay.First is { } call)
        {
            _underWay.Remove(call);
            call.Fail(reason);
        }

        FailWaiting();
    }

    private void FailWaiting()
    {
        while (_waiting.TryDequeue(out Call? call))
        {
            call.Fail(_closed!);
        }
    }

    private void Drain()
    {
        // Cleared before the queue is read: a call that comes later posts again.
        Interlocked.Exchange(ref _posted, 0);
        while (_closed is null && _waiting.TryDequeue(out Call? call))
        {
            call.Start();
        }

        if (_closed is not null)
        {
            FailWaiting();
        }
    }

    private abstract class Call : ILinked<Call>
    {
        public Call? Previous { get; set; }

        public Call? Next { get; set; }

        public abstract void Start();

        public abstract void Fail(Exception reason);
    }

    private sealed class Call<T>(LoopCalls calls, Func<ValueTask<T>> function) : Call
    {
        private readonly TaskCompletionSource<T> _completion = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private ValueTask<T> _pending;

        public Task<T> Task => _completion.Task;

        public override void Start()
        {
            try
            {
#pragma warning disable CA2012 // consumed once, in Complete
                _pending = function();
#pragma warning restore CA2012
            }
            catch (Exception exception)
            {
                Throw(exception);
                return;
            }

            if (_pending.IsCompleted)
            {
                Complete();
                return;
            }

            calls._underWay.Add(this);
            _pending
                .GetAwaiter()
                .UnsafeOnCompleted(() =>
                {
                    if (!Task.IsCompleted)
                    {
                        calls._underWay.Remove(this);
                    }

                    Complete();
                });
        }

        public override void Fail(Exception reason) => _completion.TrySetException(reason);

        private void Complete()
        {
            try
            {
                _completion.TrySetResult(_pending.GetAwaiter().GetResult());
            }
            catch (OperationCanceledException exception)
            {
                _completion.TrySetCanceled(exception.CancellationToken);
            }
            catch (Exception exception)
            {
                Throw(exception);
            }
        }

        private void Throw(Exception exception)
        {
            if (exception is InvariantException bug)
            {
                _completion.TrySetException(new IOException($"a bug ended the event loop: {bug.Message}", bug));
                ExceptionDispatchInfo.Throw(bug);
            }

            _completion.TrySetException(exception);
        }
    }
}
