namespace Storage.S3.Buckets;

/// <summary>Lets the copy of one index shard rest between its pages. The rest grows with the time that a page took, so
/// busy OSDs are left to their clients for longer.</summary>
/// <param name="time">The clock.</param>
/// <param name="mayRest">False while other work waits for the copy's end.</param>
internal sealed class CopyPace(TimeProvider time, Func<bool> mayRest)
{
    /// <summary>After so many rests the copy hurries: it might never reach the end of a shard that grows.</summary>
    internal const int MostRests = 200;

    private const int RestOverWork = 15;
    private static readonly TimeSpan s_longestRest = TimeSpan.FromSeconds(1);

    private long _began = time.GetTimestamp();
    private int _rests;

    internal async Task RestAsync(CancellationToken cancellation)
    {
        await Task.Delay(NextRest(time.GetElapsedTime(_began)), time, cancellation);
        _began = time.GetTimestamp();
    }

    internal TimeSpan NextRest(TimeSpan work) =>
        ++_rests > MostRests || !mayRest()
            ? TimeSpan.Zero
            : TimeSpan.FromTicks(Math.Min(work.Ticks * RestOverWork, s_longestRest.Ticks));
}
