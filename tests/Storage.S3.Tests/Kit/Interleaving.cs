using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.Tests.Kit.Client;
using Storage.Wire;

namespace Storage.S3.Tests.Kit;

/// <summary>
/// Runs tasks on one thread and decides by a seed which of their operations on the cluster is carried out next; some
/// come late, after their sender gave up. Time passes only when everything waits, and goes on where the run
/// <paramref name="before"/> ended.
/// </summary>
internal sealed class Interleaving(int seed, IObjectClient cluster, Interleaving? before = null)
    : SynchronizationContext
{
    private readonly Random _random = new(seed);
    private readonly Queue<(SendOrPostCallback Callback, object? State)> _ready = new();
    private readonly List<TaskCompletionSource> _waiting = [];
    private readonly Clock _clock = before?._clock ?? new Clock();
    private volatile bool _hasLeftThread;

    internal TimeProvider Time => _clock;

    /// <summary>Share of writes that are given up and carried out later, in percent.</summary>
    internal int LatePercent { get; init; }

    /// <summary>A process on the cluster.</summary>
    internal IObjectClient Client => new Process(this);

    /// <summary>The pool of indexes for such a process, whose pauses take this run's time.</summary>
    internal Pool Index => Pool.OfIndex(Client, new S3Options(), Time);

    public override void Post(SendOrPostCallback d, object? state)
    {
        _hasLeftThread |= Current != this;
        _ready.Enqueue((d, state));
    }

    /// <summary>Runs until a task is done and nothing else is under way.</summary>
    internal void Run(Func<Task> action)
    {
        SynchronizationContext? outer = Current;
        SetSynchronizationContext(this);
        try
        {
            Task task = action();
            while (true)
            {
                Xunit.Assert.False(_hasLeftThread, "a task has gone on in another thread, which no seed can replay");
                if (_ready.TryDequeue(out (SendOrPostCallback Callback, object? State) next))
                {
                    next.Callback(next.State);
                }
                else if (_waiting.Count > 0)
                {
                    int chosen = _random.Next(_waiting.Count);
                    TaskCompletionSource released = _waiting[chosen];
                    _waiting.RemoveAt(chosen);
                    released.SetResult();
                }
                else if (!task.IsCompleted)
                {
                    _clock.PassToNextTimer();
                }
                else
                {
                    task.GetAwaiter().GetResult();
                    return;
                }
            }
        }
        finally
        {
            SetSynchronizationContext(outer);
        }
    }

    internal void Pass(TimeSpan time) => _clock.Pass(time);

    private Task TurnAsync()
    {
        var turn = new TaskCompletionSource();
        _waiting.Add(turn);
        return turn.Task;
    }

    private sealed class Process(Interleaving run) : PassingClient(run.Inner)
    {
        public override async ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            if (operation.IsWrite && run._random.Next(100) < run.LatePercent)
            {
                _ = LateAsync(pool, objectName, Copy(operation), context);
                await run.TurnAsync();
                throw new S3Exception(S3Error.ServiceUnavailable, "given up");
            }

            await run.TurnAsync();
            OperationResult result = await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
            await run.TurnAsync(); // the answer has a way to go too
            return result;
        }

        public override async ValueTask<ObjectListing> ListObjectsAsync(
            long pool,
            uint groupSeed,
            ObjectId? after,
            int limit,
            CancellationToken cancellation = default
        )
        {
            await run.TurnAsync();
            return await Inner.ListObjectsAsync(pool, groupSeed, after, limit, cancellation);
        }

        private async Task LateAsync(long pool, string objectName, ObjectOperation operation, OperationContext context)
        {
            for (int turns = run._random.Next(60); turns >= 0; turns--)
            {
                await run.TurnAsync();
            }

            (await Inner.ExecuteAsync(pool, objectName, operation, context)).Dispose();
            operation.Clear();
        }

        private static ObjectOperation Copy(ObjectOperation operation)
        {
            var copy = new ObjectOperation();
            var reader = new WireReader(operation.EncodedSteps);
            int data = 0;
            for (int i = 0; i < operation.Count; i++)
            {
                OperationStep step = OperationStep.Decode(ref reader);
                if (OperationStep.CarriesData(step.Code) && step.Length > 0)
                {
                    copy.AddData(step.Code, step.Offset, operation.Data[data++]);
                }
                else
                {
                    copy.Add(step.Code, step.Offset, step.Length, step.Key, step.Value);
                }
            }

            return copy;
        }
    }

    private IObjectClient Inner => cluster;

    private sealed class Clock : TimeProvider
    {
        private readonly List<Timer> _timers = [];
        private TimeSpan _now;

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => _now.Ticks;

        public override DateTimeOffset GetUtcNow() => new DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero) + _now;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            var timer = new Timer(this, () => callback(state), _now + dueTime);
            _timers.Add(timer);
            return timer;
        }

        internal void Pass(TimeSpan time) => _now += time;

        internal void PassToNextTimer()
        {
            Timer next = _timers.MinBy(timer => timer.Due)
                ?? throw new InvalidOperationException("everything waits for ever");
            _timers.Remove(next);
            _now = next.Due > _now ? next.Due : _now;
            next.Fire();
        }

        private sealed class Timer(Clock clock, Action fire, TimeSpan due) : ITimer
        {
            internal TimeSpan Due => due;

            internal void Fire() => fire();

            public bool Change(TimeSpan dueTime, TimeSpan period) => false;

            public void Dispose() => clock._timers.Remove(this);

            public ValueTask DisposeAsync()
            {
                Dispose();
                return ValueTask.CompletedTask;
            }
        }
    }
}
