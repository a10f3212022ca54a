namespace Storage.Tests.Kit.Tools;

/// <summary>A clock that moves only when it is told to. Its timers are the system's.</summary>
internal sealed class SteppedClock : TimeProvider
{
    private DateTimeOffset _now = System.GetUtcNow();

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override DateTimeOffset GetUtcNow() => _now;

    public override long GetTimestamp() => _now.UtcTicks;

    public void Pass(int seconds) => _now = _now.AddSeconds(seconds);
}
