using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;

namespace Storage.Monitor.Core;

/// <summary>
/// Lets OSDs whose metadata database is exhausted step aside: marks them down while all PGs serve without them, and
/// keeps them down until they have room, or until a PG needs them. The leader decides, because two OSDs that each
/// decided alone could leave a PG with too few copies. Soft state.
/// </summary>
/// <param name="leader">Has the map and the reports.</param>
/// <param name="name">This monitor's name in the cluster log.</param>
internal sealed class DatabaseGuard(MapLeader leader, string name)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    private readonly Dictionary<OsdId, AsideWatch> _watches = [];
    private TimeSpan _nextAt;

    /// <summary>True if a process that was marked down stays down although it asks to come up. One that would
    /// get no PG may: only an OSD that is up removes its copies, which makes room.</summary>
    public bool KeepsAside(OsdId osd) =>
        IsExhausted(osd) && _watches.GetValueOrDefault(osd) is not ({ IsNeeded: true } or { IsEmptied: true });

    /// <summary>Time passed; called while this monitor leads.</summary>
    public void Tick(ClusterMap map, TimeSpan now)
    {
        if (now < _nextAt)
        {
            return;
        }

        OsdInfo[] exhausted = [.. map.Osds.Where(osd => IsExhausted(osd.Id))];
        foreach (OsdId gone in _watches.Keys.Except(exhausted.Select(osd => osd.Id)).ToArray())
        {
            _watches.Remove(gone);
        }

        if (exhausted.Length == 0)
        {
            return;
        }

        _nextAt = now + s_interval;
        PgView[] views = [.. leader.Statistics.Views(map, now, leader.Policy.StaleAfter)];
        foreach (OsdInfo osd in exhausted)
        {
            _watches.TryAdd(osd.Id, new AsideWatch());
            _watches[osd.Id].Judge(map, views, osd, pool => pool.MinSize, now);
        }

        OsdInfo[] calm = [.. exhausted.Where(osd => !_watches[osd.Id].IsTroubled)];
        if (Choose(map, views, calm) is { Count: > 0 } chosen)
        {
            leader.Request(new MapChange((draft, _) => DraftAside(draft, map.Epoch, chosen)), ("aside", map.Epoch));
        }
    }

    private bool IsExhausted(OsdId osd) => leader.Statistics.Of(osd)?.Database?.State == DatabaseState.Exhausted;

    /// <summary>As many of the OSDs as can stop together. One without PGs stops no write, and stays.</summary>
    private List<OsdId> Choose(ClusterMap map, PgView[] views, OsdInfo[] exhausted)
    {
        var chosen = new List<OsdId>();
        foreach (OsdInfo osd in exhausted)
        {
            if (
                osd.IsUp
                && leader.Statistics.Of(osd.Id)!.Epoch >= osd.UpFrom
                && views.Any(view => view.Mapping.Acting.Contains(osd.Id))
                && OsdSafety.JudgeStop(map, views, [.. chosen, osd.Id]).Safe
            )
            {
                chosen.Add(osd.Id);
            }
        }

        return chosen;
    }

    private Verdict DraftAside(MapDraft draft, Epoch judged, List<OsdId> osds)
    {
        // The verdict holds for that map alone. The next tick judges anew.
        if (draft.Base.Epoch != judged || !draft.IsEmpty || (draft.Flags & ClusterFlags.NoDown) != 0)
        {
            return Verdict.NoChange;
        }

        foreach (OsdId osd in osds)
        {
            draft.MarkDown(draft.FindOsd(osd)!);
            draft.Log(
                EventLevel.Warn,
                name,
                $"{osd} is marked down: its database has no room, and the other copies go on"
            );
        }

        return Verdict.Drafted;
    }
}
