using System.Diagnostics;
using Storage.Reactor;

namespace Storage.Nodes.Benchmark;

/// <summary>Counts the requests of one load that end in its measured part, and tells its workers when to stop. Safe
/// for concurrent use.</summary>
/// <param name="lanes">Workers of different lanes do not wait for each other's lock.</param>
internal sealed class LoadTally(int lanes)
{
    private readonly Lane[] _lanes = [.. Enumerable.Range(0, lanes).Select(_ => new Lane())];
    private volatile bool _isMeasuring;
    private volatile bool _isOver;
    private long _began;

    /// <summary>Workers begin no more requests.</summary>
    public bool IsOver => _isOver;

    /// <summary>The length of the measured part, once it has ended.</summary>
    public TimeSpan Elapsed { get; private set; }

    public void BeginMeasuring() => (_began, _isMeasuring) = (Stopwatch.GetTimestamp(), true);

    public void EndMeasuring() => (_isMeasuring, Elapsed) = (false, Stopwatch.GetElapsedTime(_began));

    public void Stop() => _isOver = true;

    /// <summary>Counts a request that has just ended.</summary>
    /// <param name="lane">Its worker's lane.</param>
    /// <param name="began">When it began, by <see cref="Stopwatch"/>.</param>
    /// <param name="readBytes">What it has read; 0 for a write.</param>
    public void Count(int lane, long began, int readBytes)
    {
        if (_isMeasuring)
        {
            TimeSpan took = Stopwatch.GetElapsedTime(began);
            Lane own = _lanes[lane];
            lock (own.Gate)
            {
                own.Latencies.Add(took);
                own.ReadBytes += readBytes;
            }
        }
    }

    /// <summary>Runs workers at once. The first failure stops the others, and is thrown when all have ended.</summary>
    public Task RunAsync(int workers, Func<int, Task> work) =>
        Task.WhenAll(
            Enumerable
                .Range(0, workers)
                .Select(async worker =>
                {
                    try
                    {
                        await work(worker);
                    }
                    catch
                    {
                        Stop();
                        throw;
                    }
                })
        );

    /// <summary>Adds up all lanes, after the workers have ended.</summary>
    public (LatencyHistogram Latencies, long ReadBytes) Sum()
    {
        var all = new LatencyHistogram();
        Array.ForEach(_lanes, lane => all.Add(lane.Latencies));
        return (all, _lanes.Sum(lane => lane.ReadBytes));
    }

    private sealed class Lane
    {
        public Lock Gate { get; } = new();

        public LatencyHistogram Latencies { get; } = new();

        public long ReadBytes { get; set; }
    }
}
