using System.Diagnostics;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>A read of the metadata database that <see cref="FetchThreads"/> carry out.</summary>
internal interface IFetchJob
{
    /// <summary>Reads, on another thread than the loop's. It keeps its errors for <see cref="Finish"/>.</summary>
    void Read();

    /// <summary>Uses what was read, on the loop. It is not called once the store is closed.</summary>
    void Finish();
}

/// <summary>
/// The threads that read one store's metadata database for its loop. They start when they are first needed, and
/// <see cref="FetchConcurrency"/> says how many of them work.
/// </summary>
/// <param name="loop">The store's loop.</param>
/// <param name="inline">Read on the loop at once, and finish after <see cref="InlineDelay"/>; for tests.</param>
internal sealed class FetchThreads(IEventLoop loop, bool inline)
{
    private const int FinishedTogether = 8; // while more jobs wait: each call may have to wake the loop
    private static readonly TimeSpan s_stuck = TimeSpan.FromMilliseconds(1);

    private readonly FetchConcurrency _concurrency = new(Environment.ProcessorCount);
    private readonly object _lock = new();
    private readonly Queue<IFetchJob> _jobs = new();
    private readonly List<Thread> _threads = [];
    private readonly object _doneLock = new();
    private List<IFetchJob> _done = [];
    private List<IFetchJob> _finishing = []; // the loop's alone
    private int _awake; // threads that work, or have been woken
    private long _progressAt; // when a thread last took a job, or was woken
    private long _stuckAt;
    private bool _isPosted; // the loop will come for what is done
    private int _unfinished; // jobs that were given to the threads; the loop's alone
    private bool _isWatched;
    private bool _isStopped;

    /// <summary>Jobs that were started.</summary>
    public long Started { get; private set; }

    /// <summary>Changes whenever a job is finished; null while none is under way.</summary>
    public long? Progress => _unfinished > 0 ? Started - _unfinished : null;

    /// <summary>Blocks that inline jobs have read from the database's files.</summary>
    public long InlineReads { get; private set; }

    /// <summary>How long a job takes that is read inline.</summary>
    public TimeSpan InlineDelay { get; set; }

    /// <summary>True while the caller waits with <see cref="BlockForSome"/>, and not through the loop.</summary>
    public bool IsAwaited { get; set; }

    // A loop that blocks leaves its core to one more thread.
    private int WantedThreads => _concurrency.ThreadsFor(_jobs.Count + _awake) + (IsAwaited ? 1 : 0);

    /// <summary>Starts a job. Called on the loop.</summary>
    public void Run(IFetchJob job)
    {
        Started++;
        if (inline)
        {
            RunInline(job);
            return;
        }

        lock (_lock)
        {
            _jobs.Enqueue(job);
            WakeIfNeeded();
        }

        _unfinished++;
        Watch();
    }

    /// <summary>Blocks until a job has been read, and finishes those that have. One must be under way.</summary>
    public void BlockForSome()
    {
        lock (_doneLock)
        {
            while (_done.Count == 0)
            {
                Monitor.Wait(_doneLock);
            }
        }

        FinishDone();
    }

    /// <summary>Drops the jobs that have not begun, and blocks until the others have been read.</summary>
    public void Stop()
    {
        lock (_lock)
        {
            _isStopped = true;
            _jobs.Clear();
            Monitor.PulseAll(_lock);
        }

        _threads.ForEach(static thread => thread.Join());
    }

    private void RunInline(IFetchJob job)
    {
        long before = MetadataDatabase.BlocksReadByThisThread;
        job.Read();
        InlineReads += MetadataDatabase.BlocksReadByThisThread - before;
        if (IsAwaited)
        {
            _done.Add(job);
        }
        else
        {
            loop.Schedule(InlineDelay, state => Finish((IFetchJob)state!), job);
        }
    }

    // A read that hangs tells nobody, so the loop looks after the jobs before and behind it.
    private void Watch()
    {
        if (!_isWatched && _unfinished > 1 && !_isStopped)
        {
            _isWatched = true;
            loop.Schedule(2 * s_stuck, static state => ((FetchThreads)state!).Look(), this);
        }
    }

    private void Look()
    {
        lock (_lock)
        {
            WakeIfNeeded();
        }

        FinishDone();
        _isWatched = false;
        Watch();
    }

    private void WakeIfNeeded()
    {
        if (_jobs.Count == 0 || _awake == FetchConcurrency.MostThreads || _isStopped)
        {
            return;
        }

        if (_awake >= WantedThreads)
        {
            if (Stopwatch.GetElapsedTime(_progressAt) < s_stuck)
            {
                return;
            }

            // Once, the scheduler may be the cause. Again soon, it is a slow read that has not ended yet.
            _concurrency.Count(Stopwatch.GetElapsedTime(_stuckAt) < 5 * s_stuck ? s_stuck : TimeSpan.Zero);
            _stuckAt = Stopwatch.GetTimestamp();
        }

        _progressAt = Stopwatch.GetTimestamp();
        if (_awake++ < _threads.Count)
        {
            Monitor.Pulse(_lock);
            return;
        }

        var thread = new Thread(Work) { IsBackground = true, Name = "fetch" };
        _threads.Add(thread);
        thread.Start();
    }

    private void Work()
    {
        NativeThread.YieldToLoops();
        long diskReads = 0;
        IFetchJob? job = Take();
        while (job is not null)
        {
            long started = Stopwatch.GetTimestamp();
            job.Read();

            // A read that only the scheduler has held up is no reason for more threads.
            TimeSpan took = Stopwatch.GetElapsedTime(started);
            long before = diskReads;
            diskReads = took > FetchConcurrency.CachedRead ? NativeThread.SectorsRead : diskReads;
            IFetchJob? next;
            int together;
            lock (_lock)
            {
                _concurrency.Count(diskReads > before ? took : TimeSpan.Zero);
                next = TryTake();
                together = next is not null && _concurrency.IsCached ? Math.Min(FinishedTogether, _jobs.Count) : 1;
            }

            HandOver(job, together);
            job = next ?? Take();
        }
    }

    /// <summary>Adds a job to those that are done, and calls the loop once they are so many.</summary>
    private void HandOver(IFetchJob job, int together)
    {
        bool posts;
        lock (_doneLock)
        {
            _done.Add(job);
            posts = !_isPosted && _done.Count >= together;
            _isPosted |= posts;
            Monitor.Pulse(_doneLock);
        }

        if (posts)
        {
            loop.Post(static state => ((FetchThreads)state!).FinishDone(), this);
        }
    }

    /// <returns>Null if there is no job, or if the calling thread is one too many.</returns>
    private IFetchJob? TryTake() => _jobs.Count > 0 && _awake <= WantedThreads ? Dequeue() : null;

    private IFetchJob Dequeue()
    {
        IFetchJob job = _jobs.Dequeue();
        _progressAt = Stopwatch.GetTimestamp();
        WakeIfNeeded();
        return job;
    }

    /// <summary>Sleeps until there is a job for the calling thread; null once the threads are stopped.</summary>
    private IFetchJob? Take()
    {
        lock (_lock)
        {
            IFetchJob? job = TryTake();
            while (job is null && !_isStopped)
            {
                _awake--;
                Monitor.Wait(_lock);
                job = _jobs.Count > 0 ? Dequeue() : null;
            }

            return job;
        }
    }

    private void FinishDone()
    {
        lock (_doneLock)
        {
            (_done, _finishing, _isPosted) = (_finishing, _done, false);
        }

        _unfinished -= _finishing.Count;
        foreach (IFetchJob job in _finishing)
        {
            Finish(job);
        }

        _finishing.Clear();
    }

    private void Finish(IFetchJob job)
    {
        if (!_isStopped)
        {
            job.Finish();
        }
    }
}
