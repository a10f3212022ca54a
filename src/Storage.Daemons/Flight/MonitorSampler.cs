using Storage.Cluster;
using Storage.Hosting.Flight;
using Storage.Monitor;
using Storage.Reactor;

namespace Storage.Daemons.Flight;

/// <summary>Records whom a monitor follows, and what changes in its map.</summary>
internal sealed class MonitorSampler(FlightRecorder recorder, IEventLoop loop, MonitorDaemon daemon)
    : LoopSampler(recorder, loop)
{
    private (ulong Id, ulong Term) _leader;
    private ClusterMap? _seen;

    protected override ClusterMap? Map => daemon.Map;

    protected override void OnTick()
    {
        // Without a leader the term may rise again and again, which is no news.
        (ulong Id, ulong Term) leader = (daemon.LeaderId, daemon.LeaderId == 0 ? 0 : daemon.Raft!.Term);
        if (leader != _leader)
        {
            _leader = leader;
            Recorder.Record(FlightKind.Leader, 0, (long)leader.Id, (long)leader.Term, leader.Id == daemon.Id ? 1 : 0);
        }

        if (Map is { } map && _seen is { } before && map.Epoch > before.Epoch)
        {
            CompareOsds(before, map);
            ComparePools(before, map);
            if (map.Flags != before.Flags)
            {
                Recorder.Record(FlightKind.Flags, map.Epoch.Value, (long)map.Flags);
            }
        }

        _seen = Map;
    }

    // Several epochs may lie between the two maps. An OSD's own epochs tell what has happened to it meanwhile.
    private void CompareOsds(ClusterMap before, ClusterMap map)
    {
        foreach (OsdInfo osd in map.Osds)
        {
            if (osd.DownAt > before.Epoch)
            {
                Recorder.Record(FlightKind.OsdDown, osd.DownAt.Value, osd.Id.Value, osd.HasStopped ? 1 : 0);
            }

            if (osd.UpFrom > before.Epoch)
            {
                Recorder.Record(FlightKind.OsdUp, osd.UpFrom.Value, osd.Id.Value);
            }

            if (before.FindOsd(osd.Id) is { } old && old.Weight != osd.Weight)
            {
                Recorder.Record(FlightKind.OsdWeight, map.Epoch.Value, osd.Id.Value, osd.Weight, old.Weight);
            }
        }
    }

    private void ComparePools(ClusterMap before, ClusterMap map)
    {
        foreach (PoolInfo pool in map.Pools)
        {
            if (before.FindPool(pool.Id) is { } old)
            {
                Compare(FlightKind.PoolSize, pool.Size, old.Size);
                Compare(FlightKind.PoolMinSize, pool.MinSize, old.MinSize);
                Compare(FlightKind.PoolGroups, pool.PgCount, old.PgCount);
            }

            void Compare(FlightKind kind, int now, int earlier)
            {
                if (now != earlier)
                {
                    Recorder.Record(kind, map.Epoch.Value, pool.Id, now, earlier);
                }
            }
        }
    }
}
