using System.Collections.Concurrent;
using System.Diagnostics;
using Storage.Services;

namespace Storage.MappedVolumes;

/// <summary>Brings a machine's maps and mounts back while their cluster may still be starting.</summary>
internal static class BootRestore
{
    private static readonly TimeSpan s_betweenRounds = TimeSpan.FromSeconds(1);

    // Longer than the search for a monitor, which has the better message.
    private static readonly TimeSpan s_longestLookUp = TimeSpan.FromSeconds(40);

    /// <summary>Tries in rounds, so that the maps of a pool that is down do not keep the others from their turns.
    /// </summary>
    /// <returns>A message for each map that has failed, or whose cluster has not answered in time.</returns>
    public static async Task<IReadOnlyList<string>> RunAsync(
        IEnumerable<MapRecord> records,
        Func<MapRecord, CancellationToken, Task> restore,
        TimeSpan patience,
        CancellationToken cancellation
    )
    {
        long began = Stopwatch.GetTimestamp();
        List<string> failures = [];
        string? silence = null;
        while (true)
        {
            ConcurrentQueue<MapRecord> waiting = [];
            failures.AddRange(await VolumeMapper.ForEachAsync(records, record => TryAsync(record, waiting)));
            if (waiting.IsEmpty)
            {
                return failures;
            }

            records = waiting;
            await Task.Delay(s_betweenRounds, cancellation);
        }

        bool IsLate() => Stopwatch.GetElapsedTime(began) >= patience;

        async Task TryAsync(MapRecord record, ConcurrentQueue<MapRecord> waiting)
        {
            if (silence is not null && IsLate())
            {
                throw new MapException(MapProblem.Unreachable, silence); // each further try would hold up the boot
            }

            try
            {
                await restore(record, cancellation);
            }
            catch (Exception e) when (MayPass(e) && !IsLate())
            {
                silence = Failures.Describe(e) ?? e.Message;
                waiting.Enqueue(record);
            }
        }
    }

    /// <summary>Limits the reading of a volume's header, which would wait for as long as its OSDs are down.</summary>
    /// <exception cref="MapException">The time is up.</exception>
    public static async Task<T> LookUpAsync<T>(Func<CancellationToken, Task<T>> lookUp, CancellationToken cancellation)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(s_longestLookUp);
        try
        {
            return await lookUp(limit.Token);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new MapException(MapProblem.Unreachable, "its OSDs do not answer; see 'storage health --detail'");
        }
    }

    private static bool MayPass(Exception failure) =>
        failure
            is MapException { Problem: MapProblem.Unreachable }
                or MapException { IsSlow: true }
                or TimeoutException;
}
