using Storage.Cluster;
using Storage.Hosting.Flight;
using Storage.Osd;
using Storage.Reactor;

namespace Storage.Daemons.Flight;

/// <summary>Records an OSD's load and rare paths as sums for each second, and its peering as it happens.</summary>
internal sealed class OsdSampler(FlightRecorder recorder, IEventLoop loop, Func<OsdDaemon> daemon)
    : LoopSampler(recorder, loop),
        IOsdObserver
{
    private static readonly NameCodes<RarePath> s_paths = new();
    private static readonly NameCodes<GroupPhase> s_phases = new();

    private readonly long[] _paths = new long[Enum.GetValues<RarePath>().Length];
    private OsdTotals _totals;
    private bool _hasMonitor;

    protected override ClusterMap? Map => daemon().Map;

    public void OnGroupPhase(PgId group, GroupPhase phase, Epoch interval, PgVersion lastUpdate)
    {
        // The steps in between would fill the file when hundreds of PGs peer.
        if (phase is GroupPhase.GetInfo or GroupPhase.Down or GroupPhase.Incomplete or GroupPhase.Active)
        {
            Recorder.Record(
                FlightKind.GroupPhase,
                interval.Value,
                group.Pool,
                ((long)group.Seed << 32) | s_phases[(int)phase],
                lastUpdate.Epoch.Value,
                (long)lastUpdate.Number
            );
        }
    }

    public void OnPeerReported(OsdId peer, bool isRefused, TimeSpan silence) =>
        Recorder.Record(FlightKind.PeerReported, 0, peer.Value, isRefused ? 1 : 0, (long)silence.TotalMilliseconds);

    public void OnPeerHeard(OsdId peer) => Recorder.Record(FlightKind.PeerHeard, a: peer.Value);

    protected override void OnTick()
    {
        if (daemon().HasMonitor != _hasMonitor)
        {
            _hasMonitor = !_hasMonitor;
            Recorder.Record(FlightKind.MonitorLink, a: _hasMonitor ? 1 : 0);
        }
    }

    protected override void OnSecond()
    {
        OsdTotals before = _totals,
            now = _totals = daemon().Totals;
        if (now != before || now.OperationsUnderWay > 0)
        {
            TimeSpan commit = (now.CommitTime - before.CommitTime) / Math.Max(1, now.Commits - before.Commits);
            Recorder.Record(
                FlightKind.Load,
                0,
                now.Reads - before.Reads,
                now.Writes - before.Writes,
                (long)commit.TotalMicroseconds,
                now.OperationsUnderWay
            );
        }

        if (now.ReadErrors > before.ReadErrors)
        {
            Recorder.Record(FlightKind.Damage, a: now.ReadErrors - before.ReadErrors);
        }

        IReadOnlyList<long> paths = daemon().RarePaths;
        for (int path = 0; path < _paths.Length; path++)
        {
            if (paths[path] != _paths[path])
            {
                Recorder.Record(FlightKind.RarePath, a: s_paths[path], b: paths[path] - _paths[path]);
                _paths[path] = paths[path];
            }
        }
    }
}
