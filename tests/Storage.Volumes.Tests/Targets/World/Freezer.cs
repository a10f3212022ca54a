using Storage.Client;
using Storage.Messaging;
using Storage.Tests.Kit.Client;

namespace Storage.Targets.Tests;

/// <summary>The clock and the client of a gateway that a test can freeze, as SIGSTOP does. While it is frozen, its time
/// passes, but no timer fires and no answer arrives.</summary>
internal sealed class Freezer(TimeProvider time) : TimeProvider
{
    private TaskCompletionSource? _thawed;
    private long? _pausedAt;
    private long _missed;

    public bool IsFrozen => _thawed is not null;

    /// <summary>The number of operations that the gateway has sent.</summary>
    public long Operations { get; private set; }

    public override long TimestampFrequency => time.TimestampFrequency;

    public void Freeze() => _thawed = new TaskCompletionSource();

    /// <summary>Freezes it as a hypervisor does, so that its clocks stand still too.</summary>
    public void Pause()
    {
        Freeze();
        _pausedAt = time.GetTimestamp();
    }

    public void Thaw()
    {
        (_missed, _pausedAt) = (time.GetTimestamp() - GetTimestamp(), null);
        TaskCompletionSource thawed = _thawed!;
        _thawed = null;
        thawed.SetResult();
    }

    public IObjectClient Wrap(IObjectClient client, Func<string, ObjectOperation, Task> gate) =>
        new Client(client, this, gate);

    public override long GetTimestamp() => (_pausedAt ?? time.GetTimestamp()) - _missed;

    public override DateTimeOffset GetUtcNow() => time.GetUtcNow() - time.GetElapsedTime(GetTimestamp());

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        bool isDue = false;
        return time.CreateTimer(Fire, state, dueTime, period);

        async void Fire(object? given)
        {
            if (!isDue)
            {
                isDue = true;
                await WhenThawed;
                isDue = false;
                callback(given);
            }
        }
    }

    private Task WhenThawed => _thawed?.Task ?? Task.CompletedTask;

    private sealed class Client(IObjectClient inner, Freezer freezer, Func<string, ObjectOperation, Task> gate)
        : PassingClient(inner)
    {
        public override async ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            freezer.Operations++;
            await gate(objectName, operation);
            await freezer.WhenThawed;
            OperationResult result = await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
            await freezer.WhenThawed;
            return result;
        }
    }
}
