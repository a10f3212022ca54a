using Storage.Reactor.Metrics;

namespace Storage.Monitor;

public sealed partial class MonitorDaemon
{
    private readonly LatencyBuckets _persisting = new();

    /// <summary>Daemons and clients that are connected.</summary>
    public int SessionCount => _sessions.Count;

    /// <summary>Adds what this monitor knows of itself; on its loop.</summary>
    public void WriteMetrics(MetricPage page)
    {
        page.Gauge("storage_raft_is_leader", "Whether this monitor leads").Add(IsLeader);
        page.Gauge("storage_raft_has_leader", "Whether it is in touch with a leader").Add(IsInTouch);
        page.Gauge("storage_raft_term", "Grows with each election").Add(_raft!.Term);
        page.Gauge("storage_raft_commit_index", "Entries that a majority has").Add(_raft.CommitIndex);
        page.Gauge("storage_raft_applied_index", "Entries that are in its map").Add(_applied);
        page.Histogram("storage_raft_persist_seconds", "Synced writes of its log").Add(_persisting);
        page.Gauge("storage_mon_sessions", "Daemons and clients that are connected").Add(SessionCount);
    }
}
