namespace Storage.ObjectStore.Disk;

/// <summary>
/// Tells how many threads should read the database. While the kernel's page cache answers, threads beyond the spare
/// cores only take time from the loop. While the disk answers, more threads let the reads overlap. Not thread-safe.
/// </summary>
/// <param name="cores">Of the machine. One of them is left to the loop.</param>
internal sealed class FetchConcurrency(int cores)
{
    /// <summary>The most threads that it ever asks for.</summary>
    public const int MostThreads = 16;

    /// <summary>About the processor time of a read that the page cache answers.</summary>
    public static readonly TimeSpan CachedRead = TimeSpan.FromMicroseconds(30);

    private const int CachedJobsPerThread = 8; // waking a thread costs about as much as a read
    private const double Weight = 1.0 / 16; // of the last read in the mean
    private const double LongestWait = MostThreads / Weight; // one such read asks for all threads at once
    private readonly int _spareCores = Math.Max(1, cores - 1);
    private double _meanWait; // for the disk, as a multiple of CachedRead

    /// <summary>True while hardly any read waits for the disk.</summary>
    public bool IsCached => _meanWait < 0.25;

    /// <summary>Counts a read that has ended.</summary>
    /// <param name="diskTime">How long it took if it went to the disk, else zero.</param>
    public void Count(TimeSpan diskTime) =>
        _meanWait += (Math.Min(diskTime / CachedRead, LongestWait) - _meanWait) * Weight;

    /// <summary>The threads that should work: from 1 to <see cref="MostThreads"/>.</summary>
    /// <param name="jobs">Those that wait or are being read; at least 1.</param>
    public int ThreadsFor(int jobs) =>
        Math.Min(
            MostThreads,
            IsCached
                ? Math.Min(_spareCores, 1 + (jobs / CachedJobsPerThread))
                : Math.Min(jobs, (int)Math.Ceiling(_spareCores * (1 + _meanWait)))
        );
}
