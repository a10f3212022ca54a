using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;

namespace Storage.Reactor;

/// <summary>Measures which share of a core a loop uses. It goes by the thread's CPU time, so a loop that only waits
/// for a core does not count as busy: further loops would not help it. For one observer, on any thread.</summary>
public sealed partial class LoopLoad
{
    /// <summary>The time over which a share is measured.</summary>
    public static readonly TimeSpan Period = TimeSpan.FromMilliseconds(100);

    private readonly ReactorLoop _loop;
    private readonly int _clock;
    private long _measuredAt = Stopwatch.GetTimestamp();
    private TimeSpan _worked;

    /// <summary>Begins to measure the loop on which this is called.</summary>
    public LoopLoad(ReactorLoop loop)
    {
        loop.AssertCurrent();
        _loop = loop;
        if (GetThreadClock(GetThread(), out _clock) is not 0 and var error)
        {
            throw new IoException(error, "cannot find the CPU clock of a loop");
        }

        _worked = ReadWork();
    }

    /// <summary>Begins to measure the same loop for another observer.</summary>
    public LoopLoad(LoopLoad other)
    {
        (_loop, _clock) = (other._loop, other._clock);
        _worked = ReadWork();
    }

    /// <summary>The share of a core, 0 to 1, from which a loop gives work to others. It is what the environment
    /// variable <c>STORAGE_LOOP_BUSY_PERCENT</c> says, else 0.9.</summary>
    /// <exception cref="NotSupportedException">The variable is no number from 0 to 100.</exception>
    public static double BusyShare =>
        Environment.GetEnvironmentVariable("STORAGE_LOOP_BUSY_PERCENT") is not { Length: > 0 } text ? 0.9
        : int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int percent) && percent <= 100
            ? percent / 100.0
        : throw new NotSupportedException($"STORAGE_LOOP_BUSY_PERCENT is '{text}'; it may be a number from 0 to 100");

    /// <summary>The CPU time that the loop has used since its start. Spinning does not count. It never falls, although
    /// a loop that loses its core while it spins has spun for longer than it has run.</summary>
    public TimeSpan Worked => field = ReadWork() is var now && now > field ? now : field;

    /// <summary>The share of a core, 0 to 1, that the loop has used since the last call. Spinning does not count.
    /// </summary>
    public double Measure()
    {
        (TimeSpan before, long since) = (_worked, _measuredAt);
        (_worked, _measuredAt) = (ReadWork(), Stopwatch.GetTimestamp());
        return Math.Clamp((_worked - before) / Stopwatch.GetElapsedTime(since, _measuredAt + 1000), 0, 1);
    }

    // The clock of a thread that has ended cannot be read, and that loop does no more work.
    private TimeSpan ReadWork() =>
        ReadClock(_clock, out TimeSpec time) == 0
            ? TimeSpan.FromSeconds(time.Seconds) + TimeSpan.FromTicks(time.Nanoseconds / 100) - _loop.Statistics.Spun
            : _worked;

    [LibraryImport("libc", EntryPoint = "pthread_self")]
    private static partial nint GetThread();

    [LibraryImport("libc", EntryPoint = "pthread_getcpuclockid")]
    private static partial int GetThreadClock(nint thread, out int clock);

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    private static partial int ReadClock(int clock, out TimeSpec time);

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct TimeSpec(long Seconds, long Nanoseconds);
}
