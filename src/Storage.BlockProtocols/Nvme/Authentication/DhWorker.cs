using Storage.Security.Nvme;

namespace Storage.Nvme;

/// <summary>
/// Does the Diffie-Hellman arithmetic of one server off its loop. Anybody who knows two NQNs can cause this work, so it
/// runs one job at a time and never takes more than one processor. A connection has at most one job, so the server's
/// limit for connections bounds the queue. Smaller groups go first: strangers who choose the largest group, which costs
/// thirty times as much, do not hold up the hosts that take the usual one.
/// </summary>
public sealed class DhWorker
{
    private readonly PriorityQueue<Task, (DhGroup Group, long Arrival)> _waiting = new();
    private readonly Lock _lock = new();
    private long _arrivals;
    private bool _isWorking;

    /// <summary>Runs a job on the thread pool when its turn has come.</summary>
    /// <param name="group">The group that the job computes in.</param>
    /// <param name="job">The arithmetic.</param>
    internal Task<T> RunAsync<T>(DhGroup group, Func<T> job)
    {
        var task = new Task<T>(job, TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_lock)
        {
            _waiting.Enqueue(task, (group, _arrivals++));
            if (!_isWorking)
            {
                _isWorking = true;
                ThreadPool.UnsafeQueueUserWorkItem(static worker => worker.Work(), this, preferLocal: false);
            }
        }

        return task;
    }

    private void Work()
    {
        while (Next() is { } task)
        {
            task.RunSynchronously(TaskScheduler.Default);
        }
    }

    private Task? Next()
    {
        lock (_lock)
        {
            _isWorking = _waiting.TryDequeue(out Task? task, out _);
            return task;
        }
    }
}
