using System.Collections.Concurrent;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Collects an attempt's progress and warnings from any thread, until they go into the job's record.</summary>
/// <param name="time">The loop's clock.</param>
internal sealed class JobProgress(TimeProvider time)
{
    private const int MostWarnings = 10;
    private static readonly TimeSpan s_shortestSample = TimeSpan.FromSeconds(1);

    private readonly ConcurrentQueue<string> _warnings = new();
    private double _done = -1;
    private (double Done, long Timestamp)? _sampleStart;

    /// <summary>A caller that reports here, and to whoever waits for the job.</summary>
    public Caller Observe(Caller caller) =>
        caller with
        {
            Progress = done =>
            {
                Volatile.Write(ref _done, double.IsFinite(done) ? Math.Clamp(done, 0, 1) : 0);
                caller.Progress(done);
            },
            Warn = text =>
            {
                _warnings.Enqueue(JobStates.Shorten(text));
                _ = _warnings.Count > MostWarnings && _warnings.TryDequeue(out _);
                caller.Warn(text);
            },
        };

    /// <summary>Writes the progress, the estimate and the warnings into a job; on the loop.</summary>
    public void WriteTo(Job job)
    {
        string[] warnings = [.. job.Warnings.Union(_warnings).TakeLast(MostWarnings)];
        job.Warnings.Clear();
        job.Warnings.AddRange(warnings);
        job.ClearSecondsLeft();
        if (Volatile.Read(ref _done) is not (>= 0 and double done))
        {
            return;
        }

        job.Progress = done;
        if (_sampleStart is not { } start || done < start.Done)
        {
            _sampleStart = (done, time.GetTimestamp());
        }
        else if (done > start.Done && time.GetElapsedTime(start.Timestamp) is var took && took >= s_shortestSample)
        {
            job.SecondsLeft = (long)Math.Ceiling(took.TotalSeconds * (1 - done) / (done - start.Done));
        }
    }
}
