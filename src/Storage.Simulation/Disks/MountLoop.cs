using Storage.Invariants;
using Storage.Reactor;

namespace Storage.Simulation.Disks;

/// <summary>A process's loop that can run a mount to its end within one event. A process that died in the middle of a
/// mount would leave its database open in the simulator's own process.</summary>
internal sealed class MountLoop(IEventLoop inner) : SynchronizationContext, IEventLoop
{
    private readonly Queue<(Action<object?> Callback, object? State)> _due = new();

    public bool IsMounting { get; private set; }

    public TimeSpan Now => inner.Now;

    public TimeProvider TimeProvider => inner.TimeProvider;

    public bool IsCurrent => inner.IsCurrent;

    public T Mount<T>(Func<Task<T>> mount)
    {
        SynchronizationContext? outer = Current;
        SetSynchronizationContext(this);
        IsMounting = true;
        try
        {
            Task<T> task = mount();
            while (!task.IsCompleted)
            {
                Invariant.Holds(_due.TryDequeue(out var next), "a mount waits for something else than its device");
                next.Callback(next.State);
            }

            return task.GetAwaiter().GetResult();
        }
        finally
        {
            IsMounting = false;
            SetSynchronizationContext(outer);
            while (_due.TryDequeue(out var next))
            {
                inner.Post(next.Callback, next.State);
            }
        }
    }

    public override void Post(SendOrPostCallback d, object? state) => Defer(d.Invoke, state);

    void IEventLoop.Post(Action<object?> callback, object? state) => Add(inner.Post, callback, state);

    public void Defer(Action<object?> callback, object? state) => Add(inner.Defer, callback, state);

    public ILoopTimer Schedule(TimeSpan delay, Action<object?> callback, object? state) =>
        inner.Schedule(delay, callback, state);

    private void Add(Action<Action<object?>, object?> usually, Action<object?> callback, object? state)
    {
        if (IsMounting)
        {
            _due.Enqueue((callback, state));
        }
        else
        {
            usually(callback, state);
        }
    }
}
