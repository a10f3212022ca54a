using Storage.Reactor.Metrics;

namespace Storage.Gateway;

/// <summary>Counts what has happened to the paths of a gateway's targets.</summary>
internal sealed class PathCounters
{
    private long _locksTaken;
    private long _failovers;

    /// <summary>How often another portal became the optimized one of a volume.</summary>
    public long PathChanges { get; set; }

    /// <summary>The sessions that were ended because the gateway was fenced or frozen.</summary>
    public long EndedPaths { get; set; }

    /// <summary>Counts a lock that was taken.</summary>
    public void CountLock(bool hasFenced)
    {
        _locksTaken++;
        _failovers += hasFenced ? 1 : 0;
    }

    public void Write(MetricPage page)
    {
        page.Counter("storage_target_locks_taken_total", "Locks of exported volumes that this gateway has taken")
            .Add(_locksTaken);
        page.Counter("storage_target_failovers_total", "Locks that it has taken by fencing their owners")
            .Add(_failovers);
        page.Counter("storage_target_path_changes_total", "Changes of the optimized path that it has told hosts of")
            .Add(PathChanges);
        page.Counter("storage_target_ended_paths_total", "Sessions that it has ended after it was fenced or frozen")
            .Add(EndedPaths);
    }
}
