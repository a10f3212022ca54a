using Storage.Consensus;
using Storage.Hosting.Faults;
using Storage.Monitor;
using Storage.Reactor;

namespace Storage.Daemons.Monitors;

/// <summary>Lets a monitor's disk hang, crawl or be full while <c>storage fault</c> says so.</summary>
internal sealed class FaultyDiskWorker(IDiskWorker inner, FaultPoints points, IEventLoop loop) : IDiskWorker
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(10);

    public void Run(Action work, Action<Exception?> done) => RunWhenDue(loop.Now, work, done);

    private void RunWhenDue(TimeSpan began, Action work, Action<Exception?> done)
    {
        if (points.Suffers(FaultAction.HungDisk) || loop.Now - began < points.DiskDelay)
        {
            loop.Schedule(s_poll, _ => RunWhenDue(began, work, done), null);
        }
        else if (points.Suffers(FaultAction.DiskFull))
        {
            done(new RaftStorageFullException("an injected fault fills the disk"));
        }
        else
        {
            inner.Run(work, done);
        }
    }
}
