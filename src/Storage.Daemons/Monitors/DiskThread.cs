using System.Collections.Concurrent;
using Storage.Monitor;
using Storage.Reactor;

namespace Storage.Daemons.Monitors;

/// <summary>The thread on which a monitor writes its log. The thread pool would make Raft wait for web pages.</summary>
internal sealed class DiskThread : IDiskWorker, IDisposable
{
    private static readonly TimeSpan s_stopPatience = TimeSpan.FromSeconds(2);

    private readonly BlockingCollection<(Action Work, Action<Exception?> Done)> _calls = [];
    private readonly Lock _gate = new();
    private readonly Thread _thread;
    private IEventLoop? _loop; // null once the monitor has stopped

    public DiskThread(IEventLoop loop)
    {
        _loop = loop;
        _thread = new Thread(Serve) { IsBackground = true, Name = "raft disk" };
        _thread.Start();
    }

    public void Run(Action work, Action<Exception?> done)
    {
        lock (_gate)
        {
            if (_loop is not null)
            {
                _calls.Add((work, done));
            }
        }
    }

    /// <summary>Waits a little for the last call: a disk that hangs must not keep the process from ending.</summary>
    public void Dispose()
    {
        lock (_gate)
        {
            _loop = null;
        }

        _calls.CompleteAdding();
        if (_thread.Join(s_stopPatience))
        {
            _calls.Dispose();
        }
    }

    private void Serve()
    {
        foreach ((Action work, Action<Exception?> done) in _calls.GetConsumingEnumerable())
        {
            Exception? failure = null;
            try
            {
                work();
            }
#pragma warning disable CA1031 // the monitor handles it on its loop, or ends with it
            catch (Exception e)
#pragma warning restore CA1031
            {
                failure = e;
            }

            lock (_gate)
            {
                _loop?.Post(_ => done(failure), null);
            }
        }
    }
}
