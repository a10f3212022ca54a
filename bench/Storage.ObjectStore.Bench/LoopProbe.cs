using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
using Storage.Reactor;

namespace Storage.ObjectStore.Bench;

/// <summary>
/// How long the loop kept everybody waiting, by a timer of a millisecond: how late it came, and how much processor time
/// the loop's own thread took meanwhile, which is what is left when the scheduler's part and that of pauses for garbage
/// is taken off.
/// </summary>
internal static partial class LoopProbe
{
    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(1);
    private static readonly List<Stall> s_stalls = [];
    private static TimeSpan s_longest;
    private static TimeSpan s_longestOwn;
    private static TaskCompletionSource? s_pass;
    private static TimeSpan s_longestCollection;
    private static long s_periods;
    private static int s_fullCollections;

    public static void Start(ReactorLoop loop) => Arm(loop);

    /// <summary>Completes with the timer's next firing: what was done before it is not part of what follows.</summary>
    public static Task PassAsync() => (s_pass ??= new TaskCompletionSource()).Task;

    /// <summary>The longest since the last call.</summary>
    public static (TimeSpan Late, TimeSpan Own) TakeLongest()
    {
        (TimeSpan late, TimeSpan own) = (s_longest, s_longestOwn);
        s_longest = s_longestOwn = default;
        return (late, own);
    }

    /// <summary>Says how often the loop has stalled since the last call, and what is left of that without the times in
    /// which the machine stood still.</summary>
    public static string TakeStalls(List<Stall> ofMachine)
    {
        string text = string.Create(
            CultureInfo.InvariantCulture,
            $"of {s_periods} timers {Describe(s_stalls.Select(static stall => stall.Length))}; without the machine's "
                + $"stalls {Describe(s_stalls.Select(stall => stall.Outside(ofMachine)))}; garbage collections stopped "
                + $"the loop for up to {s_longestCollection.TotalMilliseconds:F1} ms; "
                + $"{GC.CollectionCount(2) - s_fullCollections} full"
        );
        (s_longestCollection, s_periods, s_fullCollections) = (default, 0, GC.CollectionCount(2));
        s_stalls.Clear();
        return text;

        static string Describe(IEnumerable<TimeSpan> lengths)
        {
            double[] all = [0, .. lengths.Select(static length => length.TotalMilliseconds)];
            return string.Create(
                CultureInfo.InvariantCulture,
                $"{all.Count(static ms => ms > 5)} came over 5 ms late, at most {all.Max():F1} ms"
            );
        }
    }

    private static void Arm(ReactorLoop loop)
    {
        long armed = Stopwatch.GetTimestamp();
        TimeSpan worked = ThreadTime();
        TimeSpan collected = GC.GetTotalPauseDuration();
        loop.Schedule(
            s_period,
            _ =>
            {
                TimeSpan late = Stopwatch.GetElapsedTime(armed) - s_period;
                // The collector may run on this thread.
                TimeSpan own = ThreadTime() - worked - (GC.GetTotalPauseDuration() - collected) - s_period;
                s_longest = late > s_longest ? late : s_longest;
                TimeSpan collecting = GC.GetTotalPauseDuration() - collected;
                s_longestCollection = collecting > s_longestCollection ? collecting : s_longestCollection;
                s_periods++;
                if (late > s_period)
                {
                    s_stalls.Add(new Stall(armed + (Stopwatch.Frequency / 1000), Stopwatch.GetTimestamp()));
                }

                s_longestOwn = own > s_longestOwn ? own : s_longestOwn;
                Arm(loop);
                TaskCompletionSource? pass = s_pass;
                s_pass = null;
                pass?.SetResult();
            },
            null
        );
    }

    private static TimeSpan ThreadTime()
    {
        const int ThreadClock = 3;
        _ = GetTime(ThreadClock, out TimeSpec time);
        return new TimeSpan((time.Seconds * TimeSpan.TicksPerSecond) + (time.Nanoseconds / 100));
    }

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    private static partial int GetTime(int clock, out TimeSpec time);

    private struct TimeSpec
    {
        public long Seconds;
        public long Nanoseconds;
    }
}
