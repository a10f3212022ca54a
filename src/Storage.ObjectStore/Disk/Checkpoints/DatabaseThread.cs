using System.Collections.Concurrent;

namespace Storage.ObjectStore.Disk;

/// <summary>Does what blocks on the metadata database away from the loop, in order. Called on the loop.</summary>
/// <param name="inline">Do it at once, where the caller is; for tests.</param>
/// <param name="name">The thread's name.</param>
internal sealed class DatabaseThread(bool inline, string name = "checkpoint")
{
    private BlockingCollection<Action>? _work;
    private Thread? _thread;

    /// <summary>Runs a piece of work; it reports its end and its errors itself.</summary>
    public void Run(Action work)
    {
        if (inline)
        {
            work();
            return;
        }

        if (_thread is null)
        {
            _work = [];
            _thread = new Thread(Loop) { IsBackground = true, Name = name };
            _thread.Start();
        }

        _work!.Add(work);
    }

    /// <summary>Ends the thread once it has done what it was given; blocks until then.</summary>
    public void Stop()
    {
        _work?.CompleteAdding();
        _thread?.Join();
        _work?.Dispose();
    }

    private void Loop()
    {
        NativeThread.YieldToLoops();
        foreach (Action work in _work!.GetConsumingEnumerable())
        {
            work();
        }
    }
}
