using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Monitor.Status;

/// <summary>Measures how fast each OSD sends data while it recovers or fills others. The time between two reports
/// counts only if the OSD was also busy before and after it: at both ends of a recovery it is idle for an unknown part
/// of that time.</summary>
public sealed class RecoveryPace
{
    /// <summary>The bytes that an object counts for beside its data, because small objects move more slowly.</summary>
    public const int BytesPerObject = 64 << 10;

    private const int LeastBusyBytes = 1 << 20;
    private const double RememberedSeconds = 600;

    private readonly Dictionary<OsdId, Track> _tracks = [];

    internal void Clear() => _tracks.Clear();

    internal void Forget(OsdId osd) => _tracks.Remove(osd);

    /// <summary>The time that was measured, and rates in bytes a second; all 0 if nothing was measured.</summary>
    internal (double Seconds, double Mean, double Fastest) Of(OsdId osd) =>
        _tracks.GetValueOrDefault(osd) is { Seconds: > 0 } track
            ? (track.Seconds, track.Work / track.Seconds, track.Fastest)
            : default;

    internal void Record(OsdStatistics before, OsdStatistics after, double seconds)
    {
        // A restart makes the difference negative, and so ends a busy time.
        double work =
            (double)after.RecoveryBytes
            - before.RecoveryBytes
            + (((double)after.RecoveryObjects - before.RecoveryObjects) * BytesPerObject);
        Track? track = _tracks.GetValueOrDefault(after.Osd);
        if (work < LeastBusyBytes)
        {
            track?.BusyTimes = 0;
            return;
        }

        track ??= _tracks[after.Osd] = new Track();
        if (++track.BusyTimes >= 3)
        {
            double kept = track.Seconds > RememberedSeconds ? 0.5 : 1;
            track.Work = (track.Work * kept) + track.Last.Work;
            track.Seconds = (track.Seconds * kept) + track.Last.Seconds;
            track.Fastest = Math.Max(track.Fastest * kept, track.Last.Work / track.Last.Seconds);
        }

        track.Last = (work, seconds);
    }

    private sealed class Track
    {
        public int BusyTimes { get; set; }

        public (double Work, double Seconds) Last { get; set; }

        public double Work { get; set; }

        public double Seconds { get; set; }

        public double Fastest { get; set; }
    }
}
