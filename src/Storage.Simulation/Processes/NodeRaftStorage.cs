using Storage.Consensus;
using Storage.Monitor;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Processes;

/// <summary>A monitor's log: a process that dies while it writes leaves it to the crash what of the batch is found
/// again.</summary>
internal sealed class NodeRaftStorage(
    NodeLoop loop,
    MemoryRaftStorage inner,
    Coverage coverage,
    Func<MonitorDiskState> state
) : IRaftStorage, IDiskWorker
{
    // As long as a message takes, so that messages arrive while a write is under way.
    private static readonly TimeSpan s_usual = TimeSpan.FromMicroseconds(300);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(100);

    private ulong _lastIndex;

    public void Run(Action work, Action<Exception?> done) =>
        loop.Schedule(s_usual + state().Delay, _ => End(work, done), null);

    public RaftStartState? Load() => inner.Load();

    public RaftStartState Bootstrap(RaftSnapshot snapshot) => inner.Bootstrap(snapshot);

    public void Persist(Ready ready)
    {
        if (state().IsFull)
        {
            throw new RaftStorageFullException("the simulated disk is full");
        }

        if (loop.TryAct())
        {
            inner.Persist(ready);
            if (ready.Snapshot is not null)
            {
                coverage.Count("mon.snapshot_installed");
            }

            if (ready.Entries.Count > 0 && ready.Entries[0].Index <= _lastIndex)
            {
                coverage.Count("mon.log_overwritten");
            }

            _lastIndex = ready.Entries.Count > 0 ? ready.Entries[^1].Index : _lastIndex;
            loop.Trace.Tick(TraceKind.Commit, loop.Name, loop.TrueNow);
        }
        else if (!inner.IsBusy)
        {
            coverage.Count("mon.died_persisting");
            inner.BeginPersist(ready); // the crash that follows decides
        }
    }

    public void SaveSnapshot(RaftSnapshot snapshot)
    {
        if (loop.TryAct())
        {
            coverage.Count("mon.log_compacted");
            inner.SaveSnapshot(snapshot);
        }
    }

    public long Probe() => state().IsFull ? 0 : inner.Probe();

    public void Dispose()
    {
        // The content outlives the process.
    }

    private void End(Action work, Action<Exception?> done)
    {
        if (state().Hangs)
        {
            loop.Schedule(s_poll, _ => End(work, done), null);
            return;
        }

        Exception? failure = null;
        try
        {
            work();
        }
        catch (RaftStorageFullException e)
        {
            failure = e;
        }

        done(failure);
    }
}
