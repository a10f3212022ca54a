using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;

namespace Storage.ObjectStore.Bench;

/// <summary>A time in which a thread should have run and did not, in timestamps of <see cref="Stopwatch"/>.</summary>
internal readonly record struct Stall(long From, long To)
{
    public TimeSpan Length => Stopwatch.GetElapsedTime(From, To);

    /// <summary>How much of it lies in none of some others, which may overlap.</summary>
    public TimeSpan Outside(IEnumerable<Stall> others)
    {
        (long reached, long covered) = (From, 0);
        foreach (Stall other in others.OrderBy(static other => other.From))
        {
            long end = Math.Min(other.To, To);
            covered += Math.Max(0, end - Math.Max(other.From, reached));
            reached = Math.Max(reached, end);
        }

        return Stopwatch.GetElapsedTime(From + covered, To);
    }
}

/// <summary>
/// A second process that finds out when the machine itself stood still: a virtual machine may lose its processors for
/// many milliseconds. On each processor one thread sleeps for a millisecond at a time. It has real-time priority,
/// which needs root; otherwise it reports no stalls.
/// </summary>
/// <remarks>
/// The kernel's work for the store can make it late too, and the loop may have run on another processor meanwhile. So
/// what is left of the loop's stalls without these is a lower bound.
/// </remarks>
internal sealed partial class IdleProbe : IDisposable
{
    /// <summary>The step that the second process runs.</summary>
    public const string Step = "idle";

    private readonly Process _process = OwnProcess.Start([Step]);

    /// <summary>Sleeps, and answers each line of its input with the stalls since the line before.</summary>
    public static void Run()
    {
        ConcurrentQueue<Stall> stalls = [];
        foreach (int processor in Enumerable.Range(0, Math.Min(64, Environment.ProcessorCount)))
        {
            new Thread(() => Watch(processor, stalls)) { IsBackground = true }.Start();
        }

        while (Console.ReadLine() is not null)
        {
            while (stalls.TryDequeue(out Stall stall))
            {
                Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"{stall.From} {stall.To}"));
            }

            Console.WriteLine();
        }
    }

    /// <summary>The stalls of over a millisecond since the last call.</summary>
    public List<Stall> TakeStalls()
    {
        List<Stall> stalls = [];
        _process.StandardInput.WriteLine();
        while (_process.StandardOutput.ReadLine()!.Split(' ') is [string from, string to])
        {
            stalls.Add(
                new(long.Parse(from, CultureInfo.InvariantCulture), long.Parse(to, CultureInfo.InvariantCulture))
            );
        }

        return stalls;
    }

    public void Dispose()
    {
        _process.StandardInput.Close();
        _process.WaitForExit();
        _process.Dispose();
    }

    private static void Watch(int processor, ConcurrentQueue<Stall> stalls)
    {
        const int FirstInFirstOut = 1;
        if (SetAffinity(0, sizeof(ulong), 1UL << processor) != 0 || SetScheduler(0, FirstInFirstOut, 1) != 0)
        {
            Console.Error.WriteLine($"Processor {processor} is not watched: {Marshal.GetLastPInvokeErrorMessage()}.");
            return;
        }

        long millisecond = Stopwatch.Frequency / 1000;
        for (long woken = Stopwatch.GetTimestamp(); ; )
        {
            long due = woken + millisecond;
            Thread.Sleep(1);
            woken = Stopwatch.GetTimestamp();
            if (woken - due > millisecond)
            {
                stalls.Enqueue(new Stall(due, woken));
            }
        }
    }

    [LibraryImport("libc", EntryPoint = "sched_setaffinity", SetLastError = true)]
    private static partial int SetAffinity(int thread, nuint bytes, in ulong processors);

    [LibraryImport("libc", EntryPoint = "sched_setscheduler", SetLastError = true)]
    private static partial int SetScheduler(int thread, int policy, in int priority);
}
