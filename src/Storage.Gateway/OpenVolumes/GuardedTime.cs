using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>The clock of one volume's layers: an exception in one of their timers ends that volume, not the
/// loop.</summary>
/// <param name="time">The loop's clock.</param>
/// <param name="failures">Takes the exceptions.</param>
internal sealed class GuardedTime(TimeProvider time, VolumeFailures failures) : TimeProvider
{
    public override long TimestampFrequency => time.TimestampFrequency;

    public override long GetTimestamp() => time.GetTimestamp();

    public override DateTimeOffset GetUtcNow() => time.GetUtcNow();

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        time.CreateTimer(given => Run(callback, given), state, dueTime, period);

    private void Run(TimerCallback callback, object? state)
    {
        try
        {
            callback(state);
        }
        catch (Exception failure) when (failures.AreContained)
        {
            failures.Report(failure);
        }
    }
}
