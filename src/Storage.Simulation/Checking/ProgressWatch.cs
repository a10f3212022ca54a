using Storage.Simulation.Clusters;
using Storage.Simulation.Histories;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>Clients are served while a fault lasts that the redundancy tolerates, and not only after it has
/// ended.</summary>
internal sealed class ProgressWatch(SimulatedCluster cluster, History history)
{
    private static readonly TimeSpan s_longestWait = TimeSpan.FromSeconds(30);

    private readonly List<HistoryEntry> _calls = [];
    private int _seen;

    /// <summary>Looks at the calls that have no answer.</summary>
    /// <exception cref="SimulationFailedException">One has waited too long.</exception>
    public void Check()
    {
        if (cluster.Tolerance.Since is not { } since)
        {
            _calls.Clear();
            _seen = history.Entries.Count;
            return;
        }

        for (; _seen < history.Entries.Count; _seen++)
        {
            _calls.Add(history.Entries[_seen]);
        }

        _calls.RemoveAll(static call => call.Outcome is not null || call.IsLeft);
        OsdNode? victim = cluster.Tolerance.Victim;
        TimeSpan now = cluster.Loop.Now,
            longest = victim?.Disk.Delay > TimeSpan.Zero ? HealthWatch.SlowDiskVerdict : s_longestWait;
        if (now - since <= longest)
        {
            return;
        }

        if (victim is not null)
        {
            cluster.Coverage.Count("check.progress_under_fault");
        }

        if (_calls.Count > 0 && now - _calls[0].InvokedAt > longest)
        {
            throw new SimulationFailedException(
                $"no progress: {(victim is null ? "no OSD" : "only " + victim.Name)} has a fault, and a call has not "
                    + $"been answered for {longest.TotalSeconds} s: {_calls[0].ObjectName} {_calls[0]}"
            );
        }
    }
}
