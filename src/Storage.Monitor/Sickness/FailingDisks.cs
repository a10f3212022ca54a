using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;

namespace Storage.Monitor.Sickness;

/// <summary>Finds the OSDs whose reads keep failing, whose repairs do not hold, or whom their store ends again and
/// again. Soft state.</summary>
internal sealed class FailingDisks(MapLeader leader)
{
    private const int ManyReads = 10;
    private const int ManyRepairs = 3;

    private static readonly TimeSpan s_readsCount = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan s_endsCount = TimeSpan.FromHours(1);

    // A scratch or a reset of the bus fails many reads within a moment, and then none.
    private static readonly TimeSpan s_burst = TimeSpan.FromSeconds(10);

    private readonly Dictionary<OsdId, FaultHistory> _osds = [];

    /// <summary>Leadership begins.</summary>
    public void Clear() => _osds.Clear();

    /// <summary>What an OSD has reported so far counts no longer.</summary>
    public void Forget(OsdId osd) => _osds.Remove(osd);

    /// <summary>Takes the report of an OSD that is in the map.</summary>
    public void Record(OsdStatistics statistics, ClusterMap map, TimeSpan now)
    {
        (OsdId osd, StoreFaults faults) = (statistics.Osd, statistics.Faults);

        // What has made a disk sick must not count against it again once it is back, nor against its replacement.
        if (
            _osds.TryGetValue(osd, out FaultHistory? history)
            && (history.Uuid != map.FindOsd(osd)!.Uuid || (history.IsSick && !map.IsSick(osd)))
        )
        {
            _osds.Remove(osd);
            history = null;
        }

        history?.IsSick = map.IsSick(osd);
        if (faults is { FailedReads: 0, FailedRepairs: 0, Failure: "" })
        {
            return;
        }

        history ??= _osds[osd] = new FaultHistory(map.FindOsd(osd)!.Uuid);
        string? evidence =
            faults.Failure.Length > 0
                ? JudgeEnd(history, faults.Failure, map.SickMarkOf(osd) is not null, now)
                : JudgeReads(history, statistics, now);
        if (evidence is not null)
        {
            leader.Sick.Suspect(osd, SickCause.FailingDisk, evidence, now);
        }
        else
        {
            leader.Sick.Prolong(osd, now);
        }
    }

    // One end may be a cable that was pulled. It costs one failover, as any crash does.
    private static string? JudgeEnd(FaultHistory history, string failure, bool wasSickLately, TimeSpan now)
    {
        bool isAgain = wasSickLately || now - history.EndedAt <= s_endsCount;
        history.EndedAt = now;
        return isAgain ? $"its store has failed again, which ends the OSD ({failure})" : null;
    }

    private static string? JudgeReads(FaultHistory history, OsdStatistics statistics, TimeSpan now)
    {
        Queue<(TimeSpan At, long Reads, long Repairs)> recent = history.Reads;
        recent.Enqueue((now, statistics.Faults.FailedReads, statistics.Faults.FailedRepairs));
        while (now - recent.Peek().At > s_readsCount)
        {
            recent.Dequeue();
        }

        (long reads, long repairs) = (recent.Sum(one => one.Reads), recent.Sum(one => one.Repairs));
        TimeSpan span = now - recent.Peek().At;
        string device = SickDiskHealth.NameOf(
            statistics.Devices.FirstOrDefault(one => one.Role == statistics.Faults.Device)
                ?? new DeviceReport(statistics.Faults.Device, "", default, default)
        );
        return repairs >= ManyRepairs ? $"{device} could not read {repairs} places that it had just written anew"
            : reads >= ManyReads && span >= s_burst ? $"{device} failed {reads} reads in {span.TotalSeconds:0} s"
            : null;
    }

    private sealed class FaultHistory(Guid uuid)
    {
        public Guid Uuid => uuid;

        /// <summary>Whether the OSD was sick at its last report.</summary>
        public bool IsSick { get; set; }

        /// <summary>When its store last ended it; null if never.</summary>
        public TimeSpan? EndedAt { get; set; }

        /// <summary>The reports that told of failed reads, the oldest first.</summary>
        public Queue<(TimeSpan At, long Reads, long Repairs)> Reads { get; } = new();
    }
}
